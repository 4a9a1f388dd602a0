"""The Deploy view: environments, signed commands and confirmation of risky actions."""

import time
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from msgspec.structs import replace
from textual.widgets import Input

from controlroom.console.main_screen import MainScreen
from controlroom.console.modals import ChoiceDialog, NameInput
from controlroom.console.panel import Panel
from controlroom.shared.deploys import deploy_blocker, deploy_stale_reason
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.genesis import read as read_genesis
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier
from engine.stream.deploy_commands import DeployCommand, DeployVerb
from engine.stream.direct_commands import DirectCommandVerifier
from engine.stream.state import DeployRow, Health, ScreenState
from engine.stream.wire import CommandReply, SignedCommand
from tests import incident_states
from tests.console.test_console import Stage, press, waiting_plan, whole_screen
from tests.until import until

PLAN = "ab" * 32


def row(environment: str = "local", **changes: object) -> DeployRow:
    plain = DeployRow(
        environment=environment,
        target=f"{environment}: AWS, account 111122223333, eu-west-1",
        health=Health.OK,
        phase="done",
        busy=False,
        run=3,
        build="4f3efd4",
        began_ms=1_790_000_000_000,
        good=3,
        plan="",
        needs_name=environment == "prod",
        reason="",
        output="",
        checked_ms=1_790_000_000_000,
        drift="none",
        hazards=("broken deletion S.Table: AWS::DynamoDB::Table Table is deleted",),
        stacks=("ok Ic-local-Api 3/3 UPDATE_COMPLETE",),
        checks=("ok http: 200", "unknown opensearch: control-plane-only, no search behind it"),
        history=("ok run 3 11-23 06:44Z apply: done, build 4f3efd4",),
        back=2,
    )
    return replace(plain, **changes)


def with_deploys(*rows: DeployRow) -> ScreenState:
    return replace(incident_states.calm(), deploys={each.environment: each for each in rows})


@dataclass
class DeployStage:
    """A test setup whose engine accepts deploy commands like the real one."""

    stage: Stage
    orders: list[DeployCommand] = field(default_factory=list)
    desk: DirectCommandVerifier | None = None

    async def take(self, command: SignedCommand) -> CommandReply:
        assert command.about == "deploy"
        self.desk = self.desk or DirectCommandVerifier(
            read_genesis(self.stage.paths.genesis), Ed25519Verifier()
        )

        try:
            deploy_command = self.desk.take(
                command.payload, command.seen, time.time_ns() // 1_000_000
            )
        except Malformed as error:
            return CommandReply(command.id, False, str(error))
        self.orders.append(deploy_command)
        return CommandReply(command.id, True)


@pytest.fixture
def deploys(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> DeployStage:
    stage = Stage(tmp_path)
    made = DeployStage(stage)
    monkeypatch.setattr(stage, "take", made.take)
    return made


@pytest.mark.parametrize("size", [(140, 45), (80, 24), (60, 16), (200, 60)])
async def test_the_deploy_mode_shows_the_status_of_every_environment(
    deploys: DeployStage, size: tuple[int, int]
) -> None:
    state = with_deploys(row("prod", health=Health.BROKEN), row("local"))
    async with deploys.stage.both(state, size) as (_, app, pilot):
        await press(pilot, "d")
        await until(lambda: all(it in whole_screen(app) for it in ("local", "prod")))

        shown = whole_screen(app)
        assert shown.index("local") < shown.index("prod")
        assert "✖ broken" in shown
        assert "● ok" in shown
        if size[1] >= 24:
            assert "● http: 200" in shown
            assert "○ opensearch: control-plane-only" in shown.replace("\n", " ")
        await press(pilot, "escape")
        await until(lambda: app.screen.view.NAME != "deploy")


async def test_one_key_deploys_to_local(deploys: DeployStage) -> None:
    async with deploys.stage.both(with_deploys(row())) as (_, app, pilot):
        await press(pilot, "d")
        await until(lambda: "local" in whole_screen(app))
        await press(pilot, "a")
        await until(lambda: bool(deploys.orders))

        (deploy_command,) = deploys.orders
        assert (deploy_command.verb, deploy_command.environment) == (DeployVerb.APPLY, "local")


async def test_production_is_approved_by_its_name_and_nothing_else(deploys: DeployStage) -> None:
    waiting = row("prod", phase="approval", plan=PLAN)
    async with deploys.stage.both(with_deploys(waiting)) as (_, app, pilot):
        await press(pilot, "d")
        await until(lambda: "needs approval" in whole_screen(app) or "prod" in whole_screen(app))
        app.screen.query_one("#environments", Panel).chosen = "prod"
        await press(pilot, "a")
        await until(lambda: isinstance(app.screen, NameInput))
        app.screen.query_one(Input).value = "staging"
        await press(pilot, "enter")
        assert deploys.orders == []

        await press(pilot, "a")
        await until(lambda: isinstance(app.screen, NameInput))
        app.screen.query_one(Input).value = "prod"
        await press(pilot, "enter")
        await until(lambda: bool(deploys.orders))
        assert (deploys.orders[0].verb, deploys.orders[0].plan) == (DeployVerb.APPROVE, PLAN)
        assert deploys.orders[0].typed_name == "prod"


async def test_production_is_planned_approved_checked_and_rolled_back_by_keys_alone(
    deploys: DeployStage,
) -> None:
    prod = row("prod")
    async with deploys.stage.both(with_deploys(row(), prod)) as (hub, app, pilot):

        async def ordered(count: int) -> None:
            await until(lambda: len(deploys.orders) == count)

        async def type_name() -> None:
            await until(lambda: isinstance(app.screen, NameInput))
            await press(pilot, *"prod", "enter")

        await press(pilot, "d")
        await until(lambda: "prod" in whole_screen(app))
        await press(pilot, "down", "p")
        await ordered(1)
        hub.publish(with_deploys(row(), replace(prod, phase="approval", plan=PLAN, run=4)))
        await until(lambda: f"plan {PLAN[:12]} needs approval" in whole_screen(app))
        await press(pilot, "a")
        await type_name()
        await ordered(2)
        hub.publish(with_deploys(row(), replace(prod, run=4, good=4, back=3, build="bad")))
        await until(lambda: "run 4" in whole_screen(app))
        await press(pilot, "h")
        await ordered(3)
        await press(pilot, "b")
        await until(lambda: isinstance(app.screen, NameInput))
        screen_text = whole_screen(app)
        assert "run 4, build bad" in screen_text
        assert "back to    run 3" in screen_text
        await type_name()
        await ordered(4)
        past = "ok run 5 11-23 06:50Z rollback: rolled back, build 4f3efd4"
        hub.publish(with_deploys(row(), replace(prod, run=5, history=(past, *prod.history))))
        await until(lambda: "run 5 11-23 06:50Z rollback" in whole_screen(app))

    assert [
        (deploy_command.verb, deploy_command.environment, deploy_command.typed_name)
        for deploy_command in deploys.orders
    ] == [
        (DeployVerb.PLAN, "prod", ""),
        (DeployVerb.APPROVE, "prod", "prod"),
        (DeployVerb.HEALTH, "prod", ""),
        (DeployVerb.ROLLBACK, "prod", "prod"),
    ]


async def test_local_is_rolled_back_after_confirmation(deploys: DeployStage) -> None:
    async with deploys.stage.both(with_deploys(row())) as (_, app, pilot):
        await press(pilot, "d")
        await until(lambda: "local" in whole_screen(app))
        await press(pilot, "b")
        await until(lambda: isinstance(app.screen, ChoiceDialog))
        await until(lambda: "back to    run 2" in whole_screen(app))
        await press(pilot, "escape")
        await until(lambda: isinstance(app.screen, MainScreen))
        assert deploys.orders == []

        await press(pilot, "b")
        await until(lambda: isinstance(app.screen, ChoiceDialog))
        await press(pilot, "y")
        await until(lambda: bool(deploys.orders))
        assert [deploy_command.verb for deploy_command in deploys.orders] == [DeployVerb.ROLLBACK]


async def test_an_approval_of_a_plan_that_was_replaced_is_void(deploys: DeployStage) -> None:
    waiting = row("dev", phase="approval", plan=PLAN)
    async with deploys.stage.both(with_deploys(waiting)) as (hub, app, pilot):
        await press(pilot, "d")
        await until(lambda: "dev" in whole_screen(app))
        app.screen.query_one("#environments", Panel).chosen = "dev"
        await press(pilot, "a")
        await until(lambda: isinstance(app.screen, ChoiceDialog))
        hub.publish(with_deploys(replace(waiting, plan="cd" * 32, run=4)))
        await until(
            lambda: isinstance(app.screen, ChoiceDialog) and "replaced" in app.screen.void_reason
        )
        await press(pilot, "y")

        assert deploys.orders == []


async def test_a_blocked_apply_key_does_not_approve_an_incident(deploys: DeployStage) -> None:
    state = replace(waiting_plan(), deploys={"local": row(busy=True)})
    async with deploys.stage.both(state) as (_, app, pilot):
        await press(pilot, "d")
        await until(lambda: "latest run of local" in whole_screen(app))

        await press(pilot, "a")
        await until(lambda: any("in progress" in note.message for note in app._notifications))
        assert isinstance(app.screen, MainScreen)
        assert deploys.orders == []


def test_the_available_commands_depend_on_the_row() -> None:
    assert deploy_blocker(None, DeployVerb.APPLY)
    assert deploy_blocker(row(busy=True), DeployVerb.APPLY)
    assert not deploy_blocker(row(busy=True), DeployVerb.HEALTH)
    assert deploy_blocker(row(), DeployVerb.APPROVE)
    assert deploy_blocker(row(good=0), DeployVerb.ROLLBACK)
    assert not deploy_blocker(row(good=0), DeployVerb.APPLY)
    assert deploy_stale_reason(row(), DeployVerb.APPLY, with_deploys(row(run=4)))
    assert not deploy_stale_reason(row(), DeployVerb.APPLY, with_deploys(row()))


# --- the engine's side -----------------------------------------------------------------------------


def test_a_command_is_valid_once_for_a_minute_and_for_the_plan_shown(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    genesis = read_genesis(stage.paths.genesis)
    operator = stage.locator.operator()
    desk = DirectCommandVerifier(genesis, Ed25519Verifier())
    now_ms = 1_790_000_000_000
    command = operator.deploy(DeployVerb.APPROVE, "dev", now_ms, plan=PLAN)

    with pytest.raises(Malformed, match="a different plan"):
        desk.take(command.payload, "cd" * 32, now_ms)
    with pytest.raises(Malformed, match="has expired"):
        desk.take(command.payload, PLAN, now_ms + 61_000)
    assert desk.take(command.payload, PLAN, now_ms).environment == "dev"
    with pytest.raises(Malformed, match="already received"):
        desk.take(command.payload, PLAN, now_ms)


def test_ledger_submissions_and_deploy_commands_are_not_interchangeable(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    genesis = read_genesis(stage.paths.genesis)
    operator = stage.locator.operator()
    desk = DirectCommandVerifier(genesis, Ed25519Verifier())

    with pytest.raises(Malformed):
        desk.take(operator.freeze(1).payload, "", 1)
    other_verifier = DirectCommandVerifier(replace_operators(genesis), Ed25519Verifier())
    with pytest.raises(Malformed, match="not signed by an operator"):
        other_verifier.take(operator.deploy(DeployVerb.PLAN, "dev", 1).payload, "", 1)


def replace_operators(genesis: Genesis) -> Genesis:
    return replace(genesis, operators=dict.fromkeys(genesis.operators, b"x" * 32))
