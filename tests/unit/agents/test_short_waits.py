"""Each wait ends as soon as its evidence is sufficient, and lasts as before without that evidence."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.timing import REPORT_DELAY_MS
from engine.agents.planning.detect.opening import DEPUTY_OPENS_AFTER_MS
from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.probe_evidence import MIN_WAITING, suspected_probe_targets
from engine.consensus.state_machine.cause_status import CauseStatus
from engine.core.lifecycle import BACKLOG_OUTAGE_MS, LOADING_OUTAGE_MS
from engine.core.types import (
    ChangeKind,
    ChangeVerdict,
    FaultKind,
    IncidentOpened,
    RevertChange,
    ServiceName,
)
from engine.observe.changes.model import ChangeReport
from engine.observe.changes.verdicts.rules import ERRORS_LAST_MS
from engine.observe.telemetry.probe_failures import TIMEOUT, status_reason
from engine.observe.telemetry.samples import probe_source_name
from tests.cluster_harness import AGENTS, RESOLUTION, signer_of
from tests.unit.agents.checked_site import DB, WEB, Site
from tests.unit.agents.deployed_site import PAGE, DeployedSite, Response, breaks_one_page
from tests.unit.agents.test_planner import Memory
from tests.unit.agents.test_probe_evidence import APP, FRONT, AgentView

FULL_WAIT_S = REPORT_DELAY_MS // 1_000
EXCEPTION = "KeyError: <text>"

# --- Crashes --------------------------------------------------------------------------------------


class ScannedSite(DeployedSite):
    """A site whose change log is read again after the exits in ``scanned``."""

    scanned: tuple[ServiceName, ...] = ()

    def _report(self) -> ChangeReport:
        return replace(super()._report(), scanned_after_exit=self.scanned)


@pytest.mark.parametrize("how", ["signal 9", "signal 9, started too often, so systemd gave up"])
def test_a_killed_process_is_restarted_and_confirmed_at_its_first_report(how: str) -> None:
    site = DeployedSite()
    site.crash(DB, how)
    assert site.run_until(lambda: site.actions, 20) <= 2
    site.run(1)
    assert site.cause[:3] == (CauseStatus.CONFIRMED, DB, FaultKind.CRASH)


def test_one_report_of_an_error_exit_opens_no_incident() -> None:
    site = DeployedSite()
    site.crash(DB, "code 1")
    site.run(1)
    assert not site.incidents


@pytest.mark.parametrize("how", ["code 1", "signal 11", "signal"])
@pytest.mark.parametrize("is_scanned", [True, False])
def test_another_exit_waits_until_a_scan_has_found_no_change(how: str, *, is_scanned: bool) -> None:
    site = ScannedSite()
    site.crash(DB, how)
    site.scanned = (DB,) * is_scanned
    seconds = site.run_until(lambda: site.actions, 20)
    assert seconds <= 4 if is_scanned else seconds >= FULL_WAIT_S


def test_a_scan_that_finds_a_change_does_not_end_the_wait() -> None:
    site = ScannedSite()
    site.change(DB, ChangeKind.CONFIG, is_loaded=False)
    site.crash(DB)
    site.scanned = (DB,)
    site.run(FULL_WAIT_S - 1)
    assert site.incidents
    assert not site.actions


# --- Hangs ----------------------------------------------------------------------------------------


def targets(agent_view: AgentView) -> frozenset[str]:
    agent_view.wait(1_000)
    return suspected_probe_targets((), agent_view.window, agent_view.now_ms)


@pytest.mark.parametrize(
    ("waiting", "is_halted", "is_probed"),
    [(MIN_WAITING, False, True), (0, True, True), (MIN_WAITING - 1, False, False)],
)
def test_a_queue_or_a_suspended_process_is_probed_at_once(
    waiting: int, *, is_halted: bool, is_probed: bool
) -> None:
    agent_view = AgentView()
    agent_view.wait(70_000)
    agent_view.waiting[APP], agent_view.halted = waiting, APP if is_halted else None
    assert ({APP, probe_source_name(FRONT)} <= targets(agent_view)) is is_probed


def test_the_usual_queue_is_not_probed_out_of_turn() -> None:
    agent_view = AgentView()
    agent_view.waiting[APP] = 40
    agent_view.wait(70_000)
    assert not targets(agent_view)


def test_the_queue_of_a_starting_service_is_not_probed_out_of_turn() -> None:
    agent_view = AgentView()
    agent_view.page("ok")
    agent_view.started_ms[APP], agent_view.waiting[APP] = agent_view.now_ms, 40
    assert not targets(agent_view)


def test_any_agent_reports_its_own_failed_probes_at_once() -> None:
    site = Site()
    window = site.windows[AGENTS.index(RESOLUTION)]
    planner = AgentPlanner(RESOLUTION, signer_of(RESOLUTION), site.state_machine, window, Memory())
    site.fail_users()
    for _ in range(6):
        site.now_ms += 1_000
        for seen in site._observe():
            window.add(seen)
    assert DEPUTY_OPENS_AFTER_MS > 0
    assert IncidentOpened in map(type, planner.step(Now(site.now_ms, site.now_ms)))


# --- Bad releases ---------------------------------------------------------------------------------


def seconds_to_blame(respond: Response, line: str = EXCEPTION, *, migrates: bool = False) -> int:
    site = DeployedSite(per_s=12)
    if migrates:
        site.change(DB, ChangeKind.SCHEMA)
    change = site.deploy(respond)
    site.errors = {WEB: (line, "")} if line else {}
    site.run(3)
    return 3 + site.run_until(lambda: site.agreed(change).verdict is ChangeVerdict.UNHEALTHY, 60)


def test_a_release_that_throws_on_every_request_of_a_route_is_blamed_within_seconds() -> None:
    assert seconds_to_blame(breaks_one_page) <= 10


@pytest.mark.parametrize(
    ("line", "migrates"),
    [
        pytest.param("", False, id="no exception"),
        pytest.param(EXCEPTION, True, id="a migration ran"),
        pytest.param("ProgrammingError: column <text> does not exist", False, id="one is due"),
    ],
)
def test_other_failing_releases_get_the_usual_time(line: str, *, migrates: bool) -> None:
    assert 1_000 * seconds_to_blame(breaks_one_page, line, migrates=migrates) > ERRORS_LAST_MS


@pytest.mark.parametrize(
    ("status", "for_s", "spares_some"),
    [
        pytest.param(500, 5, False, id="a short burst"),
        pytest.param(502, 15, False, id="a start"),
        pytest.param(500, 15, True, id="some requests succeed"),
    ],
)
def test_a_release_that_throws_only_at_first_is_not_blamed(
    status: int, for_s: int, *, spares_some: bool
) -> None:
    site = DeployedSite(per_s=12)

    def respond(route: str, age_s: float) -> tuple[int, int]:
        is_spared = spares_some and round(age_s) % 2 == 0
        return status if route == PAGE and age_s <= for_s and not is_spared else 200, 40

    change = site.deploy(respond)
    site.errors = {WEB: (EXCEPTION, "")}
    site.run(for_s)
    site.errors = {}
    site.run_until(lambda: site.agreed(change).verdict, 90)
    assert site.agreed(change).verdict is ChangeVerdict.HEALTHY
    assert RevertChange not in map(type, site.actions)


# --- Slow starts ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("serves_after_s", "tolerated_ms"),
    [(38, 38_000 + BACKLOG_OUTAGE_MS), (8, LOADING_OUTAGE_MS), (99, LOADING_OUTAGE_MS)],
)
def test_a_start_that_serves_late_gets_time_for_its_backlog(
    serves_after_s: int, tolerated_ms: int
) -> None:
    site = Site()
    site.restart(WEB)
    site.probe_failure, site.requests_per_s = TIMEOUT, 0
    started_ms = site.now_ms
    while not site.incidents and site.now_ms < started_ms + 90_000:
        site.requests_per_s = 10 * (site.now_ms - started_ms >= 1_000 * serves_after_s)
        site.run(1)
    assert tolerated_ms <= site.now_ms - started_ms <= tolerated_ms + 6_000


def test_errors_end_the_time_for_a_backlog() -> None:
    site = Site()
    site.restart(WEB)
    site.probe_failure, site.requests_per_s = TIMEOUT, 0
    site.run(30)
    site.probe_failure, site.requests_per_s, site.failing_per_s = status_reason(500), 10, 5
    site.run(10)
    assert site.incidents
