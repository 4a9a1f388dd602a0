"""Five consensus replicas, one of them Byzantine, for timing the work of the honest ones.

The replicas, their bounded inboxes, the state machine that quarantines agents and the Byzantine
agent (``chaos.drill.byzantine_agent``) are production code with real keys. They run in one thread
without a message bus or disk, and time is simulated.
"""

import random
from collections.abc import Sequence
from time import process_time
from typing import NamedTuple

from chaos.drill.byzantine_agent import ByzantineBehavior, OutgoingBusMessage
from engine.consensus.clients import ClientTable
from engine.consensus.cluster.policy import DRILL_RULES
from engine.consensus.committee import Committee
from engine.consensus.effects import (
    Broadcast,
    Effect,
    Event,
    Execute,
    Receive,
    ReportEvidence,
    Send,
    Submit,
    Tick,
)
from engine.consensus.evidence import ByzantineEvidence, make_evidence_checker
from engine.consensus.inbox import Inbox
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.runtime import BUSY_TICK_S, MESSAGES_PER_ROUND
from engine.consensus.settings import settings_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.codec import encode
from engine.core.signing import Domain, Ed25519Verifier
from engine.core.types import AgentId, AuthorId, EquivocationProven, LedgerEntry, Signed, Submission
from lab.bench.committee import BenchCommittee
from lab.bench.signature_counting import SignatureTally
from lab.simulator.members import MANIFEST

STAMP = bytes(8)
"""Placeholder for the send timestamp that precedes each frame on the bus, for display only."""
TICK_MS = int(1000 * BUSY_TICK_S)
MAX_TURNS = 4_000
"""Maximum number of turns to decide a batch. More would be minutes of simulated time."""


class DelayedMessage(NamedTuple):
    """A message that the Byzantine agent delays."""

    due_ms: int
    sender: AgentId
    parcel: OutgoingBusMessage


class TimedReplica:
    """A replica with its inbox, its state machine and the CPU time that it has used."""

    def __init__(self, agent: AgentId, bench: BenchCommittee) -> None:
        genesis, verifier = bench.genesis, Ed25519Verifier()
        settings = settings_of(genesis)
        self.inbox: Inbox[str] = Inbox()
        self.spent_s = 0.0
        self.executed = 0
        self._clients = ClientTable()
        self._state_machine = IncidentStateMachine(
            genesis, DRILL_RULES, MANIFEST, verifier, make_evidence_checker(verifier, settings)
        )
        committee, signer = Committee(genesis, verifier), bench.signers[agent]
        self.replica = Replica(committee, agent, signer, settings, ReplicaStartState(), self._apply)

    def _apply(self, entry: LedgerEntry) -> frozenset[AgentId]:
        for submission, frame in self._clients.fresh_frames(entry):
            self._state_machine.apply(entry.sequence_number, submission, frame)
        return self._state_machine.proven

    @property
    def quarantined(self) -> frozenset[AgentId]:
        """The agents that the log has proven to be Byzantine."""
        return self._state_machine.proven

    def take(self, event: Event) -> Sequence[Effect]:
        """Pass an event to the replica and record the CPU time used."""
        started = process_time()
        effects = self.replica.step(event)
        self.spent_s += process_time() - started
        self.executed += sum(isinstance(effect, Execute) for effect in effects)
        return effects


class ByzantineCommittee:
    """Five simulated consensus replicas, of which one may be Byzantine.

    The caller chooses that replica by its index, and the attack that it runs. Without an attack,
    all replicas are honest.
    """

    def __init__(self, kind: str | None, byzantine_index: int) -> None:
        """Create the replicas with empty logs at simulated time 0."""
        self.bench = bench = BenchCommittee(5, SignatureTally())
        self.byzantine_agent = bench.ids[byzantine_index]
        self._treason: ByzantineBehavior | None = None
        if kind is not None:
            signer = bench.signers[self.byzantine_agent]
            self._treason = ByzantineBehavior(
                kind, self.byzantine_agent, signer, bench.genesis, random.Random(1)
            )
        self.members = {agent: TimedReplica(agent, bench) for agent in bench.ids}
        self.honest = [it for agent, it in self.members.items() if agent != self.byzantine_agent]
        self.now_ms = 0
        self._late: list[DelayedMessage] = []
        self._counters = dict.fromkeys(bench.ids, 0)

    @property
    def spent_s(self) -> float:
        """Total CPU time that the honest replicas have used."""
        return sum(member.spent_s for member in self.honest)

    @property
    def dropped(self) -> int:
        """Number of messages dropped because an honest replica's inbox was full."""
        return sum(member.inbox.dropped for member in self.honest)

    def submit(self) -> None:
        """Submit one operation to all replicas."""
        self._hand_in("operator", self.bench.submission(self.bench.operations(1)))

    def _hand_in(self, author: str, submission: bytes) -> None:
        for member in self.members.values():
            member.inbox.put(f"submit.{author}", submission, 0)

    def decide(self) -> None:
        """Submit one operation and run until every honest replica has executed it.

        Raises:
            RuntimeError: The operation was not executed within ``MAX_TURNS`` rounds of messages.
        """
        self.submit()
        goal = max(member.executed for member in self.honest) + 1
        for _ in range(MAX_TURNS):
            self.run_round()
            if all(
                member.executed >= goal and not member.replica.pending for member in self.honest
            ):
                return
        raise RuntimeError(
            f"no decision in {MAX_TURNS} turns; the Byzantine agent is {self.byzantine_agent}"
        )

    def run_round(self) -> None:
        """Let every replica process one round of messages. Advance time if all inboxes are empty."""
        if not any(member.inbox for member in self.members.values()):
            self._pass_time()
        for agent, member in self.members.items():
            effects: list[Effect] = []
            for source, payload, _ in member.inbox.take(MESSAGES_PER_ROUND):
                word, _, name = source.partition(".")
                if word == "submit":
                    effects += member.take(Submit(payload))
                else:
                    effects += member.take(Receive(AgentId(AuthorId(name)), payload[len(STAMP) :]))
            self._carry_out(agent, effects)

    def _pass_time(self) -> None:
        self.now_ms = min([self.now_ms + TICK_MS, *(late.due_ms for late in self._late)])
        due = [late for late in self._late if late.due_ms <= self.now_ms]
        self._late = [late for late in self._late if late.due_ms > self.now_ms]
        for late in due:
            self._deliver(late.sender, late.parcel)
        if self.now_ms % TICK_MS == 0:
            for agent, member in self.members.items():
                self._carry_out(agent, member.take(Tick(self.now_ms)))

    # --- messages ----------------------------------------------------------------------------

    def _carry_out(self, agent: AgentId, effects: Sequence[Effect]) -> None:
        for effect in effects:
            if isinstance(effect, Broadcast):
                word = "head" if effect.status else "pbft"
                self._publish(agent, f"{word}.{agent}", STAMP + effect.frame)
            elif isinstance(effect, Send):
                self._publish(agent, f"pbft.{agent}.{effect.peer}", STAMP + effect.frame)
            elif isinstance(effect, ReportEvidence) and agent != self.byzantine_agent:
                self._charge(agent, effect.evidence)

    def _publish(self, sender: AgentId, subject: str, payload: bytes) -> None:
        parcels: Sequence[OutgoingBusMessage] = (OutgoingBusMessage(subject, payload),)
        if sender == self.byzantine_agent and self._treason is not None:
            parcels = self._treason.outgoing(subject, payload)
        for parcel in parcels:
            if parcel.delay_ms:
                self._late.append(DelayedMessage(self.now_ms + parcel.delay_ms, sender, parcel))
            else:
                self._deliver(sender, parcel)

    def _deliver(self, sender: AgentId, parcel: OutgoingBusMessage) -> None:
        word, _, *one = parcel.subject.split(".")
        for receiver, member in self.members.items():
            if receiver != sender and (not one or one[0] == receiver):
                member.inbox.put(f"{word}.{sender}", parcel.payload, 0)

    def _charge(self, agent: AgentId, evidence: ByzantineEvidence) -> None:
        """Submit evidence of misbehavior on behalf of the agent that found it."""
        charge = EquivocationProven(
            evidence.culprit, evidence.kind, evidence.first, evidence.second
        )
        genesis, counter = self.bench.genesis, self._counters[agent] + 1
        self._counters[agent] = counter
        author = AuthorId(agent)
        payload = encode(Submission(genesis.cluster, genesis.epoch, author, counter, (charge,)))
        signature = self.bench.signers[agent].sign(Domain.SUBMISSION, payload)
        self._hand_in(agent, encode(Signed(payload, signature)))
