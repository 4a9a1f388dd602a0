"""Generation of one agent's signed ledger for a year with a healthy fleet, in about a minute.

The SLO probe reports success once an hour, and one brief false alarm occurs each day. The agents
sign snapshots when they are due, as in production.
"""

from collections.abc import Sequence
from pathlib import Path

from engine.consensus.cluster.action_catalogue import catalogue_digest
from engine.consensus.cluster.genesis import PROBE, AgentMember, Genesis
from engine.consensus.cluster.policy import DRILL_RULES
from engine.consensus.digests import batch_digest
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot_keeper import SNAPSHOT_PERIOD, SnapshotKeeper
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.messages import Commit
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.codec import encode
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AgentId,
    AgentRole,
    Anomaly,
    AuthorId,
    IncidentCorroborated,
    IncidentOpened,
    IncidentRecovered,
    LedgerEntry,
    Operation,
    ServiceName,
    SignalId,
    SignalKind,
    Signed,
    SloProbeReported,
    Submission,
)
from engine.observe.fleet.manifest import Manifest, ServiceSpec, Slo

PROBES_PER_DAY = 24
SHOP = ServiceName("shop")
FLEET = Manifest("bench", Slo(SHOP, 999, 500, 5_000), (ServiceSpec(SHOP, "http", "1.0.0"),))
ANOMALY = Anomaly(SignalId(SHOP, SignalKind.ERRORS, "users"), 900, 10, 200, 990)


class ReplayedLedger:
    """One agent's ledger and the state that it rebuilds from it at startup."""

    def __init__(self, path: Path, genesis: Genesis, period: int = SNAPSHOT_PERIOD) -> None:
        """Open the ledger, load its snapshot if there is one, and apply the remaining entries."""
        self.store = SqliteLedger(path, genesis)
        self.state_machine = IncidentStateMachine(genesis, DRILL_RULES, FLEET, Ed25519Verifier())
        self.replay = Replay(self.state_machine)
        self.keeper = SnapshotKeeper(self.replay, self.store, period=period)
        self.applied = 0
        for entry in self.store.read_all(self.keeper.start()):
            self.apply(entry)
        self.replay.clients()  # The replica needs the client table at startup.

    def apply(self, entry: LedgerEntry) -> None:
        """Apply the next ledger entry."""
        self.replay.apply(entry)
        self.keeper.on_applied(entry.sequence_number)
        self.applied += 1


class QuietYear:
    """A simulated cluster that fills one agent's ledger with the entries of uneventful days.

    The five agents and the SLO probe sign with real keys.
    """

    def __init__(self, path: Path, period: int = SNAPSHOT_PERIOD) -> None:
        """Bootstrap the cluster and create its ledger in the new file ``path``."""
        self.agents = tuple(AgentId(AuthorId(f"agent-{index}")) for index in range(5))
        self._signers = {it: Ed25519Signer.generate() for it in (*self.agents, PROBE)}
        members = (
            AgentMember(it, AgentRole.DETECTION, self._signers[it].public_key) for it in self.agents
        )
        self.genesis = Genesis(
            name="bench", nonce=bytes(32), epoch=0, n=5, f=1, agents=tuple(members), operators={},
            actuator=Ed25519Signer.generate().public_key, probe=self._signers[PROBE].public_key,
            policy=DRILL_RULES.digest, catalogue=catalogue_digest(), manifest=FLEET.digest,
        )  # fmt: skip
        self.replayed_ledger = ReplayedLedger(path, self.genesis, period)
        self._counter = 0

    def live(self, days: int) -> None:
        """Simulate ``days`` more days."""
        for _ in range(days):
            for _ in range(PROBES_PER_DAY):
                self._submit(
                    PROBE, SloProbeReported(SHOP, self._counter + 1, green=True, held_ms=3_600_000)
                )
            self._alarm_for_a_moment()

    def _alarm_for_a_moment(self) -> None:
        state_machine, (first, second, *_) = self.replayed_ledger.state_machine, self.agents
        key = state_machine.next_key(SHOP)
        self._submit(first, IncidentOpened(key, (ANOMALY,)))
        self._submit(second, IncidentCorroborated(key, (ANOMALY,)))
        for agent in self.agents[:3]:
            self._submit(agent, IncidentRecovered(key, 1))
        assert not state_machine.open_incidents, "the false alarm is resolved"

    def _submit(self, author: AuthorId, operation: Operation) -> None:
        self._commit([self._signed(author, operation)])
        for agent in self.agents:
            summed = self.replayed_ledger.keeper.due(agent)
            if summed is not None:
                self._commit([self._signed(agent, summed)])

    def _signed(self, author: AuthorId, operation: Operation) -> bytes:
        self._counter += 1
        submission = Submission(self.genesis.cluster, 0, author, self._counter, (operation,))
        payload = encode(submission)
        return encode(Signed(payload, self._signers[author].sign(Domain.SUBMISSION, payload)))

    def _commit(self, batch: Sequence[bytes]) -> None:
        """Commit ``batch`` as the next entry with a quorum of signatures, then store and apply it."""
        number, frames = self.replayed_ledger.store.head[0] + 1, tuple(batch)
        cluster = self.genesis.cluster
        digest = batch_digest(cluster, 0, frames)
        commits = []
        for replica_index, agent in enumerate(self.agents[: self.genesis.quorum]):
            payload = encode(Commit(cluster, 0, replica_index, 0, number, digest))
            signature = self._signers[agent].sign(Domain.CONSENSUS, payload)
            commits.append(encode(Signed(payload, signature)))
        entry = LedgerEntry(number, 0, frames, tuple(commits))
        self.replayed_ledger.store.append([entry], 0)
        self.replayed_ledger.apply(entry)
        self.replayed_ledger.keeper.settle()
