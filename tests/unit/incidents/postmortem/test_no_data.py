"""Users count as unaffected only if measurements cover the period. Anything else is no data."""

from datetime import UTC
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.types import ProbeRun
from engine.outputs.summary.impact import RECOVERY_MS, ImpactMeter, failing_now
from engine.outputs.summary.model import OffLedgerDetails, UserImpact
from engine.reports.assistant.ask.first_line import answer_downtime
from engine.reports.assistant.ask.question import ParsedQuestion
from engine.reports.assistant.ask.user_availability import UserAvailability
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.probe_evidence import probe_evidence
from engine.reports.incidents.state_history import StateHistory
from engine.stream.past_incidents import PastIncident
from engine.stream.state import Health, LinkRow, ScreenState, SloRow
from tests.cluster_harness import AGENTS, CHECKOUT
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS
from tests.unit.incidents.postmortem.timed_cluster import HOUR_MS, TimedCluster

FETCHED_MS = BEGAN_MS + HOUR_MS


def played(*phases: tuple[int, bool | None], probe: bool = False) -> TimedCluster:
    """Play an incident whose phases each last some seconds, with the given probe results."""
    harness = TimedCluster(probe=probe)
    if probe:
        harness.submit_probe_result(green=True, held_ms=60_000)
    harness.wait(30, probes_succeed=True)
    harness.open()
    for seconds, probes_succeed in phases:
        harness.wait(seconds, probes_succeed=probes_succeed)
    harness.recover()
    harness.wait(1)
    return harness


def after_fetching_again(harness: TimedCluster, directory: Path) -> tuple[Postmortem, str]:
    past = IncidentHistory(harness.store(directory, lambda _: FETCHED_MS), directory / "cache")
    return past.postmortem(CHECKOUT), " ".join(past.postmortem_text(CHECKOUT).split())


def probe_shows(at_ms: int, health: Health) -> ScreenState:
    errors = float(health is Health.BROKEN)
    row = LinkRow("users", "gateway", 0.1, errors, 4.0, health=health, since_ms=BEGAN_MS)
    return ScreenState(at_ms=at_ms, links={"users>gateway": row})


def record(directory: Path, *states: ScreenState, impact: UserImpact | None = None) -> None:
    history = StateHistory(directory / "sightings.sqlite")
    for state in states:
        history.see(state, state.at_ms * 1_000_000)
    history.keep_beside({CHECKOUT: OffLedgerDetails(user_impact=impact)})
    history.close()


def test_no_impact_is_claimed_with_the_probes_that_show_it(tmp_path: Path) -> None:
    postmortem, text = after_fetching_again(played((60, True)), tmp_path)

    assert postmortem.impact.evidence == "30 probes succeeded"
    assert "No user impact was measured: 30 probes succeeded" in text


@pytest.mark.parametrize(
    "phases",
    [[(60, None)], [(20, True), (600, None), (20, True)], [(20, True), (60, None)]],
    ids=["no probes", "gap in the middle", "gap at the end"],
)
def test_a_period_without_probes_is_no_data(
    tmp_path: Path, phases: list[tuple[int, bool | None]]
) -> None:
    # The engine's status stays green between probes, which proves nothing.
    record(tmp_path, *(probe_shows(BEGAN_MS + 1_000 * it, Health.OK) for it in range(120)))

    postmortem, text = after_fetching_again(played(*phases), tmp_path)

    assert postmortem.incident_summary is not None
    assert not postmortem.incident_summary.user_impact.is_kept
    assert "No data" in text


def test_an_outage_survives_without_the_engines_history(tmp_path: Path) -> None:
    record(tmp_path, *(probe_shows(FETCHED_MS + 1_000 * it, Health.OK) for it in range(-9, 9)))

    postmortem, _ = after_fetching_again(played((38, False), (12, True)), tmp_path)

    assert postmortem.impact.bad_ms == 38_000


def test_one_failed_probe_is_reported_as_neither_an_outage_nor_good_news(tmp_path: Path) -> None:
    postmortem, _ = after_fetching_again(played((20, True), (2, False), (20, True)), tmp_path)

    assert (postmortem.impact.bad, postmortem.impact.evidence) == ((), "")


def test_an_older_format_keeps_the_impact_that_the_engine_counted(tmp_path: Path) -> None:
    harness = TimedCluster()
    harness.recorders.clear()
    harness.open()
    harness.recover()
    counted = UserImpact("checkout", 1_000, lasted_ms=38_000, since_ms=BEGAN_MS)
    healthy = (probe_shows(FETCHED_MS + 1_000 * it, Health.OK) for it in range(-9, 9))
    record(tmp_path, *healthy, impact=counted)

    postmortem, _ = after_fetching_again(harness, tmp_path)

    assert postmortem.incident_summary is not None
    assert postmortem.incident_summary.user_impact == counted
    (row,) = IncidentHistory(tmp_path / "ledger.sqlite", tmp_path / "cache").all()
    assert row.opened_ms == postmortem.began_ms


@pytest.mark.parametrize("is_running", [True, False])
def test_an_slo_probe_that_stopped_while_green_is_no_data(
    tmp_path: Path, *, is_running: bool
) -> None:
    slo = SloRow("checkout", True, 60_000, 1.0, (1_000,))
    rows = (replace(slo, held_ms=60_000 + 1_000 * it * is_running) for it in range(70))
    record(
        tmp_path, *(ScreenState(at_ms=BEGAN_MS + 1_000 * at, slo=it) for at, it in enumerate(rows))
    )

    postmortem, _ = after_fetching_again(played((20, None), probe=True), tmp_path)

    assert bool(postmortem.impact.evidence) is is_running


# --- one Byzantine agent --------------------------------------------------------------------------


def evidence_with(honest: ProbeRun, lie: ProbeRun):
    summaries = dict.fromkeys(AGENTS[1:], (honest,)) | {AGENTS[0]: (lie,)}
    return probe_evidence(summaries, BEGAN_MS, BEGAN_MS + 600_000, 1, 5_000)


def test_one_agent_cannot_invent_an_outage() -> None:
    found = evidence_with(ProbeRun(True, 60, 600_000, 0), ProbeRun(False, 999, 600_000, 0))

    assert (found.bad, found.failed) == ((), 0)


def test_one_agent_cannot_hide_an_outage() -> None:
    found = evidence_with(ProbeRun(False, 60, 600_000, 0), ProbeRun(True, 999, 600_000, 0))

    assert found.bad == ((BEGAN_MS, BEGAN_MS + 600_000),)


def test_one_agent_cannot_fill_a_gap_or_inflate_the_count() -> None:
    found = evidence_with(ProbeRun(True, 2, 10_000, 0), ProbeRun(True, 999, 600_000, 0))

    assert (found.is_complete, found.succeeded) == (False, 10)


# --- notifications and answers --------------------------------------------------------------------


@pytest.mark.parametrize("then", [Health.OK, Health.UNKNOWN])
def test_requests_work_again_only_if_that_is_measured(then: Health) -> None:
    feeling = ImpactMeter()
    for at_ms in range(0, 3 * RECOVERY_MS, 1_000):
        feeling.see(probe_shows(BEGAN_MS + at_ms, Health.BROKEN if at_ms < RECOVERY_MS else then))

    assert bool(feeling.user_impact("checkout", is_over=False).healthy_since_ms) is (
        then is Health.OK
    )


def test_a_probe_without_data_is_not_a_failure_rate_of_zero() -> None:
    assert failing_now(probe_shows(BEGAN_MS, Health.UNKNOWN)) is None


def test_measurements_of_a_part_of_an_incident_do_not_clear_it() -> None:
    row = PastIncident(CHECKOUT, "", "recovered", BEGAN_MS, BEGAN_MS + 600_000)

    assert not UserAvailability(measured=((BEGAN_MS + 590_000, FETCHED_MS),)).knows(row, FETCHED_MS)
    assert UserAvailability(measured=((BEGAN_MS - 1, FETCHED_MS),)).knows(row, FETCHED_MS)


@pytest.mark.parametrize("probes_succeed", [True, False, None])
def test_answers_use_the_probe_results_in_the_ledger(
    tmp_path: Path, *, probes_succeed: bool | None
) -> None:
    past = IncidentHistory(played((60, probes_succeed)).store(tmp_path), tmp_path / "cache")
    (row,) = past.all()

    served = UserAvailability().with_probes([(row, past.probes(row.key))])

    assert served.knows(row, FETCHED_MS) is (probes_succeed is not None)
    assert bool(served.bad) is (probes_succeed is False)


def test_an_answer_names_the_time_without_data() -> None:
    question = replace(ParsedQuestion(""), since_ms=BEGAN_MS, when="today")
    served = UserAvailability(measured=((BEGAN_MS, BEGAN_MS + 600_000),))

    answer = answer_downtime(question, served, (), UTC, FETCHED_MS)

    assert answer.endswith("in 10 min of data; there is no data for the other 50 min.")
