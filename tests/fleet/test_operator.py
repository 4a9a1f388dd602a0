"""Operator control: no action runs without approval under ``ask``, and none while frozen."""

import asyncio
import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import AsyncGenerator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest

from chaos.drill.environment import prepare_data_dir
from chaos.drill.experiments import plan_experiment
from chaos.faults.fault import KillService
from chaos.fleet.fault_requests import InjectFault
from engine.consensus.cluster.policy import Automation, Rules
from engine.core.clock import SystemClock
from engine.core.process.supervisor import read_states
from engine.core.types import Policy
from engine.stream import local_instances
from engine.stream.commands import DisplayedPlan, Operator
from engine.stream.connection import LinkEvent, ReplyReceived, StateReceived
from engine.stream.link import StreamLink
from engine.stream.state import IncidentRow, ScreenState
from engine.stream.wire import CommandReply, SignedCommand
from tests.fleet.commands import ROOT, command, environment
from tests.fleet.shop import MANIFEST, RunningShop
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.timeout(300)]

ASK = Rules(automation=Automation(low=Policy.ASK, medium=Policy.ASK, high=Policy.ASK))
EARLY_SEED = next(s for s in range(100) if plan_experiment("kill-payments", s).onset_ms < 3_200)
STILL_S = 4.0
"""Time to wait for no action. Agents resend each second, so this covers four ignored requests."""


class ShopInstance:
    """A shop and its swarm under the policy ``ask``."""

    def __init__(self, state: Path) -> None:
        self.state = state
        self.paths = prepare_data_dir(MANIFEST, ASK)
        self.shop = RunningShop(self.paths.root)
        with (self.paths.engine / "engine.err").open("ab") as output:
            self.engine = subprocess.Popen(
                command("serve", "engine", "--data-dir", str(self.paths.root)),
                cwd=ROOT, env=environment(state), stdin=subprocess.PIPE,
                stdout=output, stderr=output, start_new_session=True,
            )  # fmt: skip
        self.shop.wait_until_up()

    def freeze(self, word: str) -> tuple[int, str]:
        done = subprocess.run(
            command(word, "--data-dir", str(self.paths.root)), cwd=ROOT, check=False,
            env=environment(self.state), capture_output=True, text=True, timeout=60,
        )  # fmt: skip
        warning = " but unheard" if "may not have received" in done.stderr else ""
        return done.returncode, done.stdout.split(" ")[0] + warning

    def nats(self) -> int:
        return read_states(self.paths.processes)["nats"].pid

    def stop(self) -> None:
        assert self.engine.stdin is not None
        self.engine.stdin.close()
        self.engine.wait(timeout=60)
        self.shop.stop()
        shutil.rmtree(self.paths.root, ignore_errors=True)


class Console:
    """An operator's view of the engine and signing key."""

    def __init__(self, run: ShopInstance) -> None:
        self.state = ScreenState()
        self.replies: dict[str, CommandReply] = {}
        self.operator = Operator.load(run.paths.operator_key, run.paths.genesis)
        self.link = StreamLink(
            lambda: local_instances.target_of(run.paths),
            self._take,
            SystemClock(),
            random.Random(1),
        )

    def _take(self, event: LinkEvent) -> None:
        if isinstance(event, StateReceived):
            self.state = event.snapshot.state
        elif isinstance(event, ReplyReceived):
            self.replies[event.reply.id] = event.reply

    async def give(self, signed_command: SignedCommand) -> CommandReply:
        await self.link.send(signed_command)
        await until(lambda: signed_command.id in self.replies)
        return self.replies[signed_command.id]

    async def approve(self, row: IncidentRow) -> CommandReply:
        return await self.give(
            self.operator.approve(DisplayedPlan.of(row), time.time_ns() // 1_000_000)
        )

    @property
    def ready(self) -> bool:
        swarm, slo = self.state.swarm, self.state.slo
        return swarm is not None and swarm.ready and slo is not None and slo.green

    @property
    def row(self) -> IncidentRow:
        assert self.state.incident is not None
        return self.state.incident

    async def until_status(self, number: int, status: str, timeout_s: float = 30) -> IncidentRow:
        def is_there() -> bool:
            row = self.state.incident
            return row is not None and row.key.endswith(f"#{number}") and row.status == status

        await until(is_there, timeout_s, lambda: [(it.kind, it.text) for it in self.state.timeline])
        return self.row

    def drilled(self) -> str:
        """Return the result of the requested drill, or an empty string while it runs."""
        return self.state.drill.last if self.state.drill is not None else ""

    def texts_of(self, kind: str) -> list[str]:
        return [entry.text for entry in self.state.timeline if entry.kind == kind]


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ShopInstance]:
    made = ShopInstance(tmp_path_factory.mktemp("state"))
    try:
        yield made
    finally:
        made.stop()


@asynccontextmanager
async def console(run: ShopInstance) -> AsyncGenerator[Console]:
    await until(run.paths.genesis.exists, 30)
    opened = Console(run)
    following = asyncio.create_task(opened.link.run())
    try:
        await until(lambda: opened.ready, 90)
        yield opened
    finally:
        following.cancel()
        await asyncio.gather(following, return_exceptions=True)


async def break_payments(run: ShopInstance) -> None:
    answer = await run.shop.fault_client.send(
        InjectFault(os.urandom(4).hex(), KillService("payments"))
    )
    assert answer.effect is not None
    assert answer.effect.took_effect


async def test_a_plan_waits_for_approval_of_exactly_what_was_shown(run: ShopInstance) -> None:
    async with console(run) as seen:
        await break_payments(run)
        shown = await seen.until_status(1, "awaiting approval")
        assert shown.needs_approval
        assert not run.shop.status("payments").alive

        outdated = await seen.approve(msgspec.structs.replace(shown, attempt=shown.attempt + 1))
        assert outdated.accepted, "the engine relays; the state machine decides"
        await until(lambda: seen.texts_of("approved"))
        assert "had no effect" in seen.texts_of("approved")[0]
        assert seen.row.status == "awaiting approval"
        assert not run.shop.status("payments").alive

        before_votes = msgspec.structs.replace(seen.row, version=shown.version - 1)
        assert (await seen.approve(before_votes)).accepted
        await seen.until_status(1, "recovered")
        assert run.shop.status("payments").alive
        assert len(seen.texts_of("acted")) == 1


async def test_a_freeze_without_the_bus_blocks_decided_actions_until_unfrozen(
    run: ShopInstance,
) -> None:
    async with console(run) as seen:
        await break_payments(run)
        await seen.until_status(2, "awaiting approval")
        nats = run.nats()
        os.kill(nats, signal.SIGSTOP)
        try:
            frozen = await asyncio.to_thread(run.freeze, "freeze")
        finally:
            os.kill(nats, signal.SIGCONT)
        assert frozen == (0, "frozen but unheard")

        # The agents do not know of the freeze and decide, but the actuator still does not act.
        assert (await seen.approve(seen.row)).accepted
        await until(lambda: seen.row.certificate, 60)
        end = time.monotonic() + STILL_S
        await until(lambda: time.monotonic() > end, STILL_S + 5)
        assert not run.shop.status("payments").alive
        assert seen.texts_of("acted") == []

        # A blocked event loop would lose the stream, and with it the state that is awaited.
        assert await asyncio.to_thread(run.freeze, "unfreeze") == (0, "unfrozen")
        await seen.until_status(2, "recovered")
        assert run.shop.status("payments").alive
        assert len(seen.texts_of("acted")) == 1


async def test_a_freeze_also_reaches_the_state_machine_and_the_ui_clients(
    run: ShopInstance,
) -> None:
    def is_frozen(seen: Console) -> bool:
        return seen.state.swarm is not None and seen.state.swarm.frozen

    async with console(run) as seen:
        assert not is_frozen(seen)

        assert run.freeze("freeze") == (0, "frozen")
        await until(lambda: is_frozen(seen))

        assert run.freeze("unfreeze") == (0, "unfrozen")
        await until(lambda: not is_frozen(seen))


async def test_a_drill_started_by_an_operator_injects_a_fault_and_is_reported(
    run: ShopInstance,
) -> None:
    async with console(run) as seen:
        await until(lambda: seen.state.incident is None or seen.row.status == "recovered", 30)
        now_ms = time.time_ns() // 1_000_000
        signed_command = seen.operator.drill("kill-payments", EARLY_SEED, now_ms)
        assert (await seen.give(signed_command)).accepted
        await until(lambda: seen.state.drill is not None and seen.state.drill.running)

        again = await seen.give(seen.operator.drill("quiet", 1, now_ms))
        assert again.reason == "a drill is already running"
        await until(lambda: seen.drilled() or not run.shop.status("payments").alive, 90)
        assert not seen.drilled(), "the drill is over, and nothing was broken"
    # The engine stops while the fault is active, and the drill undoes it (``ShopInstance.stop``).
