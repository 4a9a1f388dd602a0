"""Operations that an agent submits outside incidents, such as a new service or an expiry.

Each is submitted once, and none in format 1.
"""

from msgspec.structs import replace

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.records.background_operations import KNOWN_AFTER_MS, due
from engine.agents.planning.stopwatch import Now
from engine.core.lifecycle import ProcessLifecycle, ProcessLifecycleState
from engine.core.types import ChangeInitiator as Who
from engine.core.types import (
    CommandExpired,
    CommandId,
    InstanceId,
    MaintenanceStarted,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceDiscovered,
    ServiceName,
)
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import DETECTION, MANIFEST, OPERATOR, PAYMENTS, ClusterHarness, signer_of
from tests.unit.agents.test_planner import Memory

MAILER = ServiceStatus(ServiceName("mailer"), alive=True, process_instance=InstanceId(1, 2, "2.0"))


def seeing(*services: ServiceStatus) -> SlidingWindow:
    window = SlidingWindow(MANIFEST)
    window.add(StatusObservation(1_000, FleetStatus(services)))
    return window


def test_a_new_service_is_reported_once_it_has_been_present_long_enough() -> None:
    harness, window = ClusterHarness(), seeing(MAILER)

    assert list(due(harness.state_machine, window, DETECTION, 1_000 + KNOWN_AFTER_MS - 1)) == []
    assert list(due(harness.state_machine, window, DETECTION, 1_000 + KNOWN_AFTER_MS)) == [
        ServiceDiscovered(ServiceName("mailer"), release="2.0")
    ]


def test_a_maintenance_window_ends_at_its_end_time() -> None:
    harness, window = ClusterHarness(), seeing()
    harness.submit(OPERATOR, MaintenanceStarted(CommandId("pause"), (PAYMENTS,), 5_000))

    assert list(due(harness.state_machine, window, DETECTION, 4_999)) == []
    assert list(due(harness.state_machine, window, DETECTION, 5_000)) == [
        CommandExpired(OPERATOR, CommandId("pause"))
    ]


def test_frequent_restarts_are_each_reported_without_growing_memory() -> None:
    harness, window = ClusterHarness(), SlidingWindow(MANIFEST, cadence=UNDECLARED)
    planner = AgentPlanner(DETECTION, signer_of(DETECTION), harness.state_machine, window, Memory())
    operation_count = 0
    for minute in range(1, 61):
        now_ms = 60_000 * minute
        life = ProcessLifecycle(
            ProcessLifecycleState.RESTARTED, now_ms - 1_000, Who.PERSON, up_ms=now_ms
        )
        status = ServiceStatus(PAYMENTS, True, InstanceId(minute, now_ms - 1_000, ""), life=life)
        window.add(StatusObservation(now_ms, FleetStatus((status,))))
        for _ in range(2):
            operation_count += len(planner.step(Now(now_ms, now_ms)))

    assert operation_count == 60
    assert len(planner._submitted_keys) == 1


def test_a_restart_is_reported_once_although_the_new_process_starts_later() -> None:
    harness, reported_ms = ClusterHarness(), set[int]()
    for since_ms, ordered_ms in ((900, 0), (950, 900)):
        life = ProcessLifecycle(
            ProcessLifecycleState.RESTARTED, since_ms, Who.PERSON, ordered_ms=ordered_ms
        )
        window = seeing(ServiceStatus(PAYMENTS, False, InstanceId(2, since_ms, ""), life=life))
        reported_ms |= {
            it.at_ms
            for it in due(harness.state_machine, window, DETECTION, 1_000)
            if isinstance(it, ServiceChangeObserved)
        }

    assert reported_ms == {900}


def test_the_exit_of_a_server_is_reported_but_the_exit_of_a_job_is_not() -> None:
    harness = ClusterHarness()
    ended = ProcessLifecycle(ProcessLifecycleState.ENDED, 900_000)
    status = ServiceStatus(PAYMENTS, False, InstanceId(7, 1, ""), "code 0", life=ended)
    jobs = tuple(replace(it, job=it.name == PAYMENTS) for it in MANIFEST.service)
    for manifest, expected in (
        (
            MANIFEST,
            [ServiceChangeObserved(PAYMENTS, ServiceChangeKind.ENDED, Who.UNKNOWN, 900_000)],
        ),
        (replace(MANIFEST, service=jobs), []),
    ):
        window = SlidingWindow(manifest, cadence=UNDECLARED)
        window.add(StatusObservation(901_000, FleetStatus((status,))))
        assert list(due(harness.state_machine, window, DETECTION, 902_000)) == expected


def test_the_next_run_of_a_job_is_no_restart() -> None:
    harness = ClusterHarness()
    jobs = tuple(replace(it, job=it.name == PAYMENTS) for it in MANIFEST.service)
    life = ProcessLifecycle(ProcessLifecycleState.RESTARTED, 900_000, Who.UNKNOWN)
    status = ServiceStatus(PAYMENTS, True, InstanceId(7, 1, ""), life=life)
    for manifest, expected_count in ((MANIFEST, 1), (replace(MANIFEST, service=jobs), 0)):
        window = SlidingWindow(manifest, cadence=UNDECLARED)
        window.add(StatusObservation(901_000, FleetStatus((status,))))
        assert len(list(due(harness.state_machine, window, DETECTION, 902_000))) == expected_count
