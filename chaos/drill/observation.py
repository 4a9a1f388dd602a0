"""Observes the agents during a drill through the engine's ledger copy and state stream.

Access is read-only and external, like that of an auditor or a UI client. No agent is contacted.
"""

import asyncio
import random
import sqlite3
from collections.abc import Callable, Mapping

from chaos.drill.response import ReceivedStateEvent
from chaos.fleet.slo_evaluation import SloProbeSecond, read_probe_log
from engine.consensus.cluster.bootstrap import load_genesis_files
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.sqlite import read_received
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Verifier
from engine.core.types import AgentId, EquivocationProven
from engine.stream import local_instances
from engine.stream.connection import LinkEvent, StateReceived
from engine.stream.link import StreamLink
from engine.stream.state import ScreenState

POLL_S = 0.02


class LedgerTail:
    """Reads new entries from the engine's ledger and turns them into timestamped incident events."""

    def __init__(self, paths: DataPaths) -> None:
        """Prepare to read the ledger in the given data directory. Its files need not exist yet."""
        self._paths = paths
        self._replay: Replay | None = None
        self._next = 1
        self.log: list[ReceivedStateEvent] = []

    @property
    def state_machine(self) -> IncidentStateMachine | None:
        """The incident state machine, with all ledger entries read so far applied.

        None until the cluster is bootstrapped.
        """
        return self._replay.state_machine if self._replay else None

    @property
    def proofs(self) -> Mapping[AgentId, EquivocationProven]:
        """The evidence against each agent that the ledger proves to be Byzantine."""
        return self._replay.proofs if self._replay else {}

    def poll(self) -> list[ReceivedStateEvent]:
        """Apply the new ledger entries and return the events that they produce."""
        if self._replay is None:
            if not self._paths.genesis.exists():
                return []
            try:
                found = load_genesis_files(
                    self._paths.genesis, self._paths.policy, self._paths.manifest
                )
            except Malformed:
                return []
            verifier = Ed25519Verifier()
            # Configure the state machine exactly as the engine does, because quarantines affect
            # later events.
            self._replay = Replay(
                IncidentStateMachine(*found, verifier, make_evidence_checker(verifier))
            )
        try:
            rows = read_received(self._paths.engine_ledger, self._next)
        except sqlite3.Error, OSError:
            return []
        new: list[ReceivedStateEvent] = []
        for entry, received_ns in rows:
            self._next = entry.sequence_number + 1
            new += [ReceivedStateEvent(received_ns, event) for event in self._replay.apply(entry)]
        self.log += new
        return new

    async def until(
        self, wanted: Callable[[ReceivedStateEvent], bool], timeout_s: float
    ) -> ReceivedStateEvent | None:
        """Wait for the next incident event that satisfies the given predicate. Return None on timeout."""
        deadline = asyncio.get_running_loop().time() + timeout_s
        while asyncio.get_running_loop().time() < deadline:
            for stamped in self.poll():
                if wanted(stamped):
                    return stamped
            await asyncio.sleep(POLL_S)
        return None

    @property
    def working(self) -> bool:
        """Whether the swarm is working on an incident."""
        if self.state_machine is None:
            return False
        return any(incident.status.is_automatic for incident in self.state_machine.open_incidents)


class EngineStateFollower:
    """Holds the latest state that the engine streams to UI clients."""

    def __init__(self, paths: DataPaths) -> None:
        """Prepare to read the state stream of the engine that uses the given data directory.

        Nothing connects until ``run`` is called.
        """
        self.state = ScreenState()
        self._link = StreamLink(
            lambda: local_instances.target_of(paths), self._take, SystemClock(), random.Random()
        )

    def _take(self, event: LinkEvent) -> None:
        if isinstance(event, StateReceived):
            self.state = event.snapshot.state

    async def run(self) -> None:
        """Follow the state stream until cancelled."""
        await self._link.run()

    @property
    def ready(self) -> bool:
        """Whether the swarm reports that it is ready and the fleet meets its SLO."""
        swarm, slo = self.state.swarm, self.state.slo
        return swarm is not None and swarm.ready and slo is not None and slo.green

    @property
    def primary(self) -> str:
        """The current primary agent, or ``""`` if it is unknown."""
        return self.state.swarm.primary if self.state.swarm else ""


def probe_seconds(paths: DataPaths) -> list[SloProbeSecond]:
    """Return the SLO probe's per-second samples so far."""
    try:
        return read_probe_log(paths.probe_log.read_bytes())
    except OSError:
        return []
