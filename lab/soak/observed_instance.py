"""Observation of the instance under a soak test: its ledger, readiness and resource use."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from chaos.drill.observation import EngineStateFollower
from engine.cli import CommandError
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import submit_and_wait
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.supervisor import ProcessState, read_states
from engine.core.signing import KeyFileError
from engine.core.types import CommandId, IncidentClosedManually, IncidentKey, ManualResolution
from engine.observe.fleet.manifest import Manifest
from engine.reports.incidents.postmortem.ledger_reader import LedgerFileReplayer
from engine.stream.local_instances import live_instances
from engine.stream.state import Health
from lab.bench.idle_cost import cpu_seconds
from lab.harness import shell
from lab.soak.incident_history import IncidentTracker, TrackedIncident
from lab.soak.table import MonitoringCost

POLL_S = 0.25
COMMAND_TIMEOUT_S = 20.0
COUNT_TIMEOUT_S = 10.0


def now_ms() -> int:
    """Return the current time in Unix milliseconds, the clock that the engine's ledger uses."""
    return time.time_ns() // 1_000_000


def pids_of(paths: DataPaths) -> list[int]:
    """Return the PIDs of the instance with the given data directory, the engine's first."""
    root = str(paths.root.resolve())
    pids = [it.pid for it in live_instances() if it.root == root]
    return pids + [it.pid for it in read_states(paths.processes).values() if it.pid]


class ObservedInstance:
    """An external view of a running Incident Commander instance."""

    def __init__(self, paths: DataPaths) -> None:
        """Open the ledger in the given data directory.

        Raises:
            Malformed: The ledger is missing or damaged.
        """
        self.paths = paths
        self.screen = EngineStateFollower(paths)
        self._replayer = LedgerFileReplayer(paths.engine_ledger)
        self._replay = self._replayer.replay()
        self._alarms = IncidentTracker(self._replay.state_machine)

    @property
    def fleet(self) -> Manifest:
        """The currently monitored services, according to the ledger."""
        return self._replay.state_machine.manifest

    @property
    def alarms(self) -> list[TrackedIncident]:
        """All incidents so far."""
        return list(self._alarms.found.values())

    @property
    def open(self) -> list[TrackedIncident]:
        """The incidents that are still open."""
        return self._alarms.open

    def poll(self) -> None:
        """Apply the new ledger entries.

        Raises:
            Malformed: The ledger is damaged.
        """
        for step in self._replayer.follow(self._replay):
            self._alarms.ordered(step.events, step.received_ms)

    async def until(self, wanted: Callable[[], bool], timeout_s: float) -> bool:
        """Follow the ledger until the given condition holds. Return False on timeout."""
        deadline = time.monotonic() + timeout_s
        while True:
            self.poll()
            if wanted():
                return True
            if time.monotonic() >= deadline:
                return False
            await asyncio.sleep(POLL_S)

    @property
    def is_ready(self) -> bool:
        """Whether the swarm is ready to repair and all its agents are healthy."""
        state = self.screen.state
        is_there = state.swarm is not None and state.swarm.ready
        return is_there and all(it.health is Health.OK for it in state.agents.values())

    def processes(self) -> dict[str, ProcessState]:
        """Return the states of the processes that the engine supervises."""
        return read_states(self.paths.processes)

    async def end_open(self) -> list[str]:
        """Resolve all open incidents as the operator. Return an error message for each failure."""
        left = []
        for alarm in self.open:
            incident = self._replay.state_machine.incidents[alarm.key]

            def make_operation(
                command: CommandId, key: IncidentKey = alarm.key, version: int = incident.version
            ) -> IncidentClosedManually:
                note = "The soak test removed the fault."
                return IncidentClosedManually(command, key, version, ManualResolution.FIXED, note)

            try:
                await submit_and_wait(OperatorClient(self.paths), make_operation, COMMAND_TIMEOUT_S)
            except (CommandError, Malformed, KeyFileError) as error:
                left.append(f"{alarm.key}: {error}")
        self.poll()
        return left


class MonitoringCostMeter:
    """A meter for the swarm's CPU time and the number of requests that it sends to the fleet."""

    def __init__(self, paths: DataPaths, requests: str, directory: Path) -> None:
        """Set up the meter for the Incident Commander instance with the given data directory.

        ``requests`` is a shell command that prints how many requests the swarm has sent to the
        fleet, or empty to skip counting. The command runs in the given working directory.
        """
        self._paths = paths
        self._requests = requests
        self._directory = directory
        self._began_s = 0.0
        self._used: dict[int, float] = {}
        self._initial_request_count: int | None = None

    async def begin(self) -> None:
        """Start measuring."""
        self._initial_request_count = await self._count()
        self._began_s, self._used = time.monotonic(), self._cpu_s()

    async def end(self) -> MonitoringCost:
        """Return the swarm's CPU time and request count since ``begin`` was called."""
        used, request_count = self._cpu_s(), await self._count()
        span_s = time.monotonic() - self._began_s
        cpu_s = sum(max(0.0, it - self._used.get(pid, 0.0)) for pid, it in used.items())
        if (
            request_count is None
            or self._initial_request_count is None
            or request_count < self._initial_request_count
        ):
            # A lower count than before means that the request log was rotated.
            return MonitoringCost(span_s, cpu_s)
        return MonitoringCost(span_s, cpu_s, span_s, request_count - self._initial_request_count)

    def _cpu_s(self) -> dict[int, float]:
        found = {}
        for pid in pids_of(self._paths):
            with suppress(OSError):
                found[pid] = cpu_seconds(pid)
        return found

    async def _count(self) -> int | None:
        if not self._requests:
            return None
        ran = await shell.run(self._requests, self._directory, COUNT_TIMEOUT_S)
        return int(ran.last_line) if ran.last_line.isdecimal() else None
