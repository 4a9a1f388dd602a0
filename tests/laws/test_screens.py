"""UI properties: panels share the height, text always fits, and commands apply to what was shown."""

from collections.abc import Callable
from datetime import UTC

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule
from msgspec.structs import replace
from rich.cells import cell_len

from controlroom.console.draw import overview
from controlroom.console.draw.agents import agent_lines, consensus_lines
from controlroom.console.draw.brief import brief_lines
from controlroom.console.draw.heights import share_height
from controlroom.console.draw.ledger import ledger_lines
from controlroom.console.draw.status import banner_lines, top_line
from controlroom.console.draw.text import StyledLine, clean, fit_to_width, wrap_exact
from controlroom.console.draw.timeline import short_timeline_lines, timeline_lines
from controlroom.shared import command_rules
from controlroom.shared.incidents import DisplayedIncident, incidents_of
from controlroom.shared.store import HISTORY_LENGTH, LinkStatus, ScreenStore
from engine.stream.commands import DisplayedPlan
from engine.stream.connection import Connected, ReconnectPending, ReplyReceived, StateReceived
from engine.stream.state import Health, ScreenState, TimelineEntry
from engine.stream.wire import CommandReply, StateSnapshot
from tests.console.briefed_states import COMMAND, waiting
from tests.incident_states import START_MS, all_states, calm

frames = st.sampled_from([*all_states(), waiting()])
rows = st.integers(0, 40)

# --- panel layout ---------------------------------------------------------------------------------


@given(st.integers(0, 60), st.lists(rows, max_size=6))
def test_panels_share_the_height_without_waste(height: int, wanted: list[int]) -> None:
    given = share_height(height, wanted)

    assert sum(given) <= height
    assert all(got == 0 or min(2, it) <= got <= it for got, it in zip(given, wanted, strict=True))
    assert sum(given) == height or all(
        got in (0, it) for got, it in zip(given, wanted, strict=True)
    )
    assert sum(wanted) > height or given == wanted


@given(st.text(st.characters(exclude_characters="\n")), st.integers(2, 80))
def test_exact_wrapping_loses_no_character(text: str, width: int) -> None:
    assert "".join(wrap_exact(text, width)) == clean(text)


@given(st.integers(58, 200), st.integers(0, 50))
def test_a_brief_fills_no_more_than_its_height_unless_the_fix_needs_it(
    width: int, height: int
) -> None:
    state = waiting()
    assert state.incident is not None
    shown = DisplayedIncident.of(state.incident, state)

    lines = brief_lines(shown, state, width, height)

    assert len(lines) <= max(height, len(brief_lines(shown, state, width, 0)))
    assert COMMAND.replace(" ", "") in "".join(it.text for it in lines).replace(" ", "")


# --- panel contents -------------------------------------------------------------------------------


def _all_lines(state: ScreenState, width: int) -> list[StyledLine]:
    store = ScreenStore()
    store.take(Connected("ws://127.0.0.1:1"))
    store.take(StateReceived(StateSnapshot(1, 1, state), 0))
    fleet_head, fleet = overview.service_lines(state, width)
    shown = [DisplayedIncident.of(it, state) for it in incidents_of(state).values()]
    agent_header, agent_rows = agent_lines(state, width)
    ledger_head, ledger = ledger_lines(state.ledger, width, UTC)
    return [
        top_line(store, 0, width, UTC),
        *banner_lines(store, 9_000_000_000, width, UTC),
        *(line for it in shown for line in brief_lines(it, state, width, 30, UTC)),
        *short_timeline_lines(state.timeline, width, UTC),
        *consensus_lines(state, width, UTC),
        *timeline_lines(state.timeline, width, UTC),
        *overview.incident_lines(state, width),
        *overview.host_lines(state, width),
        *overview.warning_lines(state, width),
        *overview.gap_lines(state, width),
        *overview.change_lines(state, width, UTC),
        fleet_head,
        *fleet,
        agent_header,
        *agent_rows,
        ledger_head,
        *ledger,
    ]


@settings(max_examples=40)
@given(frames, st.integers(36, 200), st.text(max_size=60))
def test_no_line_is_wider_than_its_panel_or_contains_control_characters(
    state: ScreenState, width: int, evil: str
) -> None:
    entry = TimelineEntry(START_MS, 1, "noted", "anna", evil + "\x1b[2J")
    services = dict(state.services)
    services["cart"] = replace(services["cart"], note=evil + "\x9b", health=Health.BROKEN)
    hostile_state = replace(
        state, timeline=(*state.timeline, entry), services=services, notices=(evil,)
    )
    if hostile_state.incident is not None:
        hostile_state = replace(
            hostile_state, incident=replace(hostile_state.incident, title=evil, plan=evil + "\r")
        )

    for line in _all_lines(hostile_state, width):
        assert cell_len(line.text) <= width, line.text
        assert line.text.isprintable(), line.text


@given(st.text(), st.integers(0, 80), st.booleans())
def test_fitted_text_has_exactly_its_width(text: str, width: int, right: bool) -> None:
    assert cell_len(fit_to_width(clean(text), width, right=right)) == width


# --- commands -------------------------------------------------------------------------------------

CHANGES: list[Callable[[ScreenState], ScreenState]] = [
    lambda state: replace(state, incident=None),
    lambda state: replace(state, incident=_with(state, version=99, status="acted")),
    lambda state: replace(state, incident=_with(state, key="shop/checkout#2")),
    lambda state: replace(state, incident=_with(state, plan_digest="cd" * 32)),
]


def _with(state: ScreenState, **changes: object) -> object:
    assert state.incident is not None
    return replace(state.incident, **changes)


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("state_index", range(5, 15))
def test_a_command_is_void_once_anything_that_it_names_has_changed(
    state_index: int, change: Callable[[ScreenState], ScreenState]
) -> None:
    state = all_states()[state_index]
    assert state.incident is not None
    shown = DisplayedPlan.of(state.incident)

    assert command_rules.stale_reason(shown, state) == ""
    assert command_rules.stale_reason(shown, change(state)) != ""


def test_an_approval_stays_valid_when_more_votes_arrive() -> None:
    state = replace(all_states()[8], incident=_with(all_states()[8], status="proposed"))
    assert state.incident is not None
    shown = DisplayedPlan.of(state.incident)
    voted = replace(state, incident=_with(state, version=99, status="awaiting approval"))

    assert command_rules.stale_reason(shown, voted) == ""
    assert command_rules.at_current_version(shown, voted) == replace(shown, version=99)
    taken = replace(state, incident=_with(state, version=99, status="taken over"))
    assert "the incident changed" in command_rules.stale_reason(shown, taken)
    assert command_rules.at_current_version(shown, taken) == shown


@given(frames, st.randoms())
def test_unrelated_changes_do_not_void_a_command(state: ScreenState, random: object) -> None:
    if state.incident is None:
        return
    shuffled = list(state.agents.items())
    random.shuffle(shuffled)  # type: ignore[attr-defined]
    moved = replace(state, at_ms=state.at_ms + 5000, agents=dict(shuffled), timeline=())

    assert command_rules.stale_reason(DisplayedPlan.of(state.incident), moved) == ""


# --- the store -----------------------------------------------------------------------------------


class StoreMachine(RuleBasedStateMachine):
    """A state machine that applies any events to a store and checks that it stays consistent."""

    def __init__(self) -> None:
        super().__init__()
        self.store = ScreenStore()
        self.now_ns = 0
        self.arrived: list[ScreenState] = []

    @rule(seconds=st.integers(0, 5))
    def time_passes(self, seconds: int) -> None:
        self.now_ns += seconds * 1_000_000_000

    @rule(many=st.sampled_from([1, 1, 3, HISTORY_LENGTH + 5]), gap=st.integers(0, 2))
    def states_arrive(self, many: int, gap: int) -> None:
        for _ in range(many):
            state = ScreenState(at_ms=len(self.arrived))
            self.arrived.append(state)
            snapshot = StateSnapshot(1, len(self.arrived), state, gap > 0, gap)
            self.store.take(StateReceived(snapshot, self.now_ns))

    @rule()
    def connects(self) -> None:
        self.store.take(Connected("x"))
        assert self.store.status(self.now_ns) is not LinkStatus.WAITING

    @rule()
    def breaks(self) -> None:
        self.store.take(ReconnectPending("broken", self.now_ns + 5, 1))
        assert self.store.status(self.now_ns) is LinkStatus.WAITING
        assert self.store.reason == "broken"

    @rule(by=st.integers(-700, 700))
    def steps(self, by: int) -> None:
        before = self.store.shown.at_ms
        self.store.step(by)
        after = self.store.shown.at_ms
        assert (after - before) * by >= 0, "a step goes where it says"

    @rule()
    def pauses(self) -> None:
        before = self.store.shown
        self.store.pause()
        assert self.store.shown is before

    @precondition(lambda self: self.store.paused)
    @rule()
    def resumes(self) -> None:
        self.store.resume()
        assert self.store.shown is self.store.live

    @rule()
    def replies_come(self) -> None:
        self.store.take(ReplyReceived(CommandReply("c", accepted=True)))
        assert self.store.replies()
        assert not self.store.replies()

    @invariant()
    def what_is_live_is_the_newest(self) -> None:
        assert self.store.live == (self.arrived[-1] if self.arrived else ScreenState())

    @invariant()
    def lag_is_reported_exactly(self) -> None:
        assert self.store.shown.at_ms == self.store.live.at_ms - self.store.behind
        assert self.store.behind >= 0
        assert self.store.behind_ns >= 0


TestStore = StoreMachine.TestCase
TestStore.settings = settings(max_examples=60, stateful_step_count=30, deadline=None)


def test_a_store_that_receives_nothing_for_three_seconds_is_stale() -> None:
    store = ScreenStore()
    store.take(Connected("x"))
    assert store.status(0) is LinkStatus.CONNECTING
    store.take(StateReceived(StateSnapshot(1, 1, calm()), 0))

    assert store.status(3_000_000_000) is LinkStatus.LIVE
    assert store.status(3_000_000_001) is LinkStatus.STALE
