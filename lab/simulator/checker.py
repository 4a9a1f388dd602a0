"""Consensus safety checks that the simulator runs on every executed log entry and sent message."""

from contextlib import suppress

from engine.consensus.committee import FrameRejected, OtherEpoch
from engine.consensus.evidence import ByzantineEvidence, content_of, subject_of, verify_evidence
from engine.consensus.log import MAX_ACCEPTED_PER_SLOT
from engine.consensus.messages import AnyMessage, ProposalPacket, ReplicaStatusMessage, Vote
from engine.consensus.replica import Replica
from engine.consensus.settings import ConsensusSettings
from engine.consensus.state_machine import StateEvent
from engine.core.codec import Malformed, decode
from engine.core.types import AgentId, Digest, LedgerEntry, Signed, Submission
from lab.simulator.members import Members
from lab.simulator.reference_machine import ReferenceStateMachine
from lab.simulator.violation import Violation

_ON_SLOTS = frozenset({"pre-prepare", "prepare", "commit"})


class Checker:
    """Checks consensus safety in a simulation, by comparing every replica with one reference log."""

    def __init__(
        self, members: Members, settings: ConsensusSettings, quorum: int | None = None
    ) -> None:
        self._members = members
        self._settings = settings
        self.byzantine: set[AgentId] = set()
        """The key holders that may be Byzantine. An agent's successor is a different key holder."""
        self.reference = ReferenceStateMachine(members, settings, quorum, self.byzantine)
        self.canonical: dict[int, tuple[bytes, ...]] = {}
        self.submitted: set[bytes] = set()
        self.quarantined: set[AgentId] = set()
        """The agents against which an honest replica has reported evidence."""
        self.equivocated: set[AgentId] = set()
        """The agents that really signed two conflicting messages."""
        self._votes: dict[tuple[object, ...], bytes] = {}
        self._read: set[bytes] = set()

    def executed(
        self, agent: AgentId, entry: LedgerEntry, head: tuple[int, bytes], chain: bytes
    ) -> None:
        """Check agreement, integrity, validity, commit certificate and hash chain for an entry.

        Raises:
            Violation: One of these invariants does not hold.
        """
        number, _ = head
        if entry.sequence_number != number + 1:
            raise Violation(f"{agent} executed {entry.sequence_number} after {number}")
        known = self.canonical.get(entry.sequence_number)
        if known is None:
            if not set(entry.batch) <= self.submitted:
                raise Violation(f"validity: {agent} executed what nobody submitted")
            self.canonical[entry.sequence_number] = entry.batch
            self.reference.extend(entry)
        elif known != entry.batch:
            raise Violation(f"agreement: {agent} has another batch at {entry.sequence_number}")
        committee = self.reference.epochs.committee_at(entry.sequence_number)
        objection = self.reference.notaries[committee.epoch].objection_to_entry(entry)
        if objection:
            raise Violation(
                f"{agent} executed {entry.sequence_number} without a valid commit "
                f"certificate: {objection}"
            )
        if chain != self.reference.chains[entry.sequence_number]:
            raise Violation(f"{agent} computed a different chain digest")

    def on_applied(
        self, agent: AgentId, number: int, events: list[StateEvent], digest: Digest | None
    ) -> None:
        """Check that the agent's state machine produced the reference result for this entry.

        Raises:
            Violation: The results differ.
        """
        self.reference.compare(agent, number, events, digest)

    def bounded(self, agent: AgentId, replica: Replica) -> None:
        """Check that a replica's in-memory buffers are within their size limits.

        Raises:
            Violation: A limit is exceeded.
        """
        s = self._settings
        limits = {
            "slots": s.window,
            "batches": s.window * (MAX_ACCEPTED_PER_SLOT + 3) + 1,
            "checkpoints": s.window // s.checkpoint_period + 1,
            "pending": s.pending_submissions,
            "future frames": s.future_frames,
        }
        for name, kept in replica.holdings.items():
            if kept > limits.get(name, kept):
                raise Violation(f"{agent} keeps {kept} {name}, {limits[name]} are allowed")

    def sent(self, agent: AgentId, frame: bytes, person: AgentId | None = None) -> None:
        """Check that an honest replica never signs conflicting votes, even across restarts.

        If the agent has been replaced, the old and the new key holder are tracked separately (``person``).

        Raises:
            Violation: The message conflicts with an earlier vote or is otherwise illegal.
        """
        if frame in self._read:
            return
        self._read.add(frame)
        person = person or agent
        message = self._opened(agent, person, frame)
        subject = subject_of(message) if message is not None else None
        if message is None or subject is None:
            return
        content = content_of(message)
        if self._votes.setdefault((person, message.epoch, *subject), content) != content:
            if person not in self.byzantine:
                raise Violation(f"{person} signed two different {subject}")
            self.equivocated.add(agent)
        if person in self.byzantine:
            return
        last = self.reference.epochs.last_of(message.epoch)
        if last is not None and subject[0] in _ON_SLOTS and subject[2] > last:
            raise Violation(f"{person} votes on {subject} in an epoch that ends at {last}")
        if isinstance(message, ReplicaStatusMessage) and message.executed > len(self.canonical):
            raise Violation(f"{agent} reports an entry that was never executed")

    def _opened(self, agent: AgentId, person: AgentId, frame: bytes) -> AnyMessage | None:
        """Decode ``frame`` and return its consensus message if ``agent`` validly signed it, or None."""
        try:
            packet = self.reference.epochs.committee.unpack(frame)
            if not isinstance(packet, (Vote, ProposalPacket)):
                return None
            for committee in reversed(self.reference.epochs.committees):
                with suppress(OtherEpoch):
                    message = committee.read(packet.frame)
                    key = committee.key_of(message.replica)
                    own = message.replica == committee.index_of(agent)
                    if not own or self._members.persons[key] != person:
                        return None
                    return message if committee.signed(packet.frame, message) else None
        except Malformed, FrameRejected:
            pass
        return None

    def accused(self, evidence: ByzantineEvidence) -> None:
        """Check that evidence of Byzantine behavior is valid and does not accuse an honest replica.

        Raises:
            Violation: The evidence is invalid or accuses an honest replica.
        """
        verifier, window = self._members.verifier, self._settings.window
        for epoch_config in self.reference.epochs.epoch_configs:
            if verify_evidence(evidence, epoch_config, verifier, window):
                break
        else:
            raise Violation("evidence does not verify")
        culprit = self._members.persons[epoch_config.agent_keys()[evidence.culprit]]
        if culprit not in self.byzantine:
            raise Violation(f"honest {culprit} accused of {evidence.kind}")
        self.quarantined.add(evidence.culprit)

    def counted(self) -> list[tuple[str, int]]:
        """Return the ID (author, counter) of each submission in the agreed log, in order, once each."""
        seen: dict[tuple[str, int], None] = {}
        for number in sorted(self.canonical):
            for frame in self.canonical[number]:
                it = decode(decode(frame, Signed).payload, Submission)
                seen.setdefault((it.author, it.counter))
        return list(seen)
