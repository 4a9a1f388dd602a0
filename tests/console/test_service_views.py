"""The Service, Changes, Drills and History views, with a real hub that answers from memory."""

import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, NoReturn

import pytest
from msgspec.structs import replace

from controlroom.console.app import ConsoleApp, ExitChoice
from controlroom.console.modals import ChoiceDialog
from controlroom.console.views.service import ServiceView
from controlroom.shared.recording_player import RecordingSource
from engine.core.codec import decode
from engine.core.net.access import AccessScope, Grant, sign
from engine.core.net.token import read_token
from engine.core.types import RevertRequested, Signed
from engine.stream.drill_commands import DrillCommand
from engine.stream.hub import Hub, open_hub
from engine.stream.local_instances import EngineLocator
from engine.stream.queries import (
    ChangesQuery,
    Diagnostics,
    LogEntry,
    LogQuery,
    RouteTraffic,
    ServiceQuery,
    SessionsQuery,
    SnapshotQuery,
)
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import DrillRow, DrillTimes, LlmCosts, ScreenState
from engine.stream.wire import CommandReply, SignedCommand
from tests.console.shop_queries import NOW_MS, POOL, ShopQueries, change, shop
from tests.console.test_console import Stage, press, whole_screen
from tests.until import until

if TYPE_CHECKING:
    from textual.pilot import Pilot

SIZES = [(80, 24), (160, 48)]
SERVICE, CHANGES, DRILLS, HISTORY, DEPLOY = "34678"
HOSTILE = "[bold]x[/] \x1b[2J"
CHOICES = tuple((f"fault-{number}", f"breaks part {number}") for number in range(1, 13))


class Desk(NamedTuple):
    """A console and the hub that it is connected to."""

    hub: Hub
    app: ConsoleApp
    pilot: Pilot[ExitChoice]

    async def sees(self, *texts: str) -> None:
        await until(lambda: all(text in whole_screen(self.app) for text in texts))

    async def press(self, *keys: str) -> None:
        await press(self.pilot, *keys)

    async def wait_for_message(self, text: str) -> None:
        await until(lambda: any(text in note.message for note in self.app._notifications))


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(tmp_path)


@pytest.fixture
def queries() -> ShopQueries:
    return ShopQueries()


@asynccontextmanager
async def opened(
    stage: Stage,
    queries: ShopQueries,
    key: str,
    state: ScreenState | None = None,
    size: tuple[int, int] = SIZES[1],
) -> AsyncGenerator[Desk]:
    """Run a console that shows the view with the given key."""
    state = state or shop()
    async with open_hub(stage.paths, epoch=1, on_command=stage.take, queries=queries) as hub:
        hub.publish(state)
        async with stage.console(size) as (app, pilot):
            await until(lambda: app.store.live == state)
            await press(pilot, key)
            yield Desk(hub, app, pilot)


# --- Service --------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", SIZES)
async def test_the_least_healthy_service_is_shown_first(stage, queries, size) -> None:
    broken = {name: row for name, row in shop().services.items() if name in ("cart", "payments")}
    async with opened(stage, queries, SERVICE, replace(shop(), services=broken), size) as desk:
        await desk.sees("100%", "─◆", "All 2 connections", "POST /charge", "timeout while waiting")


@asynccontextmanager
async def payments(stage: Stage, queries: ShopQueries) -> AsyncGenerator[Desk]:
    async with opened(stage, queries, SERVICE) as desk:
        await desk.press("slash", *"paym", "enter")
        await desk.sees("payments log", "timeout while waiting")
        yield desk


async def test_a_paused_log_counts_new_lines_and_a_burst_is_reported(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        await desk.press("f")
        queries.lines += [LogEntry(NOW_MS, "info", f"burst {number}") for number in range(250)]
        await desk.sees("paused, 250 lines new")
        assert "burst" not in whole_screen(desk.app)

        await desk.press("f")
        await desk.sees("burst 249", "(50 lines skipped)")


async def test_the_log_filter_finds_lines_that_are_older_than_a_page(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        queries.lines += [LogEntry(NOW_MS, "info", "noise")] * 300
        await desk.press("l")
        await desk.press("slash", *"TIMEOUT", "enter")
        await until(lambda: LogQuery("payments", contains="TIMEOUT") in queries.queries)
        await desk.sees("timeout while waiting", "log  /TIMEOUT")
        assert "noise" not in whole_screen(desk.app)


async def test_untrusted_text_stays_text(stage, queries) -> None:
    queries.lines.append(LogEntry(NOW_MS, "\x1b[0m", f"log {HOSTILE}"))
    queries.payments = replace(queries.payments, routes=(RouteTraffic(f"GET {HOSTILE}", 1, 0),))
    async with payments(stage, queries) as desk:
        await desk.sees("log [bold]x[/] ·[2J", "GET [bold]x[/] ·[2J")
        assert "\x1b" not in whole_screen(desk.app)


async def test_processes_are_read_once_for_each_key_press(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        await desk.press("C", "P")
        await desk.sees("payments processes", "pid 41 gunicorn")
        desk.app.screen.query_one(ServiceView).frame(time.monotonic_ns() + 10**15)
        queries.diagnostics = Diagnostics((f"pid 43 {HOSTILE}",), (f"Not read: {HOSTILE}",))
        await desk.pilot.pause()
        await desk.press("P")
        await desk.sees("pid 43 [bold]x[/] ·[2J", "▲ Not read: [bold]x[/] ·[2J")
        await desk.press("escape")
        await desk.sees("payments log", "timeout while waiting")

        live = [it for it in queries.queries if isinstance(it, SnapshotQuery | SessionsQuery)]
        assert live == [SnapshotQuery("payments")] * 2


async def test_escape_clears_the_filter_of_the_processes_before_it_closes_them(
    stage, queries
) -> None:
    async with payments(stage, queries) as desk:
        await desk.press("P")
        await desk.sees("gunicorn")
        await desk.press("slash", *"cron", "enter")
        await until(lambda: "gunicorn" not in whole_screen(desk.app))
        await desk.press("escape")
        await desk.sees("gunicorn")
        await desk.press(CHANGES, SERVICE)
        await desk.sees("payments log")


async def test_a_failed_refresh_replaces_the_sessions_by_its_reason(stage, queries) -> None:
    queries.payments = replace(queries.payments, kind="postgres")
    queries.diagnostics = Diagnostics(("session 318: idle in transaction",))
    async with payments(stage, queries) as desk:
        await desk.sees("C Sessions")
        await desk.press("C")
        await desk.sees("payments sessions", "session 318")
        assert SessionsQuery("payments") in queries.queries

        queries.failure = "node db is unreachable"
        await desk.press("C")
        await desk.sees("▲ node db is unreachable")
        assert "session 318" not in whole_screen(desk.app)


async def test_a_viewer_sees_the_log_but_not_the_processes(stage, queries, tmp_path) -> None:
    async with open_hub(stage.paths, epoch=1, on_command=stage.take, queries=queries) as hub:
        hub.publish(replace(shop(), services={"payments": shop().services["payments"]}))
        token = tmp_path / "viewer"
        token.touch(0o600)
        token.write_text(sign(read_token(stage.paths.stream_token), Grant(AccessScope.VIEWER)))
        stage.locator = EngineLocator(url=stage.locator.target().url, token_file=token)
        async with stage.console(SIZES[1]) as (app, pilot):
            desk = Desk(hub, app, pilot)
            await until(lambda: app.store.live.services)
            await desk.press(SERVICE)
            await desk.sees("timeout while waiting")
            await desk.press("P")
            await desk.sees("a viewer token may not")

    assert SnapshotQuery("payments") not in queries.queries


async def test_a_hidden_view_sends_no_queries(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        await desk.press(CHANGES)
        await desk.sees("+pool_size = 2")
        queries.queries.clear()
        await until(lambda: ChangesQuery() in queries.queries)

        assert not [it for it in queries.queries if isinstance(it, LogQuery | ServiceQuery)]


async def test_a_failed_refresh_keeps_the_answer_and_reports_the_failure(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        queries.failure = "the disk is gone"
        await desk.sees("not up to date: the disk is gone", "All 2 connections")


async def test_the_reason_why_no_action_is_offered_is_shown(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        await desk.sees("All 2 connections")
        await desk.press("A")
        await desk.wait_for_message("the policy permits no action")


async def test_a_change_in_the_details_opens_its_diff(stage, queries) -> None:
    async with payments(stage, queries) as desk:
        await desk.sees("All 2 connections")
        await desk.press("enter")
        await desk.press("down", "down", "enter")
        await desk.sees("+pool_size = 2")


@pytest.mark.parametrize("key", [SERVICE, CHANGES, HISTORY])
async def test_a_failed_query_is_reported(stage, queries, key: str) -> None:
    queries.failure = "the disk is gone"
    async with opened(stage, queries, key, size=SIZES[0]) as desk:
        await desk.sees("the disk is gone")


# --- Changes --------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", SIZES)
async def test_a_change_is_shown_with_its_verdict_and_diff(stage, queries, size) -> None:
    async with opened(stage, queries, CHANGES, size=size) as desk:
        await desk.sees("✖ unhealthy", "release 1.0.0", "from 0% to 38%", "+pool_size = 2")

        await desk.press("down")
        await desk.sees("no diff was recorded")
        await desk.press("u")
        await desk.wait_for_message("The previous release is gone.")
        assert stage.commands == []


async def test_an_undo_names_the_shown_change_although_the_list_moves(stage, queries) -> None:
    other = change("c", "cart", 0, "cart: another change", "pending")
    async with opened(stage, queries, CHANGES) as desk:
        await desk.sees("+pool_size = 2")
        await desk.press("u")
        desk.hub.publish(replace(shop(), changes={other.id: other, POOL.id: POOL}))
        await until(lambda: other.id in desk.app.store.live.changes)
        await desk.press("y")
        await until(lambda: bool(stage.commands))

    (command,) = stage.commands
    assert isinstance(command, RevertRequested)
    assert command.change.hex() == POOL.id


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        (replace(POOL, reverted_ms=NOW_MS), "already been undone"),
        (change("c", "payments", 0, "payments: another change", "pending"), "has changed again"),
    ],
)
async def test_an_outdated_undo_is_not_sent(stage, queries, row, reason: str) -> None:
    async with opened(stage, queries, CHANGES) as desk:
        await desk.sees("+pool_size = 2")
        await desk.press("u")
        desk.hub.publish(replace(shop(), changes={POOL.id: POOL, row.id: row}))
        await desk.sees(reason)
        await desk.press("y")
        await until(lambda: not isinstance(desk.app.screen, ChoiceDialog))

    assert stage.commands == []


# --- Drills, History and costs --------------------------------------------------------------------


async def test_any_experiment_is_started_and_its_times_appear(stage, queries, monkeypatch) -> None:
    started: list[str] = []

    async def take(command: SignedCommand) -> CommandReply:
        started.append(decode(decode(command.payload, Signed).payload, DrillCommand).experiment)
        return CommandReply(command.id, True)

    monkeypatch.setattr(stage, "take", take)
    idle = replace(shop(), drill=DrillRow(False, choices=CHOICES))
    async with opened(stage, queries, DRILLS, idle, SIZES[0]) as desk:
        await desk.sees("No drill has run yet")
        await desk.press("end", "enter", "y")
        await until(lambda: started == ["fault-12"])

        times = DrillTimes(NOW_MS - 9_000, impact=200, detection=2_400)
        desk.hub.publish(replace(idle, drill=DrillRow(True, choices=CHOICES, times=times)))
        await desk.sees("9 s ago", "● detection      2.4 s", "○ recovery     not yet")
        await desk.press("b")
        await desk.wait_for_message("a drill is already running")


async def test_a_fleet_without_drills_shows_how_to_get_them(stage, queries) -> None:
    async with opened(stage, queries, DRILLS, size=SIZES[0]) as desk:
        await desk.sees("Drills are not allowed", "lab soak FILE")


@pytest.mark.parametrize("size", SIZES)
async def test_the_history_has_figures_for_each_period_and_a_search(stage, queries, size) -> None:
    async with opened(stage, queries, HISTORY, size=size) as desk:
        await desk.sees("2 incidents, MTTR 2 min 50 s, availability 99.986%", "SEV1", "Cause of 2")

        await desk.press("slash", *"sev3", "enter")
        await desk.sees("1 of 2 incidents", "Cause of 1")
        await desk.press("escape", "slash", *"segfault", "enter")
        await desk.sees("1 of 2 incidents", "Cause of 2")
        await desk.press("z", "z")
        await desk.sees("last 7 days: 1 incident, MTTR 41 s")


async def test_the_costs_are_shown_only_if_an_llm_is_configured(stage, queries) -> None:
    async with opened(stage, queries, DEPLOY, size=SIZES[0]) as desk:
        await desk.sees("deployments are unavailable")
        assert "LLM" not in whole_screen(desk.app)

        costs = LlmCosts(("small",), 5, 50, day=0.0123, month=12.5, month_requests=40)
        desk.hub.publish(replace(shop(), swarm=replace(shop().swarm, llm=costs)))
        await desk.sees("$0.0123 of $5", "$12.50 of $50, 40 requests")


async def test_a_console_without_the_ledger_opens_an_incident_instead(stage, queries) -> None:
    def no_ledger() -> NoReturn:
        raise ValueError("the ledger is on another machine")

    async with open_hub(stage.paths, epoch=1, on_command=stage.take, queries=queries) as hub:
        hub.publish(shop())
        app = ConsoleApp(stage.locator, past=no_ledger)
        async with app.run_test(size=SIZES[1]) as pilot:
            desk = Desk(hub, app, pilot)
            await until(lambda: not app.store.is_empty)
            await desk.press(HISTORY)
            await desk.sees("no replays", "on another machine", "Cause of 2")

            await desk.press("enter")
            await until(lambda: app.screen.view.NAME == "incident")


async def test_a_replay_shows_every_view_and_offers_no_command() -> None:
    state = replace(shop(), drill=DrillRow(False, choices=CHOICES))
    recording = StreamRecording("ledger.sqlite", (RecordedState(0, state),))
    app = ConsoleApp(RecordingSource(recording, time.monotonic_ns))
    async with app.run_test(size=SIZES[0]) as pilot:
        await until(lambda: not app.store.is_empty)
        for key, text, action in (
            (SERVICE, "traffic", "request_action"),
            (CHANGES, "pool_size", "undo_change"),
            (DRILLS, "fault-1", "start"),
        ):
            await press(pilot, key)
            await until(lambda text=text: text in whole_screen(app))
            assert app.screen.view.check_action(action, ()) is False
