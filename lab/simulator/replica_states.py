"""The reachable states of one real replica, for the model checker.

A replica is deterministic, so each transition is computed once per state and message and then
cached. A cluster state is then just one state number per replica.
"""

from typing import NamedTuple

from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import (
    Broadcast,
    Event,
    Execute,
    Receive,
    ReportEvidence,
    Send,
    Submit,
    Tick,
)
from engine.consensus.evidence import bad_new_view, content_of, subject_of
from engine.consensus.messages import (
    Batches,
    Commit,
    NewView,
    Prepare,
    PrePrepare,
    PreVote,
    ProposalPacket,
    ViewChange,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from engine.consensus.view_change import verify_new_view
from lab.simulator.independent import IndependentVerifier
from lab.simulator.members import Members
from lab.simulator.snapshot import copy_replica, meaning_of, replica_digest
from lab.simulator.violation import Violation

TIMEOUT_TICK_MS = 1_000_000_000
SETTINGS = ConsensusSettings(
    in_flight=1, batch_submissions=1, request_timeout_ms=1, longest_tick_ms=TIMEOUT_TICK_MS,
    relay_ms=TIMEOUT_TICK_MS, pace_ms=TIMEOUT_TICK_MS,
)  # fmt: skip
"""Settings for one single-submission batch at a time. A replica's only tick triggers its timeout."""
SLOTS = 1
"""Messages about higher sequence numbers are not delivered."""


class ModelMessage(NamedTuple):
    """An encoded consensus message in the model checker, with its sender and recipient."""

    sender: int
    target: int
    frame: bytes


BROADCAST = -1


class ReplicaTransition(NamedTuple):
    """The result of delivering one event to a replica."""

    state: int
    has_changed: bool
    """Whether the replica's state changed."""
    is_visible: bool
    """Whether the effect is visible: the replica sent a message, decided, or left or entered a view."""


class _ReplicaState(NamedTuple):
    replica: Replica
    sent_ids: frozenset[int]
    decided: tuple[bytes, ...] | None
    timed_out: bool


class ModelMessageTable:
    """The model checker's table of consensus messages, which gives each one an integer ID."""

    def __init__(self, committee: Committee) -> None:
        """Create an empty table for the messages of ``committee``."""
        self.committee = committee
        self.messages: list[ModelMessage] = []
        self._numbers: dict[ModelMessage, int | None] = {}
        self._meanings: dict[tuple[object, ...], int] = {}
        self.view_of: list[int | None] = []
        """For each message, the view in which it counts if it is a vote on a slot."""
        self.counted_with: list[object] = []
        """For each message, a key shared by the votes that count toward the same quorum."""

    def number(self, message: ModelMessage) -> int | None:
        """Return the integer ID of ``message``, assigning one if it is new.

        Equivalent messages share one ID. Return None if the model does not cover the message's type
        or log position.
        """
        if message not in self._numbers:
            self._numbers[message] = self._new(message)
        return self._numbers[message]

    def _new(self, message: ModelMessage) -> int | None:
        packet, view = decode_packet(message.frame), None
        together: tuple[object, ...] | None = None
        meaning: tuple[object, ...] = message
        if isinstance(packet, (Vote, ProposalPacket)):
            inner = self.committee.read(packet.frame)
            if inner.replica != message.sender:
                return None
            if isinstance(inner, (PrePrepare, Prepare, Commit)):
                if inner.sequence_number > SLOTS:
                    return None
                view, together = inner.view, (type(inner), inner.view, inner.digest)
            elif isinstance(inner, ViewChange):
                meaning, together = meaning_of(inner), (ViewChange,)
            elif isinstance(inner, NewView):
                meaning = (inner.replica, inner.view, self._begins(inner))
            else:
                return None
        elif not isinstance(packet, Batches):
            return None
        number = self._meanings.setdefault(meaning, len(self.messages))
        if number == len(self.messages):
            self.messages.append(message)
            self.view_of.append(view)
            self.counted_with.append(together)
        return number

    def _begins(self, beginning: NewView) -> object:
        """Return the log positions and batch hashes that a NEW-VIEW message proposes.

        Return None if the message contradicts the view change votes that it contains.
        """
        try:
            return verify_new_view(beginning, self.committee, SETTINGS.window).slots
        except FrameRejected:
            return None


class ReplicaStateGraph:
    """The states and transitions found so far for one honest replica."""

    def __init__(self, wire: ModelMessageTable, members: Members, me: int) -> None:
        """Create the initial state of the replica with the given index."""
        self.me = me
        self._wire = wire
        self._notary = IndependentVerifier(members.genesis, members.verifier, wire.committee.quorum)
        self._states: list[_ReplicaState] = []
        self._numbers: dict[tuple[object, ...], int] = {}
        self._steps: dict[tuple[int, int], ReplicaTransition] = {}
        agent = members.ids[me]
        self._ids = members.ids
        replica = Replica(
            wire.committee, agent, members.signers[agent], SETTINGS, ReplicaStartState()
        )
        replica.step(Tick(0))
        self._first = _ReplicaState(replica, frozenset(), None, timed_out=False)

    def begin(self, *submissions: bytes) -> int:
        """Return the ID of the replica's state after it has received only ``submissions``."""
        state = self._first
        for submission in submissions:
            after = self._after(state, Submit(submission))
            assert after is not None, "nobody is accused for a submission"
            state = after
        return self._intern(state)

    def __len__(self) -> int:
        return len(self._states)

    def sent_ids(self, state: int) -> frozenset[int]:
        """Return the IDs of the messages that the replica has sent on its way to ``state``."""
        return self._states[state].sent_ids

    def decided(self, state: int) -> tuple[bytes, ...] | None:
        """Return the batch of submissions that the replica has executed in ``state``, or None."""
        return self._states[state].decided

    def view(self, state: int) -> int:
        """Return the view that the replica is in or is changing to in ``state``."""
        return self._states[state].replica.view

    def times_out(self, state: int) -> ReplicaTransition | None:
        """Return the state transition that a timeout causes in the replica.

        Return None if the model allows no timeout in ``state``. A replica may time out only once,
        in the first view.
        """
        known = self._states[state]
        if known.timed_out or known.replica.view or not known.replica.entered:
            return None
        return self._step(state, -1)

    def receive(self, state: int, message: int) -> ReplicaTransition:
        """Return the state transition that occurs when the replica in ``state`` receives ``message``."""
        found = self._steps.get((state, message))
        if found is None:
            replica, view = self._states[state].replica, self._wire.view_of[message]
            if view is not None and (view != replica.view or not replica.entered):
                # The replica would buffer or reject this vote. The model's network can deliver it
                # later.
                found = self._steps[state, message] = ReplicaTransition(
                    state, has_changed=False, is_visible=False
                )
            else:
                found = self._step(state, message)
        return found

    def _step(self, state: int, message: int) -> ReplicaTransition:
        known = self._states[state]
        if message < 0:
            event: Event = Tick(TIMEOUT_TICK_MS)
            known = known._replace(timed_out=True)
        else:
            sender, _, frame = self._wire.messages[message]
            event = Receive(self._ids[sender], frame)
        following = self._after(known, event)
        if message < 0 and following is not None and known.replica.busy:
            # Pre-votes only delay a view change, so the worst case is that a peer always agrees.
            agreement = encode_packet(PreVote(self._wire.committee.epoch, 1))
            following = self._after(following, Receive(self._ids[self.me - 1], agreement))
        # Ignore an accusation: its signed evidence is checked separately, and it has no other
        # effect.
        number = state if following is None else self._intern(following)
        following = self._states[number]
        before, after = known.replica, following.replica
        is_observable = (
            following.sent_ids != known.sent_ids
            or following.decided != known.decided
            or (before.view, before.entered) != (after.view, after.entered)
        )
        found = self._steps[state, message] = ReplicaTransition(
            number, number != state, is_observable
        )
        return found

    def _intern(self, state: _ReplicaState) -> int:
        timed_out = state.timed_out or state.replica.view > 0
        key = (replica_digest(state.replica), state.sent_ids, state.decided, timed_out)
        number = self._numbers.setdefault(key, len(self._states))
        if number == len(self._states):
            self._states.append(state)
        return number

    # --- effects -------------------------------------------------------------------------------

    def _after(self, state: _ReplicaState, event: Event) -> _ReplicaState | None:
        replica = copy_replica(state.replica)
        sent_ids, decided = set(state.sent_ids), state.decided
        for effect in replica.step(event):
            match effect:
                case Broadcast() | Send():
                    number = self._wire.number(self._sent(effect))
                    if number is not None:
                        sent_ids.add(number)
                case Execute() if effect.entry.sequence_number <= SLOTS:
                    objection = self._notary.objection_to_entry(effect.entry)
                    if objection:
                        raise Violation(
                            f"{self.me} executed an entry without a valid commit certificate: "
                            f"{objection}"
                        )
                    decided = effect.entry.batch
                case ReportEvidence():
                    return None
                case _:
                    pass
        if len(sent_ids) > len(state.sent_ids):
            self._check_words(sent_ids)
        return _ReplicaState(replica, frozenset(sent_ids), decided, state.timed_out)

    def _sent(self, effect: Broadcast | Send) -> ModelMessage:
        target = self._ids.index(effect.peer) if isinstance(effect, Send) else BROADCAST
        return ModelMessage(self.me, target, effect.frame)

    def _check_words(self, sent_ids: set[int]) -> None:
        """Check that the messages sent by an honest replica could not be used to prove it Byzantine."""
        words: dict[tuple[object, ...], bytes] = {}
        for number in sent_ids:
            packet = decode_packet(self._wire.messages[number].frame)
            assert isinstance(packet, (Vote, ProposalPacket)), "nothing else is kept"
            message = self._wire.committee.read(packet.frame)
            subject, content = subject_of(message), content_of(message)
            assert subject is not None, "every stored message has a subject"
            if words.setdefault(subject, content) != content:
                raise Violation(f"{self.me} signed two different {subject}")
            if bad_new_view(packet.frame, self._wire.committee, SETTINGS.window) is not None:
                raise Violation(f"{self.me} sent an invalid new-view message")
