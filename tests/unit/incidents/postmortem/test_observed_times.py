"""An incident's times come from the agents, regardless of when the engine stored its entries."""

from collections.abc import Callable
from pathlib import Path

import pytest

import main
from engine.cli.incident import report
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine.entry_times import HORIZON, RECEIPT_NOTE
from engine.core.paths import DataPaths
from engine.core.types import EntryTime, EntryTimes, IncidentOpened, NoteAdded
from engine.reports.incidents.postmortem import index
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.reports.incidents.views.summaries import closed_incident_summaries
from engine.reports.incidents.views.timelines import AWAIT_TIMES_MS, IncidentTimelines
from tests.cluster_harness import AGENTS, ANOMALY, CHECKOUT, DIAGNOSIS, OPERATOR, restart
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.postmortem.incident_ledgers import (
    BEGAN_MS,
    CRASH,
    fixed_crash,
    write_ledger,
)
from tests.unit.incidents.postmortem.timed_cluster import HOUR_MS, TimedCluster

Receipt = Callable[[int], int]
OPENED_MS = BEGAN_MS + 10_000
LASTED_MS = 20_000
RECEIPTS: dict[str, Receipt] = {
    "live": lambda at_ms: at_ms,
    "engine down when it opened": lambda at_ms: max(at_ms, OPENED_MS + 15_000),
    "ledger fetched again": lambda _: BEGAN_MS + 5 * HOUR_MS,
    "engine's clock behind": lambda at_ms: at_ms - 2 * HOUR_MS,
}


def crash(harness: TimedCluster, halfway: Callable[[], None] = lambda: None) -> TimedCluster:
    """Play an incident that opens after 10 s, is acted on 8 s later and lasts 20 s."""
    harness.wait(10)
    harness.open()
    harness.wait(8)
    halfway()
    harness.submit(DIAGNOSIS, CRASH)
    harness.decide(restart())
    harness.certify()
    harness.act()
    harness.wait(12)
    harness.recover()
    harness.wait(2)
    return harness


def live_timeline(
    harness: TimedCluster, directory: Path, receipt: Receipt
) -> tuple[IncidentTimelines, Replay]:
    replay = Replay(harness.new_state_machine())
    timelines = IncidentTimelines(replay.state_machine)
    for entry, at_ms in zip(Notary(harness, directory).entries, harness.received_ms, strict=True):
        timelines.ordered(entry, replay.apply(entry), receipt(at_ms))
    return timelines, replay


def times_everywhere(
    harness: TimedCluster, directory: Path, receipt: Receipt = RECEIPTS["live"]
) -> set[tuple[int, int]]:
    """Return the start and duration from the list, postmortem, report and notifications."""
    paths = DataPaths(directory)
    paths.engine_ledger.parent.mkdir(exist_ok=True)
    past = IncidentHistory(harness.store(paths.engine_ledger.parent, receipt), directory / "cache")
    row, postmortem = past.all()[0], past.postmortem(harness.key)
    reported = report.read_report_rows(paths, 0, BEGAN_MS)[-1][0]
    timelines, _ = live_timeline(harness, directory, receipt)
    timeline = timelines.timeline(harness.key)
    found = {
        (row.opened_ms, row.closed_ms),
        (postmortem.began_ms, postmortem.ended_ms),
        (postmortem.timeline[0].at_ms, postmortem.timeline[-1].at_ms),
        (reported.opened_ms, reported.closed_ms),
        (timelines.opened_ms[harness.key], timelines.closed_ms[harness.key]),
        (timeline[0].at_ms, timeline[-1].at_ms),
    }
    return {(began_ms, ended_ms - began_ms) for began_ms, ended_ms in found}


@pytest.mark.parametrize("receipt", RECEIPTS.values(), ids=RECEIPTS)
def test_times_do_not_depend_on_when_the_engine_stored_the_entries(
    tmp_path: Path, receipt: Receipt
) -> None:
    harness = crash(TimedCluster())

    assert times_everywhere(harness, tmp_path, receipt) == {(OPENED_MS, LASTED_MS)}


@pytest.mark.parametrize("errors_h", [(9, 2), (-9, -2), (9, -2)])
def test_one_byzantine_agent_and_one_wrong_clock_move_nothing(
    tmp_path: Path, errors_h: tuple[int, int]
) -> None:
    harness = TimedCluster()
    harness.clock_error_ms[AGENTS[0]] = errors_h[1] * HOUR_MS

    def lie() -> None:
        harness.clock_error_ms[AGENTS[1]] += errors_h[0] * HOUR_MS

    lie()
    crash(harness, halfway=lie)

    assert times_everywhere(harness, tmp_path) == {(OPENED_MS, LASTED_MS)}


def test_repeating_a_time_gives_an_agent_no_more_weight(tmp_path: Path) -> None:
    harness = TimedCluster()

    def repeat() -> None:
        for _ in range(9):
            harness.submit(AGENTS[0], EntryTimes((EntryTime(1, 5),)))
            harness.submit(OPERATOR, EntryTimes((EntryTime(1, 5),)))

    assert times_everywhere(crash(harness, repeat), tmp_path) == {(OPENED_MS, LASTED_MS)}


@pytest.mark.parametrize("step_ms", [2 * HOUR_MS, -2 * HOUR_MS])
def test_a_clock_step_during_an_incident_leaves_its_duration(tmp_path: Path, step_ms: int) -> None:
    harness = TimedCluster()
    crash(harness, halfway=lambda: harness.step_clocks(step_ms))

    assert times_everywhere(harness, tmp_path) == {(OPENED_MS + step_ms, LASTED_MS)}
    past = IncidentHistory(harness.store(tmp_path), tmp_path / "cache")
    assert past.postmortem(CHECKOUT).times.decide_ms == 8_000
    assert "during the incident" in " ".join(past.postmortem_text(CHECKOUT).split())


def test_a_clock_that_was_ahead_does_not_date_later_incidents(tmp_path: Path) -> None:
    harness = TimedCluster()
    harness.step_clocks(2 * HOUR_MS)
    harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "an entry with the wrong time"))
    harness.step_clocks(-2 * HOUR_MS)

    assert times_everywhere(crash(harness), tmp_path) == {(OPENED_MS, LASTED_MS)}


def test_an_incident_begins_when_agents_claimed_it_although_there_was_no_quorum(
    tmp_path: Path,
) -> None:
    harness = TimedCluster()
    for agent in AGENTS[:3]:
        harness.recorders[agent].record_submission(
            IncidentOpened(CHECKOUT, (ANOMALY,)), harness.now(agent)
        )

    assert times_everywhere(crash(harness), tmp_path) == {(BEGAN_MS, 10_000 + LASTED_MS)}


def test_the_resolved_notification_has_the_true_duration_after_an_outage(tmp_path: Path) -> None:
    harness = TimedCluster()
    harness.open()
    harness.wait(600)
    harness.recover()
    harness.wait(1)

    timelines, replay = live_timeline(harness, tmp_path, RECEIPTS["ledger fetched again"])

    (over,) = closed_incident_summaries(replay.state_machine, timelines)
    assert "after 10 min" in str(over)


def test_the_end_waits_for_the_agents_times_but_not_for_ever(tmp_path: Path) -> None:
    harness = TimedCluster()
    harness.open()
    harness.recover()
    undated, _ = live_timeline(harness, tmp_path, RECEIPTS["live"])
    harness.wait(1)
    dated, _ = live_timeline(harness, tmp_path, RECEIPTS["live"])

    assert undated.awaits_times(BEGAN_MS + 100)
    assert not undated.awaits_times(BEGAN_MS + AWAIT_TIMES_MS)
    assert not dated.awaits_times(BEGAN_MS + 100)


def test_recording_times_causes_no_further_entries() -> None:
    harness = crash(TimedCluster())
    entries = len(harness.log)

    harness.wait(60)

    assert len(harness.log) == entries


def test_a_listing_made_before_the_times_arrived_is_not_cached(tmp_path: Path) -> None:
    harness, late = TimedCluster(), RECEIPTS["ledger fetched again"]
    harness.open()
    early = IncidentHistory(harness.store(tmp_path, late), tmp_path / "cache").all()
    harness.wait(1)
    for _ in range(HORIZON // len(AGENTS)):
        harness.submit(OPERATOR, NoteAdded(harness.command(), CHECKOUT, "still looking"))
        harness.wait(1)
    ledger = harness.store(tmp_path, late)

    fresh, cached = (IncidentHistory(ledger, tmp_path / "cache").all() for _ in range(2))

    assert not early[0].times_observed
    assert (fresh[0].opened_ms, fresh[0].times_observed) == (BEGAN_MS, True)
    assert cached == fresh


def test_the_cache_is_rebuilt_when_the_times_of_receipt_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index, "HORIZON", 0)
    harness = TimedCluster()
    harness.recorders.clear()
    IncidentHistory(crash(harness).store(tmp_path), tmp_path / "cache").all()

    past = IncidentHistory(
        harness.store(tmp_path, lambda at_ms: at_ms + HOUR_MS), tmp_path / "cache"
    )

    assert past.all()[0].opened_ms == past.postmortem(CHECKOUT).began_ms == OPENED_MS + HOUR_MS


@pytest.mark.parametrize("command", ["list", "show"])
@pytest.mark.parametrize("is_observed", [True, False])
def test_times_of_receipt_are_labelled_as_such(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    command: str,
    *,
    is_observed: bool,
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    ledger = (
        crash(TimedCluster()).store(tmp_path)
        if is_observed
        else write_ledger(fixed_crash(), tmp_path)
    )

    assert main.main(["incident", command, "--data-dir", str(ledger)]) == 0

    printed = " ".join("".join(capsys.readouterr()).split())
    assert (RECEIPT_NOTE[1:] in printed) is not is_observed
