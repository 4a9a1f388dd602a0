"""The commands that a node's key may sign."""

import pytest

from engine.consensus.state_machine import node_commands
from engine.consensus.state_machine.maintenance_windows import MAX_NODE_WINDOW_MS, has_expired
from engine.core.types import (
    ChangeDeclared,
    ChangeKind,
    MaintenanceEnded,
    MaintenanceStarted,
    ServiceName,
)
from tests.cluster_harness import OPERATOR, PAYMENTS, ClusterHarness
from tests.unit.consensus.state_machine.test_authority import NORTH, is_apart

CATALOG = ServiceName("catalog")


@pytest.fixture
def harness() -> ClusterHarness:
    found = ClusterHarness()
    is_apart(found)
    return found


def test_a_node_starts_and_ends_a_window_for_its_own_service(harness: ClusterHarness) -> None:
    harness.submit(NORTH, MaintenanceStarted(harness.command(), (PAYMENTS,), 9_000))
    assert harness.state_machine.planned[PAYMENTS].operator == NORTH

    harness.submit(NORTH, MaintenanceEnded(harness.command(), (PAYMENTS,)))
    assert not harness.state_machine.planned


def test_a_node_has_no_authority_over_other_services(harness: ClusterHarness) -> None:
    for command in (
        MaintenanceStarted(harness.command(), (PAYMENTS, CATALOG), 9_000),
        MaintenanceEnded(harness.command(), (CATALOG,)),
        ChangeDeclared(harness.command(), CATALOG, ChangeKind.FLAG, "flag", 1_000),
    ):
        assert "own services" in harness.ignored(NORTH, command)


def test_a_node_cannot_change_an_operators_window(harness: ClusterHarness) -> None:
    harness.submit(OPERATOR, MaintenanceStarted(harness.command(), (PAYMENTS,), 9_000))

    for command in (
        MaintenanceStarted(harness.command(), (PAYMENTS,), 1),
        MaintenanceEnded(harness.command(), (PAYMENTS,)),
    ):
        assert "only an operator" in harness.ignored(NORTH, command)


def test_only_a_nodes_window_expires_for_being_too_long(harness: ClusterHarness) -> None:
    until_ms, state_machine = 2 * MAX_NODE_WINDOW_MS, harness.state_machine
    harness.submit(NORTH, MaintenanceStarted(harness.command(), (PAYMENTS,), until_ms))
    harness.submit(OPERATOR, MaintenanceStarted(harness.command(), (CATALOG,), until_ms))

    assert has_expired(state_machine, state_machine.planned[PAYMENTS], 0)
    assert not has_expired(state_machine, state_machine.planned[PAYMENTS], MAX_NODE_WINDOW_MS)
    assert not has_expired(state_machine, state_machine.planned[CATALOG], 0)


def test_an_earlier_format_accepts_no_command_from_a_node(
    harness: ClusterHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_commands, "SEVERAL_HOSTS_SINCE", (99, 0))

    command = MaintenanceStarted(harness.command(), (PAYMENTS,), 9_000)
    assert harness.ignored(NORTH, command) == "the signer is not authorized for this operation"
