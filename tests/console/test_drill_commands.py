"""Choosing, confirming and signing a drill in the console, and its handling in the engine."""

import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from controlroom.console.modals import ChoiceDialog
from controlroom.shared.drills import (
    available_drills,
    drill_blocker,
    finished_drill,
    seed_of,
)
from engine.consensus.cluster.genesis import read as read_genesis
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier
from engine.stream.direct_commands import DirectCommandVerifier
from engine.stream.drill_commands import DrillCommand
from engine.stream.state import DrillRow, ScreenState
from engine.stream.wire import CommandReply, SignedCommand
from tests import incident_states
from tests.console.test_console import Stage, press
from tests.until import until

CHOICES = (("kill-payments", "the payments service is killed"), ("quiet", "nothing is broken"))
IDLE = replace(incident_states.calm(), drill=DrillRow(running=False, choices=CHOICES))
RUNNING = replace(IDLE, drill=DrillRow(running=True, text="against this fleet", choices=CHOICES))


@pytest.fixture
def ordered(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Stage, list[DrillCommand]]:
    """Return a setup whose engine accepts drill commands, and the list of accepted commands."""
    stage = Stage(tmp_path)
    desk = DirectCommandVerifier(read_genesis(stage.paths.genesis), Ed25519Verifier())
    taken: list[DrillCommand] = []

    async def take(command: SignedCommand) -> CommandReply:
        assert command.about == "drill"
        taken.append(desk.take_drill(command.payload, time.time_ns() // 1_000_000))
        return CommandReply(command.id, True)

    monkeypatch.setattr(stage, "take", take)
    return stage, taken


async def test_a_drill_is_chosen_confirmed_and_signed(
    ordered: tuple[Stage, list[DrillCommand]],
) -> None:
    stage, taken = ordered
    async with stage.both(IDLE) as (_, app, pilot):
        await press(pilot, "b", "1")
        question = app.screen
        assert isinstance(question, ChoiceDialog)
        assert "killed" in "\n".join(question._about)
        await press(pilot, "y")
        await until(lambda: len(taken) == 1)

    assert taken[0].experiment == "kill-payments"
    assert f"seed {taken[0].seed}" in "\n".join(question._about)


async def test_enter_at_either_question_starts_nothing(
    ordered: tuple[Stage, list[DrillCommand]],
) -> None:
    stage, taken = ordered
    async with stage.both(IDLE) as (_, app, pilot):
        await press(pilot, "b", "enter")
        assert not isinstance(app.screen, ChoiceDialog)
        await press(pilot, "b", "2", "enter")
        assert not isinstance(app.screen, ChoiceDialog)

    assert taken == []


async def test_a_confirmation_is_void_once_another_user_starts_a_drill(
    ordered: tuple[Stage, list[DrillCommand]],
) -> None:
    stage, taken = ordered
    async with stage.both(IDLE) as (hub, app, pilot):
        await press(pilot, "b", "1")
        question = app.screen
        assert isinstance(question, ChoiceDialog)
        hub.publish(RUNNING)
        await until(lambda: bool(question.void_reason))
        await press(pilot, "y")

    assert taken == []


async def test_the_result_is_shown_once(ordered: tuple[Stage, list[DrillCommand]]) -> None:
    stage, _ = ordered
    over = replace(
        IDLE, drill=DrillRow(running=False, choices=CHOICES, last="✓ passed", passed=True)
    )
    async with stage.both(RUNNING) as (hub, app, _):
        hub.publish(over)
        await until(lambda: any("✓ passed" in it.message for it in app._notifications))
        assert len([it for it in app._notifications if "✓ passed" in it.message]) == 1


def test_the_available_drills_depend_on_the_state() -> None:
    assert [offer.name for offer in available_drills(IDLE)] == ["kill-payments", "quiet"]
    assert available_drills(IDLE)[1].summary == "nothing is broken"
    assert drill_blocker(IDLE) == ""
    assert "drills are not allowed" in drill_blocker(incident_states.calm())
    assert "already running" in drill_blocker(RUNNING)
    assert "is open" in drill_blocker(incident_states.opened(incident_states.failing(IDLE)))
    assert finished_drill(ScreenState(), IDLE) is None
    assert 0 <= seed_of(incident_states.START_MS) < 10_000


def test_a_command_is_valid_once_for_a_minute_and_only_from_an_operator(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    genesis = read_genesis(stage.paths.genesis)
    operator = stage.locator.operator()
    desk = DirectCommandVerifier(genesis, Ed25519Verifier())
    now_ms = incident_states.START_MS
    command = operator.drill("quiet", 7, now_ms)

    with pytest.raises(Malformed, match="has expired"):
        desk.take_drill(command.payload, now_ms + 61_000)
    assert desk.take_drill(command.payload, now_ms).seed == 7
    with pytest.raises(Malformed, match="already received"):
        desk.take_drill(command.payload, now_ms)
    with pytest.raises(Malformed):
        desk.take(operator.drill("quiet", 7, now_ms).payload, "", now_ms)
    with pytest.raises(Malformed):
        desk.take_drill(operator.freeze(now_ms).payload, now_ms)
    others = replace(genesis, operators=dict.fromkeys(genesis.operators, b"x" * 32))
    with pytest.raises(Malformed, match="not signed by an operator"):
        DirectCommandVerifier(others, Ed25519Verifier()).take_drill(
            operator.drill("quiet", 8, now_ms).payload, now_ms
        )
