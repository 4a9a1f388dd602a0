"""What general code learns about stores from their integrations."""

import pytest

from engine.observe.checks.datastores.profile import PROFILES
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.platforms.discovered import kind_of, may_hold_queues, service_kind


def test_each_type_in_the_settings_has_its_integration():
    assert {name: it.type for name, it in PROFILES.all.items()} == {it: it for it in StoreType}


@pytest.mark.parametrize(
    ("program", "kind", "is_store"),
    [
        ("postgis/postgis:16", "postgres", True),
        ("pgbouncer", "postgres", True),
        ("valkey-server", "redis", True),
        ("mariadbd", "datastore", True),
        ("rabbitmq", "http", True),
        ("mongod", "datastore", True),
        ("redis_exporter", "http", False),
    ],
)
def test_a_store_is_recognised_by_its_name(program, kind, is_store):
    assert (service_kind(program), kind_of(program)[1]) == (kind, is_store)


@pytest.mark.parametrize(
    ("name", "kind", "is_broker"),
    [
        ("db", "datastore", False),
        ("queue", "postgres", False),
        ("elasticsearch", "http", False),
        ("cache", "redis", True),
        ("rabbitmq", "datastore", True),
        ("events", "http", True),
    ],
)
def test_waiting_for_a_database_is_not_taken_for_waiting_for_a_job(name, kind, is_broker):
    assert may_hold_queues(name, kind) is is_broker
