"""A dead container is explained by its record and its log."""

import pytest

from engine.core.exit_codes import OOM_KILL
from engine.integrations.docker import walk
from engine.observe.topology.proxy.container_records import (
    ContainerRecord,
    ContainerState,
    NetworkLink,
)
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.container_services import with_container_calls, with_records
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.remote import FleetSystem
from engine.observe.walk.walker import walk_service

UNRESOLVED = "fatal: dial tcp: lookup {} on 127.0.0.11:53: no such host"


def record(service, network="back", **fields):
    networks = {network: NetworkLink("", frozenset({service}))}
    return ContainerRecord(
        name=f"shop-{service}-1",
        id=service * 8,
        project="shop",
        service=service,
        networks=networks,
        **fields,
    )


@pytest.fixture
def cause_of(monkeypatch):
    def explain(line, *others, host="db", **fields):
        monkeypatch.setattr(walk, "_read_logs", lambda *_: f"2027-01-01T00:00:00Z {line}".encode())
        fields = {"exit": "code 1", "calls": {Address(host, 5432): ("DB_URL",)}, **fields}
        positions = {"environment/DB_URL": "compose.yaml:4", "mem_limit": "compose.yaml:7"}
        records = (
            record("app", state=ContainerState.RESTARTING, positions=positions, **fields),
            *others,
        )
        named = (
            WalkedService(
                name=it.service,
                container_key=it.key,
                is_container=True,
                is_store=it.service == "db",
            )
            for it in records
        )
        services = {it.name: with_container_calls(with_records(it, records, 0)) for it in named}
        return walk_service("app", services, FleetSystem(services, 1)).cause

    return explain


def test_a_kill_at_the_memory_limit_names_that_limit(cause_of):
    cause = cause_of("", exit=OOM_KILL, memory_limit_bytes=64 << 20)
    assert (cause.check, cause.evidence) == (
        "walk.killed",
        "The memory limit of shop-app-1 is 64 MiB (compose.yaml:7).",
    )


@pytest.mark.parametrize(
    ("database", "check"),
    [
        (record("db", "other"), "walk.network"),
        (record("db", state=ContainerState.STOPPED), "walk.stopped"),
        (record("db", state=ContainerState.MISSING), "walk.no_container"),
    ],
)
def test_an_unresolved_name_leads_to_its_container(cause_of, database, check):
    cause = cause_of(UNRESOLVED.format("db"), database)
    assert (cause.check, cause.is_confirmed) == (check, True)


@pytest.mark.parametrize(
    ("host", "line"),
    [
        ("database", UNRESOLVED.format("database")),
        ("localhost", "dial tcp 127.0.0.1:5432: connection refused"),
    ],
)
def test_a_wrong_host_names_its_variable(cause_of, host, line):
    cause = cause_of(line, record("db", ports=frozenset({5432})), host=host)
    assert (cause.check, cause.evidence) == (
        "walk.address",
        "The address is set by DB_URL (compose.yaml:4).",
    )


def test_a_stopped_database_does_not_explain_another_error(cause_of):
    cause = cause_of("SyntaxError: unexpected token", record("db", state=ContainerState.STOPPED))
    assert (cause.services, cause.is_confirmed) == (("app",), False)
