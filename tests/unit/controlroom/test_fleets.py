"""The ordering, rendering and discovery of several fleets."""

import asyncio
import os
from collections.abc import Callable
from datetime import UTC
from pathlib import Path

import pytest
from msgspec.structs import replace

from controlroom.cli import console as cli_console
from controlroom.console.draw.fleets import fleets_lines, fleets_top, other_fleets_line
from controlroom.console.plain_fleets import FleetChangeFormatter
from controlroom.shared.fleet_poller import FleetEndpoint, FleetPoller
from controlroom.shared.fleets import (
    EngineReachability,
    FleetRow,
    FleetUrgency,
    fleet_row,
    worst_first,
)
from controlroom.shared.known_fleets import KnownFleets
from engine.core.paths import DataPaths
from engine.core.types import AuthorId, Digest
from engine.stream.connection import LinkEvent, ReconnectPending, StateReceived
from engine.stream.link import StreamSubscription
from engine.stream.local_instances import register
from engine.stream.saved_engines import SavedEngine, SavedEngines
from engine.stream.state import Health, IncidentRow, ScreenState
from engine.stream.wire import StateSnapshot
from tests import incident_states
from tests.console.test_console import Stage, waiting_plan
from tests.unit.controlroom.test_keymap_and_command import _args

HERE = EngineReachability()
GONE = EngineReachability(incident_states.START_MS, "no update from the engine")


def incident(**changes: object) -> IncidentRow:
    """Return an incident that the swarm is handling and that has no user impact."""
    row = waiting_plan().incident
    assert row is not None
    calm = {"needs_approval": False, "hurts_users": False, "status": "diagnosed"}
    return replace(row, **(calm | changes))


def fleet(name: str, state: ScreenState, reached: EngineReachability = HERE) -> FleetRow:
    return fleet_row(name, name, state, reached)


def with_incidents(shown: IncidentRow, *beside: IncidentRow) -> ScreenState:
    return replace(incident_states.calm(), incident=shown, beside={row.key: row for row in beside})


def frozen() -> ScreenState:
    state = incident_states.calm()
    assert state.swarm is not None
    return replace(state, swarm=replace(state.swarm, frozen=True))


# --- ordering -------------------------------------------------------------------------------------


def test_the_worst_comes_first() -> None:
    rows = [
        fleet("calm", incident_states.calm()),
        fleet("new", ScreenState()),
        fleet("frozen", frozen()),
        fleet("open", with_incidents(incident())),
        fleet("gone", incident_states.calm(), GONE),
        fleet("asks", with_incidents(incident(needs_approval=True))),
        fleet("hurts", with_incidents(incident(hurts_users=True))),
    ]

    found = worst_first(rows)

    assert [row.name for row in found] == ["hurts", "asks", "gone", "open", "frozen", "new", "calm"]
    assert [row.urgency for row in found] == list(FleetUrgency)


def test_ties_go_to_the_fleet_that_needs_a_person_and_then_the_older() -> None:
    young, old = (incident(hurts_users=True, opened_ms=at_ms) for at_ms in (9_000, 1_000))
    asks = incident(hurts_users=True, opened_ms=20_000, needs_approval=True)
    rows = [
        fleet(name, with_incidents(row))
        for name, row in zip("abc", (young, old, asks), strict=True)
    ]

    assert [row.name for row in worst_first(rows)] == ["c", "b", "a"]


def test_a_fleet_is_as_bad_as_its_worst_incident_whichever_its_engine_shows() -> None:
    hurts = incident(key="shop/stock#9", title="stock hangs", hurts_users=True)

    row = fleet("shop", with_incidents(incident(), hurts))

    assert (row.urgency, row.what, row.more) == (FleetUrgency.HURTS, "stock hangs", 1)


def test_user_impact_counts_before_any_incident_is_claimed() -> None:
    row = fleet("shop", incident_states.failing(incident_states.calm()))

    assert row.urgency is FleetUrgency.HURTS
    assert "no incident yet" in row.what
    assert row.unhealthy == 3


@pytest.mark.parametrize(
    ("status", "label"), [("handed over", "escalated"), ("only observed", "observe only")]
)
def test_an_escalated_incident_waits_for_a_person(status: str, label: str) -> None:
    row = fleet("shop", with_incidents(incident(status=status)))

    assert (row.urgency, row.action_needed) == (FleetUrgency.ASKS, label)


def test_an_incident_that_is_over_leaves_the_fleet_calm() -> None:
    assert fleet("shop", incident_states.all_states()[-1]).urgency is FleetUrgency.CALM


def test_a_fleet_without_telemetry_or_remediation_is_not_calm() -> None:
    state = incident_states.calm()
    assert state.swarm is not None
    blind = {name: replace(row, health=Health.UNKNOWN) for name, row in state.services.items()}
    lame = replace(state, swarm=replace(state.swarm, ready=False), notices=("quorum lost: 3 of 5",))

    assert fleet("blind", replace(state, services=blind)).urgency is FleetUrgency.WARNED
    assert fleet("lame", lame).what == "quorum lost: 3 of 5"
    # An informational notice does not raise the urgency.
    assert (
        fleet("calm", replace(state, notices=("one service is told of by nobody",))).urgency
        is FleetUrgency.CALM
    )


def test_a_disconnected_engine_keeps_its_last_known_state_visible() -> None:
    row = fleet("shop", with_incidents(incident(title="stock hangs")), GONE)

    assert row.urgency is FleetUrgency.UNREACHED
    assert row.what == "no update from the engine; last known: stock hangs"
    assert row.since_ms == GONE.since_ms
    assert (row.services, row.agents) == (0, 0)


# --- drawing --------------------------------------------------------------------------------------


def drawn(row: FleetRow, width: int = 140, now_ms: int = incident_states.START_MS) -> str:
    _, (line,) = fleets_lines([row], width, now_ms, UTC)
    assert len(line.text) == width
    return line.text


def test_a_line_shows_the_problem_its_start_and_the_requested_action() -> None:
    text = drawn(fleet("shop", with_incidents(incident(hurts_users=True, needs_approval=True))))

    for part in ("✖ user impact", "shop", "14:13:22", "approve", "payments crash", "0/8", "5/5"):
        assert part in text


def test_what_lasts_since_yesterday_has_its_date() -> None:
    gone = fleet("shop", incident_states.calm(), GONE)

    assert "14:13:20" in drawn(gone)
    assert "09-21 14:13" in drawn(gone, now_ms=incident_states.START_MS + 86_400_000)


def test_a_narrow_terminal_keeps_the_status_and_the_name() -> None:
    text = drawn(fleet("shop", with_incidents(incident())), width=60)

    assert "▲ incident" in text
    assert "shop" in text
    assert "payments" in text


def test_external_names_cannot_send_terminal_escape_codes() -> None:
    state = with_incidents(incident(title="\x1b[2Jgone"))

    assert "\x1b" not in drawn(fleet("shop\x1b[2J", state))
    row = fleet("shop\x1b[2J", with_incidents(incident(title="\x1b[2J", hurts_users=True)))
    assert "\x1b" not in other_fleets_line("a\x1b", [row], 140).text
    assert "\x1b" not in "".join(FleetChangeFormatter(UTC).lines([row], 0))


def test_the_header_counts_the_fleets_by_status() -> None:
    rows = [
        fleet("a", incident_states.calm()),
        fleet("b", incident_states.calm()),
        fleet("c", incident_states.calm(), GONE),
    ]

    text = fleets_top(rows, 7, 100).text

    assert text.split("   ")[:4] == [
        " 3 FLEETS",
        "○ 1 unreachable",
        "● 2 healthy",
        "▲ 7 more not shown",
    ]


@pytest.mark.parametrize("width", [60, 80, 140])
def test_an_open_fleet_shows_what_is_wrong_elsewhere_in_one_line(width: int) -> None:
    worse = fleet("books", with_incidents(incident(hurts_users=True)))

    line = other_fleets_line("shop", [worse, fleet("calm", incident_states.calm())], width).text

    assert "shop" in line
    assert "✖ 1 user impact" in line
    assert "calm" not in line
    assert line.rstrip().endswith("escape: all fleets")
    assert len(line) <= width


def test_a_pipe_gets_each_change_once() -> None:
    formatter = FleetChangeFormatter(UTC)
    calm, open_one = (
        fleet("shop", incident_states.calm()),
        fleet("shop", with_incidents(incident())),
    )

    lines = [
        list(formatter.lines([row], incident_states.START_MS))
        for row in (calm, calm, open_one, open_one)
    ]

    assert lines == [["14:13:20  shop  ● healthy"], [], [lines[2][0]], []]
    assert "▲ incident  payments crash" in lines[2][0]


# --- monitoring -----------------------------------------------------------------------------------


class Scripted:
    """A fake engine that the test controls."""

    def __init__(self) -> None:
        self.on_event: Callable[[LinkEvent], None] | None = None
        self.hz = 0
        self.breaks = False

    def link(
        self, on_event: Callable[[LinkEvent], None], subscription: StreamSubscription
    ) -> Scripted:
        self.on_event, self.hz = on_event, subscription.hz
        return self

    async def run(self) -> None:
        if self.breaks:
            raise KeyError("a bug")
        await asyncio.Event().wait()


async def test_one_broken_link_hides_no_other_fleet() -> None:
    healthy, unhealthy = Scripted(), Scripted()
    unhealthy.breaks = True
    now_ms = [1_000]
    watch = FleetPoller(
        lambda: [FleetEndpoint("w", "well", healthy), FleetEndpoint("i", "ill", unhealthy)],
        lambda: now_ms[0],
    )
    running = asyncio.create_task(watch.run())
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert healthy.on_event is not None
    healthy.on_event(StateReceived(StateSnapshot(1, 1, incident_states.calm()), 0))

    first, second = watch.rows()

    assert (first.name, first.urgency, second.urgency) == (
        "ill",
        FleetUrgency.UNREACHED,
        FleetUrgency.CALM,
    )
    assert "a bug" in first.what
    assert healthy.hz == 1
    now_ms[0] = 5_000
    healthy.on_event(ReconnectPending("nobody listens", 0, 1))
    assert {row.name: row.since_ms for row in watch.rows()} == {"ill": 1_000, "well": 1_000}
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


async def test_only_what_has_ended_can_be_left_out() -> None:
    known = [FleetEndpoint("a", "a", Scripted())]
    watch = FleetPoller(lambda: known, lambda: 0)
    watch.poll()

    assert not watch.forget("a")
    known.clear()
    watch.poll()
    assert [row.name for row in watch.rows()] == ["a"]
    assert watch.forget("a")
    assert watch.rows() == []


# --- discovery ------------------------------------------------------------------------------------


def remember(engines: SavedEngines, name: str, cluster: bytes) -> None:
    known = SavedEngine("ws://127.0.0.1:1", AuthorId("ana"), Digest(cluster))
    engines.begin(name, known)
    engines.remember(name, known)


def test_local_instances_and_saved_engines_are_listed_without_duplicates(tmp_path: Path) -> None:
    registry, engines = tmp_path / "runs", SavedEngines(tmp_path / "engines")
    stage = Stage(tmp_path / "shop")
    register(stage.paths, os.getpid(), registry)
    find = KnownFleets(registry, engines)
    assert [it.name for it in find()] == ["run"]

    remember(engines, "same", stage.locator.operator().cluster)
    remember(engines, "prod", b"p" * 32)

    assert [it.name for it in find()] == ["run", "prod"]
    engines.forget("prod")
    assert [it.name for it in find()] == ["run"]


@pytest.mark.parametrize("words", [("--data-dir", "r"), ("--connect", "prod"), ("--ask-to-stop",)])
def test_all_cannot_be_combined_with_a_single_fleet(
    capsys: pytest.CaptureFixture[str], words: tuple[str, ...]
) -> None:
    assert cli_console.run(_args("--all", *words)) == 2
    assert "do not combine it with" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("runs", "words", "shows_all"),
    [
        (2, (), True),
        (1, (), False),
        (1, ("--all",), True),
        (2, ("--data-dir", "r"), False),
        (2, ("--ask-to-stop",), False),
    ],
)
def test_several_are_offered_where_none_is_named(
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    runs: int,
    words: tuple[str, ...],
    shows_all: bool,
) -> None:
    for number in range(runs):
        register(DataPaths(tmp_path / f"{number}").make(), os.getpid(), tmp_path / "runs")
    known = KnownFleets(tmp_path / "runs", SavedEngines(tmp_path / "engines"))
    monkeypatch.setattr("controlroom.shared.known_fleets.KnownFleets", lambda: known)
    shown: list[str] = []
    monkeypatch.setattr(cli_console, "_show_all", lambda *_: shown.append("all") or 0)
    monkeypatch.setattr(cli_console, "_show", lambda *_: shown.append("one") or 0)

    assert cli_console.run(_args(*words)) == 0
    assert shown == ["all" if shows_all else "one"]
