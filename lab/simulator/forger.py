"""Generation of all messages that a Byzantine replica could send, for the model checker.

The model covers one log position and two views. The replica uses its own key and the messages it
has seen. It can vote for anything, send any view change that it can prove and, as primary, start
the view from any quorum of view changes. Messages that would be rejected (forged signatures,
unproven claims) are omitted; other tests check that rejecting them has no effect.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations

from engine.consensus.digests import batch_digest
from engine.consensus.messages import (
    Batch,
    Batches,
    Commit,
    NewView,
    Packet,
    Prepare,
    PreparedCertificate,
    PrePrepare,
    ProposalPacket,
    StableCheckpoint,
    ViewChange,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.consensus.view_change import select
from engine.core.signing import Signer
from lab.simulator.replica_states import BROADCAST, ModelMessage, ModelMessageTable

SLOT = 1


class Forger:
    """Generates every message that the Byzantine replica could send, for the model checker.

    Messages are identified by their ID in a ``ModelMessageTable``.
    """

    def __init__(
        self, wire: ModelMessageTable, signer: Signer, me: int, batches: Sequence[Batch]
    ) -> None:
        """Set up the message generator for the Byzantine replica with the given index.

        ``batches`` are the batches of submissions that the replica can propose or vote for.
        """
        self._wire = wire
        self._signer = signer
        self._me = me
        self._committee = wire.committee
        self._head = (self._committee.cluster, self._committee.epoch)
        self._batches = {batch_digest(*self._head, batch): batch for batch in batches}
        self._genesis = StableCheckpoint(0, self._committee.cluster, ())
        self._always = frozenset(self._numbers(self._unasked()))
        self._after: dict[frozenset[int], frozenset[int]] = {}

    def digest(self, batch: Batch) -> bytes:
        """Return the hash of a batch of submissions. Replicas vote on this hash."""
        return batch_digest(*self._head, batch)

    def words(self, sent_ids: frozenset[int]) -> frozenset[int]:
        """Return the IDs of all messages that the Byzantine replica can send.

        They depend on the messages that the honest replicas have sent so far, whose IDs are given.
        """
        source_ids = frozenset(it for it in sent_ids if self._is_forgeable_from(it))
        found = self._after.get(source_ids)
        if found is None:
            found = self._always | frozenset(self._numbers(self._proved(source_ids)))
            self._after[source_ids] = found
        return found

    def _numbers(self, packets: Iterable[Packet]) -> Iterator[int]:
        for packet in packets:
            number = self._wire.number(ModelMessage(self._me, BROADCAST, encode_packet(packet)))
            assert number is not None, (
                "the Byzantine replica sends messages for only one log position"
            )
            yield number

    def _is_forgeable_from(self, number: int) -> bool:
        """Check whether the Byzantine replica can build new messages from the message with this ID.

        This is true of view changes, and of proposals and prepare votes in view 0.
        """
        view, packet = self._wire.view_of[number], decode_packet(self._wire.messages[number].frame)
        if isinstance(packet, ProposalPacket):
            return view == 0
        assert isinstance(packet, Vote), "nothing else is signed"
        message = self._committee.read(packet.frame)
        return (isinstance(message, Prepare) and view == 0) or isinstance(message, ViewChange)

    # --- messages ---------------------------------------------------------------------------------

    def _unasked(self) -> Iterator[Packet]:
        for view in (0, 1):
            leads = self._committee.primary_of(view) == self._me
            for digest, batch in self._batches.items():
                if leads:
                    header = PrePrepare(*self._head, self._me, view, SLOT, digest)
                    yield ProposalPacket(self._sign(header), batch)
                else:
                    yield Vote(self._sign(Prepare(*self._head, self._me, view, SLOT, digest)))
                yield Vote(self._sign(Commit(*self._head, self._me, view, SLOT, digest)))
        for batch in self._batches.values():
            # Any replica may supply a batch that another one lacks.
            yield Batches((batch,))

    def _proved(self, sent_ids: frozenset[int]) -> Iterator[Packet]:
        own = [self._view_change(proofs) for proofs in self._proofs(sent_ids)]
        yield from (Vote(self._sign(it)) for it in own)
        if self._committee.primary_of(1) != self._me:
            return
        others = [
            (message, frame)
            for message, frame in map(self._read, sorted(sent_ids))
            if isinstance(message, ViewChange)
        ]
        by_others = self._committee.quorum - 1
        for mine in own:
            for chosen in combinations(others, by_others):
                yield from self._beginnings([(mine, self._sign(mine)), *chosen])
        for chosen in combinations(others, by_others + 1):
            yield from self._beginnings(list(chosen))

    def _proofs(self, sent_ids: frozenset[int]) -> Iterator[tuple[PreparedCertificate, ...]]:
        """Yield each set of prepared certificates that the Byzantine replica can put in a view change.

        A set is either empty or holds the certificate of one batch that was prepared in view 0.
        """
        yield ()
        primary, needed = self._committee.primary_of(0), self._committee.quorum - 1
        known = [self._read(number) for number in sorted(sent_ids | self._always_signed())]
        for digest in self._batches:
            headers = [
                frame
                for it, frame in known
                if isinstance(it, PrePrepare) and it.digest == digest and it.view == 0
            ]
            votes = {
                it.replica: frame
                for it, frame in known
                if isinstance(it, Prepare) and it.digest == digest and it.view == 0
            }
            if headers and len(votes) >= needed and primary not in votes:
                chosen = [votes[replica] for replica in sorted(votes)][:needed]
                yield (PreparedCertificate(headers[0], tuple(chosen)),)

    def _beginnings(self, votes: list[tuple[ViewChange, bytes]]) -> Iterator[Packet]:
        """Yield two NEW-VIEW messages for the view change ``votes``: one correct and one contradictory."""
        votes = sorted(votes, key=lambda it: it[0].replica)
        plan = select([vote for vote, _ in votes], self._committee)
        frames = tuple(frame for _, frame in votes)
        follows = [digest for _, digest in plan.slots]
        lie = [next(digest for digest in self._batches if [digest] != follows)]
        for digests in (follows, lie):
            headers = tuple(
                self._sign(PrePrepare(*self._head, self._me, 1, SLOT + offset, digest))
                for offset, digest in enumerate(digests)
            )
            yield Vote(self._sign(NewView(*self._head, self._me, 1, frames, headers)))

    def _view_change(self, proofs: tuple[PreparedCertificate, ...]) -> ViewChange:
        return ViewChange(*self._head, self._me, 1, self._genesis, proofs)

    def _always_signed(self) -> frozenset[int]:
        return frozenset(it for it in self._always if self._wire.view_of[it] is not None)

    def _read(self, number: int) -> tuple[object, bytes]:
        packet = decode_packet(self._wire.messages[number].frame)
        assert isinstance(packet, (Vote, ProposalPacket)), "only what is signed is read"
        return self._committee.read(packet.frame), packet.frame

    def _sign(self, message: PrePrepare | Prepare | Commit | ViewChange | NewView) -> bytes:
        return self._committee.sign(self._signer, message)
