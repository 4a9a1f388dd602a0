"""What an executor may do on a partitioned node."""

import pytest
from msgspec.structs import replace

from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import ActedWhilePartitioned, InstanceId, OutcomeKind, RestartService
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    Permit,
    ServiceSpec,
    ServiceStatus,
    Slo,
)
from engine.server.nodes.permits import PARTITION_AFTER_MS, AgentContacts, permitted_restarts

NOW = 1_000_000
PROCESS_INSTANCE = InstanceId("1", 7, 5)
PERMIT = Permit("stock", "restart-service", 2, 60_000, NOW + 1)
FLEET = Manifest(
    "shop",
    Slo("customers", 990, 1_000, 5_000),
    (ServiceSpec("stock", "http", "1", node="db1"),),
    permit=(PERMIT,),
)
DEAD = ServiceStatus(
    "stock",
    False,
    PROCESS_INSTANCE,
    "signal 9",
    life=ProcessLifecycle(ProcessLifecycleState.DEAD, NOW - 9_000),
)
GONE = {"stock": NOW - 9_000}
DID = ActedWhilePartitioned("stock", "restart-service", NOW - 1_000, OutcomeKind.DONE)


def restarts_for(fleet=FLEET, status=DEAD, gone=GONE, done=(), node="db1", now=NOW) -> list:
    return permitted_restarts(now, fleet, node, FleetStatus((status,)), gone, done)


def test_a_dead_service_is_restarted_if_the_fleet_permits_it() -> None:
    assert restarts_for() == [RestartService("stock", PROCESS_INSTANCE)]
    assert restarts_for(done=[DID]) == [RestartService("stock", PROCESS_INSTANCE)]


@pytest.mark.parametrize(
    "but",
    [
        {"fleet": replace(FLEET, permit=())},
        {"fleet": replace(FLEET, permit=(replace(PERMIT, repair="roll-back"),))},
        {"now": NOW + 1},
        {"done": [DID, DID]},
        {"node": "db2"},
        {"gone": {"stock": NOW - 1_000}},
        {"status": replace(DEAD, life=ProcessLifecycle(ProcessLifecycleState.STOPPED, 0))},
        {"status": replace(DEAD, life=ProcessLifecycle(ProcessLifecycleState.DEAD, 0, again=True))},
        {"status": replace(DEAD, alive=True, life=None)},
    ],
)
def test_without_permission_or_need_nothing_is_done(but: dict[str, object]) -> None:
    if but.get("status") is not None and but["status"].alive:  # type: ignore[attr-defined]
        but = but | {"gone": {}}
    assert restarts_for(**but) == []


def test_a_node_that_reaches_one_of_five_agents_is_partitioned() -> None:
    contacts = AgentContacts(("a", "b", "c"), 2, 0)

    assert not contacts.is_cut_off(PARTITION_AFTER_MS)
    contacts.record_contact("a", 9_000)
    contacts.record_contact("stranger", 9_000)
    assert contacts.is_cut_off(PARTITION_AFTER_MS + 1)
    contacts.record_contact("b", 9_000)
    assert not contacts.is_cut_off(PARTITION_AFTER_MS + 1)
