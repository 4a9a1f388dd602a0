"""The comparison of two instances of a service."""

import msgspec
import pytest

from engine.cli import CommandError
from engine.cli.fleet.diff import compare_all, diff_lines, instances_in_order
from engine.core.redaction import redact_configuration
from engine.core.types import ChangeKind
from engine.observe.changes.comparison import compare, describe_comparison
from engine.observe.changes.inventory import MAX_ITEMS, list_items
from engine.observe.changes.observer import ContentFormat, Part
from engine.stream.inventories import as_answer, from_answer
from engine.stream.queries import Diagnostics, QueryFailed
from engine.stream.state import Health, ServiceRow


def part(kind, name, content, version="", form=ContentFormat.TEXT):
    return Part(
        service="shop", kind=kind, name=name, content=content.encode(), version=version, format=form
    )


def inventory(release="v1", redis="db", workers=3, libpq="15.4", password="Tr0ub4dor-x", more=()):
    variables = f"REDIS_URL=redis://{redis}:6379\nDB_URL=postgresql://shop:{password}@db/shop\n"
    parts = [
        part(ChangeKind.RELEASE, "/srv/current", f"/srv/current -> /srv/{release}", release),
        part(ChangeKind.ENVIRONMENT, "/etc/shop.env", variables, form=ContentFormat.VARIABLES),
        part(ChangeKind.CONFIG, "/etc/app.ini", f"workers = {workers}\npassword = {password}\n"),
        part(ChangeKind.CONFIG, "/etc/app.key", password, form=ContentFormat.SECRET),
        part(ChangeKind.PACKAGE, "libpq5", f"libpq5 {libpq}\n", libpq),
        *more,
    ]
    return from_answer(as_answer(list_items(parts, redact_configuration)))


def test_each_kind_of_difference_is_named():
    found = compare(inventory("v2", "localhost", 1, "15.3"), inventory())
    assert describe_comparison(found, "the instance on b") == (
        "Differs from the instance on b: release v2 (there v1); variable REDIS_URL; "
        "file /etc/app.ini; package libpq5 15.3 (there 15.4). "
        "Not compared: possible secrets in DB_URL, /etc/app.key."
    )


def test_what_leaves_a_node_does_not_depend_on_its_secrets():
    one, other = inventory(password="hunter2-First"), inventory(password="Another9-pw")
    assert one == other
    assert b"hunter2" not in msgspec.json.encode(one)
    assert compare(one, other).secrets == ("DB_URL", "/etc/app.ini", "/etc/app.key")


def test_python_packages_are_compared_one_by_one():
    def packages(text):
        return inventory(more=[part(ChangeKind.PACKAGE, "Python packages in /opt", text)])

    found = compare(packages("flask==3.0\nrich==1\n"), packages("flask==3.1\n"))
    assert [it.text for it in found.differences] == [
        "package flask 3.0 (there 3.1)",
        "package rich (only here)",
    ]


def test_a_kind_that_one_instance_cannot_read_is_not_compared():
    whole = inventory()
    without = msgspec.structs.replace(whole, items=whole.items[:-1])
    found = compare(without, whole)
    assert (found.differences, found.not_compared) == ((), ("packages",))


def test_an_item_beyond_the_limit_is_not_reported_as_missing():
    many = [part(ChangeKind.PACKAGE, f"a{it}", "1", "1") for it in range(MAX_ITEMS)]
    found = compare(inventory(more=many), inventory())
    assert not found.differences
    assert found.not_compared


def test_an_invalid_answer_fails_the_query():
    with pytest.raises(QueryFailed):
        from_answer(Diagnostics(("{",)))


ROWS = {
    name: ServiceRow(name, health, "", 0, 0, 0, 0, node_name=node, service="shop")
    for name, node, health in (
        ("shop", "a", Health.BROKEN),
        ("shop-b", "b", Health.OK),
        ("shop-c", "c", Health.OK),
    )
}


@pytest.mark.parametrize(("typed", "control"), [("shop", "shop-b"), ("shop-a", "shop")])
def test_the_control_is_healthy_unless_it_is_named(typed, control):
    assert instances_in_order(ROWS, typed)[0].name == control


def test_an_unknown_service_is_rejected():
    with pytest.raises(CommandError, match="not a monitored service"):
        instances_in_order(ROWS, "shp")


def test_an_unreachable_instance_is_listed_and_is_not_the_control():
    rows = instances_in_order(ROWS, "shop")
    read = {"shop": inventory("v2"), "shop-b": "node b is unreachable", "shop-c": inventory()}
    assert list(diff_lines(rows, *compare_all(rows, read)))[:3] == [
        "shop on b was not compared: node b is unreachable",
        "shop on a differs from shop on c:",
        "  release v2 (there v1)",
    ]
