"""The console with a real app, hub and signatures, at three terminal sizes."""

import asyncio
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from datetime import UTC
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from msgspec.structs import replace
from textual import events

from controlroom.console.app import ConsoleApp, ExitChoice
from controlroom.console.modals import ChoiceDialog, Details, NoteInput
from controlroom.console.panel import Panel
from controlroom.shared.recording_player import RecordingSource
from engine.consensus.cluster import genesis as genesis_module
from engine.consensus.cluster.genesis import AgentMember, Genesis
from engine.core.codec import NO_DIGEST, decode
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AgentId,
    AgentRole,
    AuthorId,
    AutomationFrozen,
    AutomationUnfrozen,
    IncidentAcknowledged,
    IncidentTakenOver,
    NoteAdded,
    Operation,
    PlanApproved,
    PlanRejected,
    Signed,
    Submission,
)
from engine.stream.hub import Hub, open_hub
from engine.stream.local_instances import EngineLocator
from engine.stream.recording import RecordedState, StreamRecording
from engine.stream.state import ScreenState
from engine.stream.wire import CommandReply, SignedCommand
from tests import incident_states
from tests.until import until

if TYPE_CHECKING:
    from textual.pilot import Pilot


def waiting_plan() -> ScreenState:
    """Return a state with a plan that needs an operator's approval."""
    state = incident_states.calm()
    for step in (
        incident_states.failing,
        incident_states.opened,
        incident_states.corroborated,
        incident_states.diagnosed,
    ):
        state = step(state)
    return incident_states.proposed(state, ask=True)


class Stage:
    """A data directory, a hub that acts as the engine, and a console connected to it."""

    def __init__(self, directory: Path) -> None:
        self.paths = DataPaths(directory / "run").make()
        self.key = Ed25519Signer.load_or_create(self.paths.operator_key)
        members = tuple(
            AgentMember(AgentId(AuthorId(name)), AgentRole(role), bytes([index]) * 32)
            for index, (name, role) in enumerate(incident_states.AGENTS.items())
        )
        operators = {AuthorId("anna"): self.key.public_key}
        digests = (NO_DIGEST, NO_DIGEST, NO_DIGEST)
        genesis = Genesis("shop", b"n" * 32, 1, 5, 1, members, operators, b"a" * 32, b"", *digests)
        genesis_module.write(genesis, self.paths.genesis)
        self.locator = EngineLocator(root=self.paths.root)
        self.commands: list[Operation] = []
        self.refuse_with = ""

    async def take(self, command: SignedCommand) -> CommandReply:
        """Validate a command as the state machine would."""
        signed = decode(command.payload, Signed)
        assert Ed25519Verifier().verify(
            self.key.public_key, Domain.SUBMISSION, signed.payload, signed.signature
        )
        self.commands += decode(signed.payload, Submission).operations
        return CommandReply(command.id, not self.refuse_with, self.refuse_with)

    @asynccontextmanager
    async def engine(self, state: ScreenState) -> AsyncGenerator[Hub]:
        """Run the fake engine with ``state``."""
        async with open_hub(self.paths, epoch=1, on_command=self.take) as hub:
            hub.publish(state)
            yield hub

    @asynccontextmanager
    async def console(
        self, size: tuple[int, int] = (140, 45), *, started_by_up: bool = False
    ) -> AsyncGenerator[tuple[ConsoleApp, Pilot[ExitChoice]]]:
        """Run only the console."""
        app = ConsoleApp(self.locator, zone=UTC, started_by_up=started_by_up)
        async with app.run_test(size=size) as pilot:
            await pilot.pause()
            yield app, pilot

    @asynccontextmanager
    async def both(
        self, state: ScreenState, size: tuple[int, int] = (140, 45)
    ) -> AsyncGenerator[tuple[Hub, ConsoleApp, Pilot[ExitChoice]]]:
        """Run the engine and the console, and wait until the console shows ``state``."""
        async with self.engine(state) as hub, self.console(size) as (app, pilot):
            await until(lambda: app.store.live == state)
            await until(lambda: app.main is not None and app.main.incident == state.incident)
            yield hub, app, pilot


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(tmp_path)


def text_of(app: ConsoleApp, panel: str) -> str:
    """Return a panel's current text."""
    found = app.screen_stack[1].query_one(f"#{panel}", Panel)
    if not found.display:
        return ""
    return "\n".join(found.render_line(y).text.rstrip() for y in range(found.size.height))


def whole_screen(app: ConsoleApp) -> str:
    """Return the whole screen as a terminal would show it."""
    return "\n".join(strip.text.rstrip() for strip in app.screen._compositor.render_strips())


async def press(pilot: Pilot[ExitChoice], *keys: str) -> None:
    await pilot.press(*keys)
    await pilot.pause()


# --- a replay ------------------------------------------------------------------------------------


async def test_a_replay_is_labelled_and_accepts_no_commands() -> None:
    frames = tuple(RecordedState(0, state) for state in incident_states.all_states())
    source = RecordingSource(StreamRecording("ledger.sqlite", frames), time.monotonic_ns)
    app = ConsoleApp(source, zone=UTC)
    async with app.run_test(size=(140, 45)) as pilot:
        await until(lambda: app.store.live is frames[-1].state)
        await until(lambda: "▷ replay" in text_of(app, "top"))
        await press(pilot, "2")
        await until(lambda: "Resolved" in whole_screen(app))

        await press(pilot, "space")
        await press(pilot, "y")
        await until(lambda: any("this is a replay" in note.message for note in app._notifications))


# --- display --------------------------------------------------------------------------------------


@pytest.mark.parametrize("size", [(140, 45), (80, 24), (60, 16), (200, 60)])
async def test_an_incident_from_an_engine_without_briefs_is_shown_at_every_size(
    stage: Stage, size: tuple[int, int]
) -> None:
    async with stage.both(waiting_plan(), size) as (_, app, _):
        await until(lambda: "restart payments" in text_of(app, "brief"))

        await until(lambda: "payments crash" in text_of(app, "brief"))
        await until(lambda: "Press a to approve" in text_of(app, "prompt"))
        await until(lambda: "✖ #1" in text_of(app, "top"))
        await until(lambda: "● live" in text_of(app, "top"))


async def test_the_agents_view_has_the_votes_the_certificate_and_the_ledger(stage: Stage) -> None:
    state = incident_states.all_states()[-1]
    quarantined_agent = replace(state.agents["prediction-1"], quarantined=True)
    async with stage.both(
        replace(state, agents={**state.agents, quarantined_agent.id: quarantined_agent})
    ) as (
        _,
        app,
        pilot,
    ):
        await press(pilot, "5")
        await until(lambda: "recovered" in text_of(app, "votes"))

        await until(lambda: "♛ resolution-1" in text_of(app, "agents"))
        await until(lambda: "✓ accept" in text_of(app, "agents"))
        await until(lambda: "● 5be1d04a" in text_of(app, "consensus"))
        await until(lambda: "quarantine   ✖ prediction-1" in text_of(app, "consensus"))
        await until(lambda: "acted by actuator" in text_of(app, "ledger"))


async def test_a_terminal_below_the_minimum_size_shows_a_notice(stage: Stage) -> None:
    async with stage.both(incident_states.calm(), (50, 12)) as (_, app, _):
        await until(lambda: "60×16" in whole_screen(app))


async def test_it_starts_without_an_engine_and_waits_visibly(stage: Stage) -> None:
    async with stage.console() as (app, _):
        await until(lambda: "Waiting for the engine to start" in text_of(app, "banners"))
        await until(lambda: "connecting" in text_of(app, "top"))

        async with stage.engine(incident_states.calm()):
            await until(lambda: "NO INCIDENT" in text_of(app, "top"))
            assert text_of(app, "banners") == ""
        await until(lambda: "data as of" in text_of(app, "banners"))
        await until(lambda: "gateway" in text_of(app, "services"))


async def test_a_freeze_is_shown_in_a_banner(stage: Stage) -> None:
    state = incident_states.calm()
    assert state.swarm is not None
    frozen = replace(state, swarm=replace(state.swarm, frozen=True), notices=("quorum lost",))
    async with stage.both(frozen) as (_, app, _):
        await until(lambda: "FROZEN" in text_of(app, "banners"))
        await until(lambda: "quorum lost" in text_of(app, "banners"))


async def test_status_is_never_shown_by_colour_alone(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    async with stage.both(incident_states.failing(incident_states.calm())) as (_, app, _):
        await until(lambda: "✖ broken" in text_of(app, "services"))
        await until(lambda: "▲ warn" in text_of(app, "services"))
        await until(lambda: "▲ SLO RED" in text_of(app, "top"))


# --- keys -----------------------------------------------------------------------------------------


async def test_each_open_incident_has_its_own_plan_to_approve(stage: Stage) -> None:
    state = waiting_plan()
    assert state.incident is not None
    other = replace(state.incident, key="shop/stock#9", title="stock hang", plan_digest="ab" * 32)
    other = incident_states.with_brief(other)
    async with stage.both(replace(state, beside={other.key: other})) as (_, app, pilot):
        await until(lambda: "+1 open" in text_of(app, "top"))
        await press(pilot, "m")
        await until(lambda: "stock hang" in text_of(app, "brief"))
        await press(pilot, "a")
        await press(pilot, "y")
        await until(lambda: stage.commands)

        (approved,) = stage.commands
        assert isinstance(approved, PlanApproved)
        assert (approved.incident, approved.plan.hex()) == (other.key, other.plan_digest)
        await press(pilot, "m")
        await until(lambda: "stock hang" not in text_of(app, "brief"))


async def test_a_plan_awaiting_approval_is_shown_even_if_another_incident_is_newer(
    stage: Stage,
) -> None:
    state = waiting_plan()
    assert state.incident is not None
    waits = replace(state.incident, key="shop/stock#9", title="stock hang", plan_digest="ab" * 32)
    waits = incident_states.with_brief(waits)
    newer = replace(state.incident, plan_digest="", plan="", needs_approval=False)
    async with stage.both(replace(state, incident=newer, beside={waits.key: waits})) as it:
        _, app, pilot = it
        await until(lambda: "+1 open" in text_of(app, "top"))
        await press(pilot, "a", "y")
        await until(lambda: stage.commands)

        (approved,) = stage.commands
        assert isinstance(approved, PlanApproved)
        assert (approved.incident, approved.plan.hex()) == (waits.key, waits.plan_digest)
        await until(lambda: "stock hang" in text_of(app, "brief"))


async def test_an_approval_names_exactly_what_was_shown(stage: Stage) -> None:
    state = waiting_plan()
    assert state.incident is not None
    async with stage.both(state) as (_, app, pilot):
        await press(pilot, "a")
        assert isinstance(app.screen, ChoiceDialog)
        await press(pilot, "y")
        await until(lambda: stage.commands)

        (approved,) = stage.commands
        assert isinstance(approved, PlanApproved)
        assert approved.incident == state.incident.key
        assert approved.version == state.incident.version
        assert approved.plan.hex() == state.incident.plan_digest


@pytest.mark.parametrize("key", ["enter", "escape", "n", "x"])
async def test_a_confirmation_defaults_to_no(stage: Stage, key: str) -> None:
    async with stage.both(waiting_plan()) as (_, app, pilot):
        await press(pilot, "a", key)
        if isinstance(app.screen, ChoiceDialog):
            await press(pilot, "escape")

        assert not isinstance(app.screen, ChoiceDialog)
        assert stage.commands == []


async def test_a_confirm_is_void_once_the_incident_moved_on(stage: Stage) -> None:
    state = waiting_plan()
    assert state.incident is not None
    async with stage.both(state) as (hub, app, pilot):
        await press(pilot, "a")
        question = app.screen
        assert isinstance(question, ChoiceDialog)
        taken = replace(state.incident, version=9, status="taken over")
        hub.publish(replace(state, incident=taken))
        await until(lambda: question.void_reason)
        assert "from version 4 to 9" in question.void_reason
        await press(pilot, "y")

        assert app.screen is not question
        await asyncio.sleep(0)
        assert stage.commands == []


async def test_an_approval_of_a_paused_and_outdated_plan_is_void(stage: Stage) -> None:
    state = waiting_plan()
    assert state.incident is not None
    async with stage.both(state) as (hub, app, pilot):
        await press(pilot, "p")
        moved = replace(state, incident=replace(state.incident, plan_digest="cd" * 32, version=5))
        hub.publish(moved)
        await until(lambda: app.store.live == moved)
        await press(pilot, "a")
        question = app.screen
        assert isinstance(question, ChoiceDialog)
        await until(lambda: question.void_reason)
        await press(pilot, "y")

        assert stage.commands == []


async def test_one_key_acknowledges_an_incident(stage: Stage) -> None:
    async with stage.both(waiting_plan()) as (_, _app, pilot):
        await press(pilot, "w")
        await until(lambda: stage.commands)

        (operation,) = stage.commands
        assert isinstance(operation, IncidentAcknowledged)
        assert operation.person == ""


async def test_refuse_take_over_and_note_are_signed_and_sent(stage: Stage) -> None:
    async with stage.both(waiting_plan()) as (_, app, pilot):
        await press(pilot, "r", "y")
        await until(lambda: len(stage.commands) == 1)
        await press(pilot, "t", "y")
        await until(lambda: len(stage.commands) == 2)
        await press(pilot, "n")
        assert isinstance(app.screen, NoteInput)
        await press(pilot, "h", "i", "enter")
        await until(lambda: len(stage.commands) == 3)

        refused, taken, noted = stage.commands
        assert isinstance(refused, PlanRejected)
        assert isinstance(taken, IncidentTakenOver)
        assert isinstance(noted, NoteAdded)
        assert noted.text == "hi"


async def test_space_freezes_and_unfreezes_after_one_confirmation(stage: Stage) -> None:
    state = incident_states.calm()
    assert state.swarm is not None
    async with stage.both(state) as (hub, app, pilot):
        await press(pilot, "space", "enter")
        assert stage.commands == []
        await press(pilot, "space", "y")
        await until(lambda: stage.commands)
        assert isinstance(stage.commands[0], AutomationFrozen)

        hub.publish(replace(state, swarm=replace(state.swarm, frozen=True)))
        await until(lambda: "FROZEN" in text_of(app, "banners"))
        await press(pilot, "space", "y")
        await until(lambda: len(stage.commands) == 2)
        assert isinstance(stage.commands[1], AutomationUnfrozen)


async def test_a_rejected_command_is_reported(stage: Stage) -> None:
    stage.refuse_with = "the bus is down"
    async with stage.both(incident_states.calm()) as (_, app, pilot):
        await press(pilot, "space", "y")
        await until(lambda: any("the bus is down" in n.message for n in app._notifications))


async def test_a_missing_signing_key_is_reported_and_nothing_is_sent(stage: Stage) -> None:
    stage.paths.operator_key.unlink()
    async with stage.both(incident_states.calm()) as (_, app, pilot):
        await press(pilot, "space", "y")
        await until(lambda: any("cannot read the key" in n.message for n in app._notifications))
        assert stage.commands == []


async def test_keys_that_do_not_currently_apply_do_nothing(stage: Stage) -> None:
    async with stage.both(incident_states.calm()) as (_, app, pilot):
        for key in ("a", "r", "t", "u", "n"):
            await press(pilot, key)
            assert not isinstance(app.screen, ChoiceDialog | NoteInput)


async def test_pause_holds_the_screen_while_the_engine_goes_on(stage: Stage) -> None:
    frames = incident_states.all_states()
    async with stage.both(frames[0]) as (hub, app, pilot):
        await press(pilot, "p")
        for frame in frames[1:4]:
            hub.publish(frame)
            await until(lambda frame=frame: app.store.live == frame)  # type: ignore[misc]
        await until(lambda: "3 behind" in text_of(app, "banners"))
        await until(lambda: "PAUSED" in text_of(app, "banners"))
        await until(lambda: "NO INCIDENT" in text_of(app, "top"))

        await press(pilot, "right_square_bracket")
        await until(lambda: "SLO RED" in text_of(app, "top"))
        await press(pilot, "p")
        await until(lambda: "✖ #1" in text_of(app, "top"))
        assert "PAUSED" not in text_of(app, "banners")


async def test_y_copies_the_chosen_entry_whole(stage: Stage) -> None:
    async with stage.both(incident_states.all_states()[4]) as (_, app, pilot):
        await press(pilot, "5")
        await until(lambda: "diagnosed" in text_of(app, "votes"))
        await press(pilot, "up", "y")

        assert app.clipboard.startswith("14:13:23 #115 diagnosed by diagnosis-1: payments crash")
        assert app.clipboard.endswith("ruled out: gateway crash")


async def test_enter_shows_an_entry_with_its_evidence(stage: Stage) -> None:
    async with stage.both(incident_states.all_states()[4]) as (_, app, pilot):
        await press(pilot, "5")
        await until(lambda: "diagnosed" in text_of(app, "votes"))
        await press(pilot, "up", "enter")
        assert isinstance(app.screen, Details)
        await press(pilot, "escape")
        assert not isinstance(app.screen, Details)


async def test_the_keys_are_listed_from_the_bindings(stage: Stage) -> None:
    async with stage.both(incident_states.calm()) as (_, app, pilot):
        await press(pilot, "question_mark")
        await until(lambda: isinstance(app.screen, Details) and "Take over" in whole_screen(app))


async def test_q_leaves_and_asks_first_when_it_was_started_by_up(stage: Stage) -> None:
    async with stage.console() as (app, pilot):
        await press(pilot, "q")
        assert app.return_value is ExitChoice.ALONE
    async with stage.console(started_by_up=True) as (app, pilot):
        await press(pilot, "q", "enter")
        assert app.return_value is None
        await press(pilot, "q", "s")
        assert app.return_value is ExitChoice.STOP


async def test_ctrl_c_leaves_and_a_second_one_stops_what_up_started(stage: Stage) -> None:
    async with stage.console() as (app, pilot):
        await press(pilot, "ctrl+c")
        assert app.return_value is ExitChoice.ALONE
    async with stage.console(started_by_up=True) as (app, pilot):
        await press(pilot, "ctrl+c")
        assert app.return_value is None
        await press(pilot, "ctrl+c")
        assert app.return_value is ExitChoice.STOP


async def test_keys_can_be_remapped(stage: Stage) -> None:
    app = ConsoleApp(stage.locator, keymap={"quit": "x"})
    async with app.run_test() as pilot:
        await press(pilot, "q")
        assert app.return_value is None
        await press(pilot, "x")
        assert app.return_value is ExitChoice.ALONE


def strike(app: ConsoleApp, key: str) -> None:
    """Send a key as a terminal does, without waiting for the previous key to be handled."""
    app.post_message(events.Key(key, key if len(key) == 1 else None))


@pytest.mark.parametrize(
    ("opener", "closer"),
    [("a", "enter"), ("a", "escape"), ("n", "enter"), ("question_mark", "enter")],
)
async def test_a_key_pressed_while_a_dialog_closes_closes_nothing_else(
    stage: Stage, opener: str, closer: str
) -> None:
    async with stage.both(waiting_plan()) as (_, app, pilot):
        below = list(app.screen_stack)
        await press(pilot, opener)
        assert app.screen_stack[:-1] == below

        for _ in range(3):
            strike(app, closer)
        await press(pilot, "f12")  # An unbound key, handled after the others.

        assert app.screen_stack[: len(below)] == below


async def test_a_dialog_accepts_only_its_first_answer(stage: Stage) -> None:
    async with stage.both(waiting_plan()) as (_, app, pilot):
        await press(pilot, "a")

        for key in ("enter", "y", "y"):
            strike(app, key)
        await press(pilot, "f12")

        await until(lambda: "restart payments" in text_of(app, "brief"))
        assert stage.commands == []
