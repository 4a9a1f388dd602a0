"""The names of instances in texts and commands."""

import pytest

from engine.cli.fleet.command import format_fleet
from engine.outputs.summary.names import command_name, labelled_finding, with_node
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.service_names import line_texts, row_named
from engine.stream.state import Health, MapLine, ScreenState, ServiceRow
from tests.unit.consensus.cluster.test_instances import entry, fleet

FLEET = fleet(
    entry("shop", "app1"),
    entry("shop-app2", "app2"),
    entry("redis", "db"),
    calls=[("shop", "redis")],
)


def test_commands_and_plans_name_the_node_of_an_instance():
    names = ("shop", "shop-app2", "redis")
    assert [command_name(FLEET, it) for it in names] == ["shop-app1", "shop-app2", "redis"]
    assert [with_node(FLEET, it) for it in names] == [
        "shop on app1",
        "shop on app2",
        "redis on node db",
    ]


@pytest.mark.parametrize(
    ("service", "summary", "statement"),
    [
        ("shop", "shop is stuck.", "shop on app1 is stuck"),
        ("shop-app2", "All workers of shop-app2 wait.", "All workers of shop on app2 wait"),
        ("shop", "The user shop of shop waits", "The user shop of shop on app1 waits"),
        ("shop", "Writes to shop.log fail", "Writes to shop.log fail (on node app1)"),
        ("shop", "It logs “loss of shop data”", "It logs “loss of shop data” (on node app1)"),
        ("redis", "redis is full", "redis is full (on node db)"),
    ],
)
def test_a_finding_names_its_node_once_and_keeps_quotations(service, summary, statement):
    node = FLEET.spec(service).node
    found = ShownFinding("1", "c", FindingObject("", ""), summary, service=service, node=node)
    assert labelled_finding(FLEET, labelled_finding(FLEET, found)).statement == statement


def test_the_map_shows_the_label_and_the_role():
    row = ServiceRow("pg", Health.OK, "", 0, 0, 0, 0, node_name="db", service="pg", role="primary")
    state = ScreenState(services={"pg": row})
    line = MapLine("", "service", "pg", "port 5432; on node db", "port 5432")
    assert line_texts(state, line) == ("pg on db", "primary; port 5432")
    assert row_named(state.services, "pg@db") == row_named(state.services, "pg-db") == row
    assert row_named(state.services, "pg@db2") is None


def test_fleet_show_lists_nodes_and_calls():
    lines = list(format_fleet(FLEET))
    assert "  app2: shop" in lines
    assert lines[-2:] == ["calls:", "  shop on app1 → redis"]
