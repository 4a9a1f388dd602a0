"""The kill matrix: a crash test that kills each process in each phase of an incident.

Each test case ("cell") is one pair of process and phase. The payments service is killed and the
swarm fixes it, while one process of the swarm, fleet or drill receives SIGKILL. In all cells,
everything must recover, no action may run twice and no acknowledged order may be lost. If the
process that injected the fault dies, its fault must be reverted within 2 s.
"""

import asyncio
import os
import signal
import sqlite3
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

import msgspec

from chaos.drill import environment
from chaos.drill.environment import DrillEnvironment
from chaos.drill.experiments import plan_experiment
from chaos.drill.fault_client import FaultRunnerClient, FaultRunnerFailed
from chaos.drill.kill_phases import (
    PHASE_EVENTS,
    RUNNER,
    CellRecord,
    KillMatrixCell,
    KillPhase,
    all_cells,
    count_repeated,
    sample_cells,
)
from chaos.drill.observation import EngineStateFollower, LedgerTail, probe_seconds
from chaos.drill.run import DrillFailed
from chaos.faults.fault import KillService
from chaos.fleet.direct_http import get_status
from chaos.fleet.fault_requests import (
    FaultSocketClient,
    FleetStateQuery,
    InjectFault,
    OrderIntegrityQuery,
    SetTraffic,
    UndoFault,
)
from chaos.fleet.order_integrity import OrderIntegrity
from chaos.fleet.supervisor_socket import starts_log
from chaos.fleet.wiring import read_wiring, wiring_path
from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.cluster.policy import DRILL_RULES, Limits, Rules
from engine.core.process.supervisor import read_states
from engine.observe.fleet.manifest import read_manifest

PHASE_TIMEOUT_S = 45.0
"""Maximum wait for the incident to reach a phase."""
STEADY_STATE_TIMEOUT_S = 90.0
WATCHDOG_TIMEOUT_S = 2.0
STEADY_STATE_ONSET_MS = 2_000
"""Delay between killing a process in the steady state and injecting the fault."""
GREEN_SECONDS = 3
SETTLE_S = 30.0
FINE_POLL_S = 0.005
POLL_S = 0.1

RULES: Rules = msgspec.structs.replace(
    DRILL_RULES, limits=Limits(attempts=6, actions_per_ten_minutes=1_000)
)
"""Automation rules with raised limits, because the matrix causes an incident about every 15 s."""


class CellFailed(RuntimeError):
    """A test case of the kill matrix violated an invariant. The message names the invariant."""


def kill_targets(manifest: Path) -> list[str]:
    """Return the names of all processes that the kill matrix (a crash test) kills in turn."""
    agents = [str(agent) for agent, _ in agent_roster(5)]
    services = [str(service.name) for service in read_manifest(manifest).service]
    return ["engine", "actuator", "nats", *agents, *services, RUNNER]


class KillMatrixRunner:
    """Runs crash tests one at a time. Each kills one process in one phase of an incident."""

    def __init__(self, running: DrillEnvironment) -> None:
        """Prepare to run crash tests on a demo fleet and agents that are already running."""
        self._world = running
        self._paths = running.paths
        self._faults = FaultSocketClient(running.paths)
        self._watch = LedgerTail(running.paths)
        self._screen = EngineStateFollower(running.paths)
        self._services = {str(s.name) for s in read_manifest(running.paths.manifest).service}
        self._following = asyncio.create_task(self._screen.run())

    async def close(self) -> None:
        """Stop following the engine's state stream."""
        self._following.cancel()
        with suppress(asyncio.CancelledError):
            await self._following

    async def play(self, cell: KillMatrixCell) -> CellRecord:
        """Run one crash test (kill one process in one incident phase) and return its result.

        A failure is reported in the result and not raised.
        """
        intents = len(self._intents())
        try:
            await self.calm()
        except CellFailed as error:
            return await self._record(cell, False, None, None, intents, f"before the test: {error}")
        plan = plan_experiment("kill-payments", 1)
        # In the steady-state phase the kill precedes the fault. In all other phases it follows the
        # fault.
        onset_ms = STEADY_STATE_ONSET_MS if cell.moment is KillPhase.CALM else 0
        rehearsal = await FaultRunnerClient.start(self._paths, plan.fault, onset_ms)
        second = f"matrix-{time.monotonic_ns():x}"
        killed, fault_gone_s, calm_s, failure = False, None, None, ""
        struck_s = time.monotonic()
        try:
            await self._until(cell.moment, rehearsal)
            struck_s = time.monotonic()
            killed = await self._strike(cell.victim, rehearsal, second)
            if cell.victim == RUNNER and cell.moment is not KillPhase.CALM:
                fault_gone_s = await self._fault_gone(struck_s)
            if cell.moment is KillPhase.CALM and cell.victim != RUNNER:
                await rehearsal.injected()
            await self.calm()
            calm_s = round(time.monotonic() - struck_s, 2)
        except (CellFailed, FaultRunnerFailed, DrillFailed, TimeoutError, OSError) as error:
            failure = str(error) or type(error).__name__
        finally:
            await self._end(cell, rehearsal, second)
        return await self._record(cell, killed, calm_s, fault_gone_s, intents, failure)

    # --- waiting for the phase --------------------------------------------------------------------

    async def _until(self, moment: KillPhase, rehearsal: FaultRunnerClient) -> None:
        if moment is KillPhase.CALM:
            return
        injected_ns, effect = await rehearsal.injected()
        if not effect.took_effect:
            raise CellFailed("the fault did not take effect")
        if moment is KillPhase.BROKEN:
            return
        if moment in PHASE_EVENTS:
            wanted = PHASE_EVENTS[moment]
            seen = await self._watch.until(
                lambda s: s.received_ns >= injected_ns and s.event.kind == wanted,
                PHASE_TIMEOUT_S,
            )
            if seen is None:
                raise CellFailed(f"the phase {moment.name.lower()} was not reached")
            return
        await self._until_journal(moment, injected_ns)

    async def _until_journal(self, moment: KillPhase, since_ns: int) -> None:
        column = "intended_ns" if moment is KillPhase.INTENDED else "finished_ns"
        question = f"SELECT COUNT(*) FROM steps WHERE {column} >= ?"  # noqa: S608
        journal = self._paths.actuator / "journal.sqlite"
        deadline = time.monotonic() + PHASE_TIMEOUT_S
        with closing(sqlite3.connect(f"file:{journal}?mode=ro", uri=True)) as database:
            while time.monotonic() < deadline:
                (count,) = database.execute(question, (since_ns,)).fetchone()
                if count:
                    return
                await asyncio.sleep(FINE_POLL_S)
        raise CellFailed(f"the phase {moment.name.lower()} was not reached")

    # --- killing ----------------------------------------------------------------------------------

    async def _strike(self, victim: str, rehearsal: FaultRunnerClient, second: str) -> bool:
        """Send SIGKILL to ``victim``. Return False if it was already down."""
        if victim in self._services:
            status = (await self._faults.send(FleetStateQuery())).status
            alive = status is not None and any(
                service.alive for service in status.services if service.name == victim
            )
            if not alive:
                return False
            effect = (await self._faults.send(InjectFault(second, KillService(victim)))).effect
            return effect is not None and effect.took_effect
        if victim == RUNNER:
            pid = rehearsal.pid
        elif victim == "engine":
            pid = self._world.engine_pid
        else:
            states = read_states(self._paths.processes)
            pid = states[victim].pid if victim in states else 0
        if not pid:
            return False
        os.kill(pid, signal.SIGKILL)
        return True

    async def _fault_gone(self, since_s: float) -> float:
        """Wait until the payments service is healthy again after the fault runner process was killed.

        The runner's watchdog reverts the fault. Return the seconds elapsed since ``since_s``.
        """
        port = read_wiring(wiring_path(self._paths.fleet)).services["payments"]
        while time.monotonic() - since_s <= WATCHDOG_TIMEOUT_S:
            with suppress(OSError):
                if await get_status(port, "/health", timeout_s=0.5) == 200:
                    return round(time.monotonic() - since_s, 2)
            await asyncio.sleep(FINE_POLL_S)
        raise CellFailed(
            f"the fault was still active {WATCHDOG_TIMEOUT_S:.0f} s after its runner was killed"
        )

    # --- returning to the steady state ------------------------------------------------------------

    async def calm(self) -> None:
        """Wait until the fleet is healthy, no incident is open and all processes are running.

        Raises:
            CellFailed: The wait timed out. The message names the unmet condition.
        """
        deadline = time.monotonic() + STEADY_STATE_TIMEOUT_S
        missing = ""
        while time.monotonic() < deadline:
            missing = await self._missing()
            if not missing:
                return
            await asyncio.sleep(POLL_S)
        raise CellFailed(f"no steady state after {STEADY_STATE_TIMEOUT_S:.0f} s: {missing}")

    async def _missing(self) -> str:
        self._watch.poll()
        last = probe_seconds(self._paths)[-GREEN_SECONDS:]
        if len(last) < GREEN_SECONDS or not all(second.green for second in last):
            return "the SLO is red"
        try:
            status = (await self._faults.send(FleetStateQuery())).status
        except OSError as error:
            return f"the orchestrator does not respond: {error}"
        dead = [str(s.name) for s in status.services if not s.alive] if status else ["all"]
        if dead:
            return f"{', '.join(dead)} is down"
        state_machine = self._watch.state_machine
        if state_machine is None or state_machine.open_incidents:
            keys = (
                [incident.key for incident in state_machine.open_incidents] if state_machine else []
            )
            return f"incident open: {', '.join(keys)}"
        down = [
            state.name for state in read_states(self._paths.processes).values() if not state.pid
        ]
        if down or not self._screen.ready:
            return f"the swarm is not ready: {', '.join(down) or 'catching up'}"
        return ""

    async def _end(self, cell: KillMatrixCell, rehearsal: FaultRunnerClient, second: str) -> None:
        """Revert any faults that are still active, as every drill does when it ends."""
        with suppress(FaultRunnerFailed, TimeoutError, OSError):
            if cell.victim == RUNNER:
                await rehearsal.abandon()
            else:
                await rehearsal.over()
        with suppress(OSError):
            await self._faults.send(UndoFault(second))

    # --- invariants -------------------------------------------------------------------------------

    def _intents(self) -> list[str]:
        """Return the shop's record of all restarts, in order. A repeated restart repeats its line."""
        try:
            return starts_log(self._paths.fleet).read_text().splitlines()
        except OSError:
            return []

    async def _record(
        self,
        cell: KillMatrixCell,
        killed: bool,
        calm_s: float | None,
        fault_gone_s: float | None,
        intents_before: int,
        failure: str,
    ) -> CellRecord:
        intents = self._intents()
        integrity = await self._integrity()
        twice = count_repeated(intents)
        if not failure and twice:
            failure = f"{twice} actions were started twice"
        if not failure and integrity is None:
            failure = "the orders could not be checked"
        if not failure and integrity is not None and not integrity.sound:
            failure = "orders, reservations and stock differ"
        return CellRecord(
            victim=cell.victim,
            moment=cell.moment.name.lower(),
            number=int(cell.moment),
            killed=killed,
            calm_s=calm_s,
            fault_gone_s=fault_gone_s,
            actions=len(intents) - intents_before,
            repeated=twice,
            orders_lost=integrity.orders_lost if integrity else 0,
            failure=failure,
        )

    async def _integrity(self) -> OrderIntegrity | None:
        with suppress(OSError):
            return (await self._faults.send(OrderIntegrityQuery())).integrity
        return None

    async def settled(self) -> str:
        """Stop the customer traffic and wait until the outcome of every shop order is known.

        Returns:
            ``""`` on success. Otherwise a description of the orders that are still pending, or of a
            mismatch between acknowledged and stored orders.
        """
        await self._faults.send(SetTraffic(on=False))
        integrity: OrderIntegrity | None = None
        # Customers retry more slowly when the shop is slow, so extend the deadline while the
        # backlog shrinks.
        fewest, deadline = sys.maxsize, time.monotonic() + SETTLE_S
        while time.monotonic() < deadline:
            integrity = await self._integrity()
            if integrity is not None and integrity.quiet:
                break
            if integrity is not None and integrity.in_flight < fewest:
                fewest, deadline = integrity.in_flight, time.monotonic() + SETTLE_S
            await asyncio.sleep(POLL_S)
        if integrity is None or not integrity.quiet:
            left = "unknown how many" if integrity is None else f"{integrity.in_flight}"
            return (
                f"orders were still pending at the end, with no progress for {SETTLE_S:.0f} "
                f"s: {left}"
            )
        return "" if integrity.equal else f"orders differ: {integrity}"


def cell_line(record: CellRecord) -> str:
    """Format the result of one kill matrix test case as one line."""
    glyph, word = ("✓", "passed") if not record.failure else ("✖", "FAILED")
    parts = [f"{glyph} {word:6} {record.number} {record.moment:9} × {record.victim}"]
    parts.append("killed" if record.killed else "was already down")
    if record.fault_gone_s is not None:
        parts.append(f"fault gone after {record.fault_gone_s:.2f} s")
    if record.calm_s is not None:
        parts.append(f"steady after {record.calm_s:.1f} s")
    parts.append(f"actions {record.actions}, repeated {record.repeated}")
    parts.append(f"orders lost {record.orders_lost}")
    if record.failure:
        parts.append(record.failure)
    return " · ".join(parts)


async def run_cells(
    cells: list[KillMatrixCell], on_progress: Callable[[str], None]
) -> list[CellRecord]:
    """Run the given crash test cases, and report a result line for each through a callback.

    The cases share one demo fleet and swarm, which are replaced after a case fails.
    """
    records: list[CellRecord] = []
    waiting = list(cells)
    while waiting:
        paths = environment.prepare_data_dir(environment.manifest_path("shop"), RULES)
        async with environment.running_environment(paths, with_swarm=True) as running:
            arena = KillMatrixRunner(running)
            try:
                while waiting:
                    record = await arena.play(waiting.pop(0))
                    records.append(record)
                    on_progress(f"[{len(records)}/{len(cells)}] {cell_line(record)}")
                    if record.failure:
                        break
                else:
                    failure = await arena.settled()
                    if failure:
                        records[-1] = msgspec.structs.replace(records[-1], failure=failure)
            finally:
                await arena.close()
    return records


def cells_for(seed: int, *, sampled: bool) -> list[KillMatrixCell]:
    """Return the kill matrix's test cases: all of them, or a random sample if ``sampled`` is set."""
    victims = kill_targets(environment.manifest_path("shop"))
    return sample_cells(victims, seed) if sampled else all_cells(victims)
