"""The History mode: searching, opening and scrubbing past incidents while live data continues."""

from collections.abc import Callable
from contextlib import asynccontextmanager
from datetime import UTC
from pathlib import Path

import pytest
from msgspec.structs import replace

from controlroom.console.app import ConsoleApp
from controlroom.console.replay_screen import PastScreen
from controlroom.shared.playback import Playback
from engine.reports.incidents.postmortem.history import IncidentHistory
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState
from tests import incident_states
from tests.console.test_console import Stage, press, whole_screen
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, passing, write_ledger
from tests.until import until

SECOND = 1_000_000_000


@pytest.fixture
def ledger(tmp_path: Path) -> Path:
    """Return a ledger with a fixed crash and an incident that resolved by itself."""
    harness = fixed_crash()
    passing(harness)
    return write_ledger(harness, tmp_path / "past")


@asynccontextmanager
async def history(tmp_path: Path, ledger: Path, state: ScreenState, size=(140, 45)):
    """Run a live console that shows the incident list of ``ledger``."""
    stage = Stage(tmp_path)
    async with stage.engine(state):
        app = ConsoleApp(
            stage.locator, zone=UTC, past=lambda: IncidentHistory(ledger, tmp_path / "cache")
        )
        async with app.run_test(size=size) as pilot:
            await until(lambda: app.store.live == state)
            await press(pilot, "h")
            await until(lambda: "2 incidents" in whole_screen(app))
            yield app, pilot


@pytest.mark.parametrize("size", [(140, 45), (80, 24), (60, 16)])
async def test_past_incidents_are_listed_with_the_timeline_of_the_selected_one(
    tmp_path: Path, ledger: Path, size: tuple[int, int]
) -> None:
    async with history(tmp_path, ledger, incident_states.calm(), size) as (app, pilot):
        await press(pilot, "down", "down")
        await until(lambda: "requests failed" in whole_screen(app))

        shown = whole_screen(app)
        assert shown.index("90%") < shown.index("payments crash")
        assert "● resolved" in shown
        assert "NO INCIDENT" in shown


async def test_a_search_filters_as_you_type(tmp_path: Path, ledger: Path) -> None:
    async with history(tmp_path, ledger, incident_states.calm()) as (app, pilot):
        await press(pilot, "slash", *"crash")
        await until(lambda: "1 of 2 incidents" in whole_screen(app))

        await press(pilot, "enter")
        await until(lambda: "payments crashed" in whole_screen(app))
        await press(pilot, "y")
        await until(lambda: "payments crashed" in app.clipboard)


async def test_an_incident_is_opened_and_scrubbed(tmp_path: Path, ledger: Path) -> None:
    async with history(tmp_path, ledger, incident_states.calm()) as (app, pilot):
        await press(pilot, "slash", *"crash", "enter", "enter")
        await until(lambda: isinstance(app.screen, PastScreen))
        await until(lambda: "· Not confirmed yet ·" in whole_screen(app))

        await press(pilot, "greater_than_sign")
        await until(lambda: "· Resolved ·" in whole_screen(app))
        await press(pilot, "left_curly_bracket")
        await until(lambda: "· Checking that the fix worked ·" in whole_screen(app))
        assert not app.check_action("approve", ())
        assert app.check_action("freeze", ())

        await press(pilot, "escape")
        assert app.screen.view.NAME == "history"
        await press(pilot, "escape")
        await until(lambda: "NO INCIDENT" in whole_screen(app))


async def test_a_current_failure_is_visible_while_viewing_history(
    tmp_path: Path, ledger: Path
) -> None:
    now = incident_states.opened(incident_states.failing(incident_states.calm()))
    async with history(tmp_path, ledger, now) as (app, pilot):
        assert "NO INCIDENT" not in whole_screen(app)
        await press(pilot, "enter")
        await until(lambda: "‖ PAST" in whole_screen(app))

        await until(lambda: "now: ✖" in whole_screen(app))


async def test_unreadable_history_is_reported(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    async with stage.engine(incident_states.calm()):
        app = ConsoleApp(
            stage.locator, zone=UTC, past=lambda: IncidentHistory(tmp_path / "none", tmp_path)
        )
        async with app.run_test(size=(140, 45)) as pilot:
            await press(pilot, "h")
            await until(lambda: "no ledger found" in whole_screen(app))


# --- playback -------------------------------------------------------------------------------------


def playback(*lengths: int) -> Playback:
    """Return a playback with one frame per second and timelines of the given lengths."""
    rows = incident_states.all_states()[-1].timeline
    frames = (
        RecordedState(index * SECOND, ScreenState(at_ms=1_000 * index, timeline=rows[:length]))
        for index, length in enumerate(lengths)
    )
    return Playback(StreamRecording("ledger.sqlite", tuple(frames)))


def test_a_playback_begins_with_the_first_thing_that_happened() -> None:
    it = playback(0, 0, 1, 1, 2)

    assert (it.index, it.last) == (2, 4)
    assert it.shown.at_ms == 2_000


def test_a_playback_begins_with_its_own_incident_where_another_one_ends_before() -> None:
    [shown, *_] = [it for it in incident_states.all_states() if it.incident is not None]
    former = replace(shown.incident, key="shop/cart#1")
    states = (ScreenState(incident=it) for it in (former, former, shown.incident, shown.incident))
    frames = tuple(RecordedState(index * SECOND, state) for index, state in enumerate(states))

    assert Playback(StreamRecording("ledger.sqlite", frames), shown.incident.key).index == 2


@pytest.mark.parametrize(
    ("move", "positions"),
    [
        (lambda it: it.step(1), [3, 4, 4]),
        (lambda it: it.step(-1), [1, 0, 0]),
        (lambda it: it.next_thing(1), [4, 4, 4]),
        (lambda it: it.next_thing(-1), [0, 0, 0]),
        (lambda it: it.go(1 << 40), [4, 4, 4]),
    ],
)
def test_seeking_stays_within_the_recording(
    move: Callable[[Playback], None], positions: list[int]
) -> None:
    it = playback(0, 0, 1, 1, 2)
    found = []
    for _ in positions:
        move(it)
        found.append(it.index)

    assert found == positions


def test_playback_runs_at_the_original_speed_and_stops_at_the_end() -> None:
    it = playback(0, 1, 1, 1)

    it.toggle(10 * SECOND)
    it.tick(10 * SECOND + SECOND // 2)
    assert it.index == 1
    it.tick(11 * SECOND)
    assert (it.index, it.playing) == (2, True)
    it.tick(60 * SECOND)
    assert (it.index, it.playing) == (3, False)

    it.toggle(70 * SECOND)
    assert (it.index, it.playing) == (0, True)
    it.toggle(70 * SECOND)
    assert not it.playing
