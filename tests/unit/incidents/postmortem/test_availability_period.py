"""The history says which period its availability covers."""

from contextlib import closing
from datetime import UTC
from pathlib import Path

from controlroom.console.draw.history import reliability_text
from engine.outputs.web.history_page import history_page
from engine.reports.incidents.postmortem.reliability import reliability
from engine.reports.incidents.state_history import StateHistory, read_stops
from engine.stream.state import ScreenState

NOW_MS = 1_800_000_000_000  # January 15, 08:00 UTC
DAY_MS = 86_400_000
OUTAGES = [(NOW_MS - 120_000, NOW_MS)]


def test_a_young_instance_names_the_start_of_its_measurements() -> None:
    history = reliability((), OUTAGES, (NOW_MS - 600_000, NOW_MS), 30, UTC, is_probed=False)
    page = "".join(history_page(history, 30, UTC).parts.values())

    assert reliability_text(history, UTC).endswith("availability 80% since Jan 15 07:50")
    assert "Availability since Jan 15, 07:50 UTC" in page
    assert "worst 20%" in page


def test_a_fully_recorded_period_names_no_start() -> None:
    history = reliability((), OUTAGES, (1, NOW_MS), 30, UTC, is_probed=False)

    assert "since" not in reliability_text(history, UTC)


def test_time_in_which_the_engine_was_stopped_is_left_out(tmp_path: Path) -> None:
    path, began_ms = tmp_path / "states.sqlite", NOW_MS - 3 * DAY_MS
    for from_ms in (began_ms, NOW_MS - 300_000):
        with closing(StateHistory(path)) as states:
            for at_ms in range(from_ms, from_ms + 300_001, 10_000):
                states.see(ScreenState(at_ms=at_ms), 1_000_000 * at_ms)

    for now_ms in (NOW_MS, NOW_MS + 3_600_000):
        stops = read_stops(path, now_ms)
        history = reliability((), OUTAGES, (began_ms, now_ms), 4, UTC, is_probed=False, stops=stops)
        assert history.availability == 0.8
        assert [day.availability for day in history.days] == [1, None, None, 0.6]


def test_missing_snapshots_do_not_hide_an_outage_that_continues() -> None:
    outages, stops = [(NOW_MS - 300_000, 0)], [(NOW_MS - 300_000, 0)]
    period = (NOW_MS - 600_000, NOW_MS)

    assert reliability((), outages, period, 1, UTC, is_probed=True, stops=stops).availability == 0.5
