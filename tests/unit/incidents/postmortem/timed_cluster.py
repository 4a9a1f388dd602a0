"""A state machine whose five agents have clocks and record their observations, as real ones do."""

from collections.abc import Callable
from pathlib import Path

from engine.agents.planning.records.observation_recorder import ObservationRecorder
from engine.agents.planning.stopwatch import Now
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.state_machine import StateEvent
from engine.core.types import AgentId, AgentProbeReport, AuthorId, Operation, ServiceName
from tests.cluster_harness import AGENTS, ClusterHarness
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.incidents.postmortem.incident_ledgers import BEGAN_MS, SteppedClock

HOUR_MS = 3_600_000
PROBE_EVERY_MS = 2_000
"""Interval between probes, which the agents send in rotation."""


class TimedCluster(ClusterHarness):
    """A test cluster with a clock that starts at ``BEGAN_MS``."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.elapsed_ms = 0
        self.clock_error_ms = dict.fromkeys(AGENTS, 0)
        self.received_ms: list[int] = []
        """For each entry, the time on the first agent's clock, which the engine shares."""
        self.recorders = {agent: ObservationRecorder(agent, self.state_machine) for agent in AGENTS}

    def now(self, agent: AgentId) -> Now:
        return Now(
            BEGAN_MS + self.elapsed_ms + self.clock_error_ms[agent], 77_000 + self.elapsed_ms
        )

    def submit(self, author: AuthorId, *operations: Operation) -> list[StateEvent]:
        events = super().submit(author, *operations)
        self.received_ms.append(self.now(AGENTS[0]).unix_ms)
        for agent, recorder in self.recorders.items():
            recorder.record_entry(len(self.log), events, self.now(agent))
        return events

    def step_clocks(self, by_ms: int) -> None:
        for agent in AGENTS:
            self.clock_error_ms[agent] += by_ms

    def wait(self, seconds: int, *, probes_succeed: bool | None = None) -> None:
        """Let time pass. With ``probes_succeed`` the agents probe the user-facing URL meanwhile."""
        for _ in range(seconds):
            self.elapsed_ms += 1_000
            slot, rest = divmod(self.elapsed_ms, PROBE_EVERY_MS)
            if probes_succeed is not None and not rest:
                agent = AGENTS[slot % len(AGENTS)]
                now = self.now(agent)
                failing_ms = 0 if probes_succeed else now.unix_ms
                result = AgentProbeReport(agent, ServiceName("gateway"), now.unix_ms, failing_ms, 0)
                self.recorders[agent].record_probes([result], now)
            for agent, recorder in self.recorders.items():
                if due := recorder.due(self.now(agent)):
                    self.submit(agent, *due)

    def store(self, directory: Path, receipt: Callable[[int], int] = lambda at_ms: at_ms) -> Path:
        """Write a new ledger. ``receipt`` maps an entry's live time to the time when it is stored."""
        entries, path, clock = (
            Notary(self, directory).entries,
            directory / "ledger.sqlite",
            SteppedClock(),
        )
        path.unlink(missing_ok=True)
        ledger = SqliteLedger(path, self.genesis, clock=clock)
        for entry, at_ms in zip(entries, self.received_ms, strict=True):
            clock.ms = receipt(at_ms)
            ledger.append([entry], clock.monotonic_ns())
        ledger.close()
        return path
