"""A fault that no action can fix is escalated at once, with the log line that shows the cause."""

import msgspec
import pytest

from engine.agents.symptoms.logged_causes import find_cause_line, logs_cause_repeatedly
from engine.consensus.state_machine import IncidentStatus
from engine.core.types import ServiceName, SignalKind
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views.alarms import escalation_alarms
from tests.cluster_harness import DETECTION, RESOLUTION
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop
from tests.unit.agents.checked_site import WEB, Site
from tests.unit.agents.test_several_incidents import ActingSwarm

LINE = "write failed: No space left on device"


def fill_the_disk(swarm: ActingSwarm, seconds: int) -> int:
    """Make payments fail and log the cause. Return the seconds until the incident is escalated."""
    swarm.stream.harm["payments"] = ServiceImpairment(error_share=0.8)
    for second in range(seconds):
        for window in swarm.windows.values():
            seen = LogObservation(swarm.stream.now_ms, "payments", "error", LINE, 5, "disk-full")
            window.add(seen)
        swarm.live(1)
        assert swarm.act() == [], "nothing may be restarted"
        if any(it.status is IncidentStatus.ESCALATED for it in swarm.incidents):
            return second
    raise AssertionError(f"people were not told: {swarm.incidents}")


def test_a_full_disk_is_escalated_within_seconds_and_nothing_is_restarted() -> None:
    swarm = ActingSwarm()
    swarm.live(60)

    assert fill_the_disk(swarm, 20) <= 15

    (incident,) = swarm.incidents
    assert incident.last_diagnosis is not None
    evidence = incident.last_diagnosis.hypotheses[0].evidence[0]
    assert (evidence.signal.service, evidence.signal.kind) == ("payments", SignalKind.LOGS)
    assert evidence.template == LINE
    (alarm,) = escalation_alarms(swarm.harness.state_machine, swarm.windows[DETECTION])
    assert (
        alarm.in_words
        == f"payments: a disk is full; free space on the disk, or enlarge it (“{LINE}”)"
    )


def test_no_agent_accepts_a_restart_that_was_proposed_before_the_log_was_read() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    swarm.stream.harm["payments"] = ServiceImpairment(error_share=0.8)
    readers = [it for agent, it in swarm.windows.items() if agent != RESOLUTION]
    for _ in range(8):
        for window in readers:
            window.add(
                LogObservation(swarm.stream.now_ms, "payments", "error", LINE, 5, "disk-full")
            )
        swarm.live(1)
        assert swarm.act() == []

    (incident,) = swarm.incidents
    assert any(attempt.proposals for attempt in incident.attempts)


@pytest.mark.parametrize("level", ["error", "info"])
def test_a_log_line_that_was_always_present_does_not_block_a_restart(level: str) -> None:
    swarm = ActingSwarm()
    for _ in range(70):
        for window in swarm.windows.values():
            logged_ms = swarm.stream.now_ms - (240_000 if level == "error" else 0)
            window.add(LogObservation(logged_ms, "payments", level, LINE, 1, "disk-full"))
        swarm.live(1)
    swarm.stream.kill("payments")

    assert swarm.until_acted(15) == ["payments"]


@pytest.mark.parametrize(
    ("line", "cause", "ago_ms"),
    [(LINE, "disk-full", 70_000), ("database is locked", "locked", 5_000)],
)
def test_a_fixed_or_transient_cause_does_not_block_a_restart(
    line: str, cause: str, ago_ms: int
) -> None:
    swarm = ActingSwarm()
    swarm.live(100)
    for window in swarm.windows.values():
        logged_ms = swarm.stream.now_ms - ago_ms
        window.add(LogObservation(logged_ms, "payments", "error", line, 1, cause))
    swarm.stream.kill("payments")

    assert swarm.until_acted(15) == ["payments"]


def test_a_repeatedly_logged_cause_opens_an_incident_although_no_request_fails() -> None:
    swarm = ActingSwarm()
    swarm.live(20)
    for _ in range(30):
        for window in swarm.windows.values():
            window.add(LogObservation(swarm.stream.now_ms, "redis", "error", LINE, 1, "disk-full"))
        swarm.live(1)
        assert swarm.act() == []

    (incident,) = swarm.incidents
    assert (incident.subject, incident.status) == ("redis", IncidentStatus.ESCALATED)

    swarm.until_all_closed(80)
    assert incident.status is IncidentStatus.SUBSIDED


def test_a_caller_that_logs_the_errors_of_another_monitored_service_is_not_blamed() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    message = "500 Server Error: Internal Server Error for url: http://127.0.0.1:8003/pay"
    swarm.stream.release("payments", "2.0.0", ServiceImpairment(error_share=0.6))
    done: list[str] = []
    for _ in range(25):
        for window in swarm.windows.values():
            window.add(
                LogObservation(
                    swarm.stream.now_ms, "orders", "error", message, 5, "dependency-fails"
                )
            )
        swarm.live(1)
        if done := swarm.act():
            break

    assert done == ["payments"]
    swarm.until_all_closed(40)
    assert [it.status for it in swarm.incidents] == [IncidentStatus.RECOVERED]


def test_a_crashed_datastore_is_restarted_although_an_indirect_caller_logs_errors() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    message = "500 Server Error: Internal Server Error for url: http://127.0.0.1:8003/pay"
    swarm.stream.kill("postgres")
    done: list[str] = []
    for _ in range(20):
        for window in swarm.windows.values():
            window.add(
                LogObservation(
                    swarm.stream.now_ms, "orders", "error", message, 5, "dependency-fails"
                )
            )
        swarm.live(1)
        if done := swarm.act():
            break

    assert done == ["postgres"]


def test_errors_of_an_external_service_are_escalated_although_monitored_services_are_also_called() -> (
    None
):
    swarm = ActingSwarm()
    swarm.live(60)
    message = "500 Server Error: Internal Server Error for url: https://bank.example/pay"
    swarm.stream.harm["orders"] = ServiceImpairment(error_share=0.6)
    for _ in range(20):
        for window in swarm.windows.values():
            window.add(
                LogObservation(
                    swarm.stream.now_ms, "orders", "error", message, 5, "dependency-fails"
                )
            )
        swarm.live(1)
        assert swarm.act() == []

    (incident,) = swarm.incidents
    assert incident.status is IncidentStatus.ESCALATED
    assert incident.last_diagnosis is not None
    assert incident.last_diagnosis.hypotheses[0].service == "orders"


def test_a_rejected_password_is_attributed_to_the_client_and_not_to_the_datastore() -> None:
    stream, window = SimulatedShop(), SlidingWindow(SHOP)
    stream.live(30, window)
    line = "password authentication failed for user"

    window.add(LogObservation(stream.now_ms, "postgres", "error", line, 5, "credential-refused"))
    alone = find_cause_line(window, ServiceName("postgres"), stream.now_ms)
    window.add(LogObservation(stream.now_ms, "orders", "error", line, 5, "credential-refused"))

    assert alone is not None
    assert find_cause_line(window, ServiceName("postgres"), stream.now_ms) is None
    assert find_cause_line(window, ServiceName("orders"), stream.now_ms) is not None


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("password authentication failed for user", "credential-refused"),
        ("no pg_hba.conf entry for host", "rights-refused"),
    ],
)
def test_password_guessing_by_outsiders_opens_no_incident_and_blocks_no_restart(
    line: str, cause: str
) -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    for _ in range(20):
        for window in swarm.windows.values():
            window.add(LogObservation(swarm.stream.now_ms, "postgres", "critical", line, 5, cause))
        swarm.live(1)
        swarm.act()
    assert swarm.incidents == []

    swarm.stream.kill("postgres")

    assert swarm.until_acted(15) == ["postgres"]


def test_a_database_is_recognised_by_its_name_if_no_kind_is_configured() -> None:
    spec = msgspec.structs.replace(SHOP.spec(ServiceName("postgres")), kind="http")
    for name, is_incident in (("orders-mysql", False), ("shop-db", False), ("billing", True)):
        service = msgspec.structs.replace(spec, name=ServiceName(name))
        window = SlidingWindow(msgspec.structs.replace(SHOP, service=(service,), call=()))
        for at_ms in range(1_000, 6_000, 1_000):
            window.add(
                LogObservation(
                    at_ms, name, "error", "Access denied for user", 3, "credential-refused"
                )
            )
        assert logs_cause_repeatedly(window, ServiceName(name), 6_000) is is_incident


def test_an_escalation_lists_the_unsuccessful_actions_and_where_to_look_next() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    for _ in range(200):
        swarm.stream.harm["orders"] = ServiceImpairment(error_share=0.6)
        swarm.live(1)
        swarm.act()
        if any(it.status is IncidentStatus.ESCALATED for it in swarm.incidents):
            break

    (alarm,) = escalation_alarms(swarm.harness.state_machine, swarm.windows[DETECTION])

    assert alarm.in_words.startswith(
        "orders: the failure persists after an attempt to restart orders (pid "
    )
    (incident,) = swarm.incidents
    assert incident.last_diagnosis is not None
    nothing_left = msgspec.structs.replace(incident.last_diagnosis, hypotheses=())
    incident.attempt.diagnoses["later"] = nothing_left
    assert escalation_alarms(swarm.harness.state_machine, swarm.windows[DETECTION]) == [alarm]
    # An old log line with a cause that a restart fixes is ignored, because a restart was already
    # tried.
    log_observation = LogObservation(
        swarm.stream.now_ms, "orders", "error", "MemoryError", 5, "memory-used-up"
    )
    swarm.windows[DETECTION].add(log_observation)
    assert escalation_alarms(swarm.harness.state_machine, swarm.windows[DETECTION]) == [alarm]
    assert "check the log of orders and of its dependencies: " in alarm.in_words
    assert "payments" in alarm.remedy


def test_a_service_that_is_out_of_memory_is_restarted_although_its_health_check_passes() -> None:
    swarm = ActingSwarm()
    swarm.live(60)
    done: list[str] = []
    for _ in range(20):
        for window in swarm.windows.values():
            seen = LogObservation(
                swarm.stream.now_ms, "orders", "error", "MemoryError", 5, "memory-used-up"
            )
            window.add(seen)
        swarm.live(1)
        if done := swarm.act():
            break

    assert done == ["orders"]
    swarm.until_all_closed(40)
    assert [(it.status, len(it.attempts)) for it in swarm.incidents] == [
        (IncidentStatus.RECOVERED, 1)
    ]


@pytest.mark.parametrize("exits", [False, True])
def test_one_line_about_memory_is_a_cause_only_if_the_process_exits(exits: bool) -> None:
    site = Site()
    window = site.windows[0]
    window.add(LogObservation(site.now_ms, WEB, "critical", "out of memory", 1, "memory-used-up"))
    if exits:
        site.kill(WEB)
    site.run(3)

    assert (find_cause_line(window, WEB, site.now_ms) is not None) == exits
