"""What an executor may do on a partitioned node."""

import pytest
from msgspec.structs import replace

from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import ActedWhilePartitioned, InstanceId, OutcomeKind, RestartService
from engine.observe.fleet.manifest import (
    FleetStatus,
    Manifest,
    Objective,
    Permit,
    ServiceSpec,
    ServiceStatus,
)
from engine.server.nodes.permits import PARTITION_AFTER_MS, AgentContacts, permitted_restarts

NOW = 1_000_000
RUN = InstanceId("1", 7, 5)
PERMIT = Permit("stock", "restart-service", 2, 60_000, NOW + 1)
FLEET = Manifest(
    "shop",
    Objective("customers", 990, 1_000, 5_000),
    (ServiceSpec("stock", "http", "1", place="db1"),),
    permit=(PERMIT,),
)
DEAD = ServiceStatus(
    "stock", False, RUN, "signal 9", life=ProcessLifecycle(ProcessLifecycleState.DEAD, NOW - 9_000)
)
GONE = {"stock": NOW - 9_000}
DID = ActedWhilePartitioned("stock", "restart-service", NOW - 1_000, OutcomeKind.DONE)


def asked(fleet=FLEET, status=DEAD, gone=GONE, done=(), place="db1", now=NOW) -> list:
    return permitted_restarts(now, fleet, place, FleetStatus((status,)), gone, done)


def test_a_dead_service_is_restarted_if_the_fleet_permits_it() -> None:
    assert asked() == [RestartService("stock", RUN)]
    assert asked(done=[DID]) == [RestartService("stock", RUN)]


@pytest.mark.parametrize(
    "but",
    [
        {"fleet": replace(FLEET, permit=())},
        {"fleet": replace(FLEET, permit=(replace(PERMIT, repair="roll-back"),))},
        {"now": NOW + 1},
        {"done": [DID, DID]},
        {"place": "db2"},
        {"gone": {"stock": NOW - 1_000}},
        {"status": replace(DEAD, life=ProcessLifecycle(ProcessLifecycleState.STOPPED, 0))},
        {"status": replace(DEAD, life=ProcessLifecycle(ProcessLifecycleState.DEAD, 0, again=True))},
        {"status": replace(DEAD, alive=True, life=None)},
    ],
)
def test_without_permission_or_need_nothing_is_done(but: dict[str, object]) -> None:
    if but.get("status") is not None and but["status"].alive:  # type: ignore[attr-defined]
        but = but | {"gone": {}}
    assert asked(**but) == []


def test_a_node_that_reaches_one_of_five_agents_is_partitioned() -> None:
    heard = AgentContacts(("a", "b", "c"), 2, 0)

    assert not heard.is_cut_off(PARTITION_AFTER_MS)
    heard.hear("a", 9_000)
    heard.hear("stranger", 9_000)
    assert heard.is_cut_off(PARTITION_AFTER_MS + 1)
    heard.hear("b", 9_000)
    assert not heard.is_cut_off(PARTITION_AFTER_MS + 1)
