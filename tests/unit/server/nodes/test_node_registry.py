"""What the engine reports about its nodes, and what ``doctor`` and ``place`` print of it."""

from collections.abc import Mapping

import msgspec
import pytest
from msgspec.structs import replace

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.node_report import move_warnings, node_findings, node_table, paging_finding
from engine.consensus.cluster.node_status import FreezeStatus, NodeInfo
from engine.core.types import AuthorId, ServiceName
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.systemd.binding import Systemd
from engine.observe.fleet.manifest import FleetStatus, Permit, ServiceStatus
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.outputs.notify.grouping import NotificationGrouper
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.commands import describe_plan_commands
from engine.server.nodes.node_registry import NOTIFY_AFTER_MS, NodeRegistry
from engine.server.nodes.reports import ENGINE
from engine.stream.commands import Operator
from engine.stream.state import ScreenState, SwarmRow
from tests.cluster_harness import ACTUATOR, MANIFEST, PAYMENTS, make_genesis, restart, signer_of
from tests.unit.server.nodes.small_cluster import (
    M2,
    M3,
    MONITOR,
    fleet_with_payments_on,
    make_epoch_config,
)

CLUSTER = make_genesis().cluster
NOW_MS = 1_000_000
EPOCHS = [make_genesis(), make_epoch_config()]
MOVED = [*EPOCHS, make_epoch_config(2, fleet_with_payments_on(M3))]
SUPERVISED = Supervisord("/run/s.sock", "payments")


@pytest.fixture
def registry() -> NodeRegistry:
    registry = NodeRegistry(MANIFEST, "1.0+engine")
    registry.follow(EPOCHS)
    return registry


def state_of(registry: NodeRegistry, now_ms: int = NOW_MS, *, frozen: bool = False) -> ScreenState:
    swarm = SwarmRow("c", 1, 5, 1, 4, 0, "", 0, 1, frozen, "", 0, 0, True)
    return ScreenState(now_ms, swarm, nodes=registry.rows(now_ms, frozen=frozen, bus_servers=[M3]))


def report_freeze(registry: NodeRegistry, frozen: Mapping[AuthorId, bool]) -> None:
    for name, is_frozen in frozen.items():
        registry.take_freeze(FreezeStatus(CLUSTER, name, is_frozen, 1), NOW_MS)


def report_info(registry: NodeRegistry, name: AuthorId, **bindings: Binding) -> None:
    encoded = {service: msgspec.json.encode(it) for service, it in bindings.items()}
    registry.take_info(NodeInfo(CLUSTER, name, "1.0+node", encoded), NOW_MS)


def report_service(registry: NodeRegistry, node: AuthorId, name: str, *, alive: bool) -> None:
    status = FleetStatus((ServiceStatus(ServiceName(name), alive, None),))
    registry.take_services(node, status, NOW_MS)


def problems(state: ScreenState, about: str) -> list[str]:
    return [
        it.detail
        for it in node_findings(state)
        if it.name == about and it.status is not DoctorStatus.OK
    ]


def test_the_list_shows_contact_version_freeze_state_and_bus_server(registry: NodeRegistry) -> None:
    report_info(registry, M2)
    report_freeze(registry, {M2: True})
    registry.contact(M3, NOW_MS + 120_000)  # An older release sends nothing but its reports.
    state = state_of(registry, NOW_MS + 120_000)

    lines = {it.split()[0]: " ".join(it.split()) for it in node_table(state.nodes, state.at_ms)}

    assert lines[M2] == "m2 node 2 min ago (unreachable) 1.0+node yes (last known) no payments"
    assert lines[M3] == "m3 node now unknown unknown yes -"
    assert lines[MONITOR] == "far monitor never (unreachable) unknown - no -"


def test_a_freeze_from_a_node_is_shown_although_the_ledger_lacks_it(registry: NodeRegistry) -> None:
    signed = Operator(M2, signer_of(M2), CLUSTER, 1).freeze(5).payload
    registry.take_freeze(FreezeStatus(CLUSTER, ACTUATOR, True, 5, signed), NOW_MS)

    assert registry.active_freeze(NOW_MS) is not None
    assert registry.notices({}, NOW_MS, frozen=True)[0].startswith("frozen from node m2")


def test_a_node_that_is_still_frozen_fails_doctor(registry: NodeRegistry) -> None:
    report_freeze(registry, {ACTUATOR: False, M2: False, M3: True})

    (finding,) = (it for it in node_findings(state_of(registry)) if it.name == "node")

    assert registry.active_freeze(NOW_MS) is None
    assert (finding.status, finding.detail.split()[0]) == (DoctorStatus.MISSING, M3)


def test_doctor_names_a_node_that_has_not_confirmed_the_freeze(registry: NodeRegistry) -> None:
    report_freeze(registry, {ACTUATOR: True, M2: True})

    (problem,) = problems(state_of(registry, frozen=True), "node")

    assert "m3 has not confirmed" in problem


def test_doctor_asks_for_an_operators_freeze_for_an_older_node(registry: NodeRegistry) -> None:
    report_freeze(registry, {ACTUATOR: True, M2: True})
    registry.contact(M3, NOW_MS)

    (problem,) = problems(state_of(registry, frozen=True), "node")

    assert problem.startswith("m3 runs an older release")


def test_only_a_running_monitor_or_a_heartbeat_counts_as_paging(registry: NodeRegistry) -> None:
    never = state_of(registry)
    report_info(registry, MONITOR)
    running, silent = state_of(registry), state_of(registry, NOW_MS + 60_000)

    statuses = [paging_finding(it, has_heartbeat=False).status for it in (never, running, silent)]

    assert statuses == [DoctorStatus.WARN, DoctorStatus.OK, DoctorStatus.WARN]
    assert paging_finding(never, has_heartbeat=True).status is DoctorStatus.OK
    assert "has never run" in problems(never, "monitor")[0]
    assert not problems(running, "monitor")
    assert "is unreachable" in problems(silent, "monitor")[0]


@pytest.mark.parametrize("name", ["payments", "payments-m2"])
def test_a_second_copy_is_shown_and_notified_until_it_stops(
    registry: NodeRegistry, name: str
) -> None:
    registry.follow(MOVED)
    report_service(registry, M2, name, alive=True)
    later_ms = NOW_MS + NOTIFY_AFTER_MS

    assert state_of(registry).nodes[M2].duplicates == (PAYMENTS,)
    assert "second copy" in problems(state_of(registry), "node")[0]
    assert not registry.open_problems(NOW_MS)
    situation = EngineStatusReport(
        later_ms, "shop", "c", 2, problems=registry.open_problems(later_ms)
    )
    (message,) = NotificationGrouper().step(situation, (), later_ms)
    assert message.stage.is_urgent
    assert "a second copy runs on m2" in message.title

    report_service(registry, M2, name, alive=False)
    assert not registry.open_problems(later_ms)


def test_a_second_copy_on_the_engines_host_is_found(registry: NodeRegistry) -> None:
    report_service(registry, ENGINE, PAYMENTS, alive=True)

    assert state_of(registry).nodes[ENGINE].duplicates == (PAYMENTS,)


def test_an_unrelated_service_of_the_same_name_is_no_copy(registry: NodeRegistry) -> None:
    report_service(registry, M3, "payments-m3", alive=True)

    assert not state_of(registry).nodes[M3].duplicates


def test_a_workload_that_both_nodes_see_in_kubernetes_is_no_copy(registry: NodeRegistry) -> None:
    registry.follow(MOVED)
    report_info(registry, M2, payments=Kubernetes("prod", "shop", "payments"))
    report_service(registry, M2, PAYMENTS, alive=True)

    assert not state_of(registry).nodes[M2].duplicates


def test_a_move_warns_of_an_unreachable_node_and_of_its_permit(registry: NodeRegistry) -> None:
    fleet = fleet_with_payments_on(M2)
    permit = Permit(PAYMENTS, "restart-service", 1, 1_000, NOW_MS + 3_600_000)
    permitted = replace(fleet, permit=(permit,))

    unreachable, holds = move_warnings(PAYMENTS, M3, permitted, state_of(registry), NOW_MS)
    registry.contact(M2, NOW_MS)

    assert unreachable.startswith("m2 is unreachable")
    assert holds.startswith("m2 may restart payments while disconnected")
    assert not [*move_warnings(PAYMENTS, M3, fleet, state_of(registry), NOW_MS)]


def plan_text(registry: NodeRegistry) -> str:
    return describe_plan_commands(restart(), registry.resources(), fleet_with_payments_on(M2))


def test_a_plan_names_the_node_and_the_command_of_that_node(registry: NodeRegistry) -> None:
    registry.take_bindings("", {PAYMENTS: Systemd("left-over.service")})
    report_info(registry, M3, payments=Systemd("unrelated.service"))
    assert plan_text(registry).endswith(" on node m2")

    report_info(registry, M2, payments=SUPERVISED)

    assert plan_text(registry).endswith(" on node m2: supervisord restarts payments")


def test_a_command_with_terminal_codes_is_not_shown(registry: NodeRegistry) -> None:
    report_info(registry, M2, payments=replace(SUPERVISED, program="\x1b[2J"))

    assert plan_text(registry).endswith(" on node m2")
