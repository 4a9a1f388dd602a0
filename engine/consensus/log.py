"""The in-memory PBFT message log: the proposals and votes since the last stable checkpoint.

It has one slot for each sequence number, up to a limit (the high watermark).
"""

from collections.abc import Callable, Iterator

import msgspec

from engine.consensus.clients import Key
from engine.consensus.messages import AnyMessage, Ballot, Batch, PreparedCertificate
from engine.core.types import LedgerEntry

IsSigned = Callable[[bytes, AnyMessage], bool]
"""Function that checks whether a message's named sender signed the frame that it was decoded from."""

MAX_ACCEPTED_PER_SLOT = 4
"""Maximum number of batches, from different views, that one slot keeps."""


class LogSlot(msgspec.Struct, gc=False):
    """The PBFT proposal and votes for one sequence number.

    Votes are reset when the view changes, but the proof that a quorum accepted a proposal is kept.
    """

    number: int
    opened_ms: int
    header: Ballot | None = None
    """The PRE-PREPARE accepted in this view."""
    first_header: Ballot | None = None
    """The first PRE-PREPARE that this view's primary signed, accepted or not. A second one is evidence."""
    prepares: dict[int, Ballot] = {}
    commits: dict[int, Ballot] = {}
    own: dict[str, Ballot] = {}
    """This replica's own votes in this view, by kind. It never signs a second vote of the same kind."""
    accepted: dict[bytes, bytes] = {}
    """The PRE-PREPAREs most recently accepted in any view, by batch digest.

    Their batches are kept because a later view may have to propose one again, and the replica that
    proved it may be down or faulty.
    """
    proof: PreparedCertificate | None = None
    proof_view: int = -1
    proof_digest: bytes = b""
    """The prepared certificate of the highest view."""
    entry: LedgerEntry | None = None
    """The resulting entry, once the slot is committed."""
    keys: tuple[Key, ...] = ()
    """The keys of the submissions in this view's batch."""
    shown_to: frozenset[int] = frozenset()
    """The peers that were sent our PRE-PREPARE because they voted for a different batch."""
    forwarded_votes: frozenset[tuple[str, int]] = msgspec.field(name="told_on", default=frozenset())
    """The votes for a different batch, as (kind, replica), that were forwarded to all peers."""
    resend_at_ms: int = 0
    resend_delay_ms: int = msgspec.field(name="resend_pause_ms", default=0)

    def accept(self, digest: bytes, frame: bytes) -> None:
        """Record an accepted PRE-PREPARE, evicting the oldest if there are too many."""
        self.accepted.pop(digest, None)
        self.accepted[digest] = frame
        if len(self.accepted) > MAX_ACCEPTED_PER_SLOT:
            del self.accepted[next(iter(self.accepted))]

    def enter_view(self, now_ms: int) -> None:
        """Discard the votes of the previous view."""
        self.opened_ms = now_ms
        self.header = self.first_header = None
        self.prepares.clear()
        self.commits.clear()
        self.own.clear()
        self.keys = ()
        self.shown_to = frozenset()
        self.forwarded_votes = frozenset()
        self.resend_at_ms = self.resend_delay_ms = 0

    def digests(self) -> Iterator[bytes]:
        """Yield the hashes of the proposed batches that must be kept for this sequence number."""
        for ballot in (self.header, self.first_header):
            if ballot is not None:
                yield ballot.digest
        yield from self.accepted
        if self.proof is not None:
            yield self.proof_digest


def certificate_of(
    votes: dict[int, Ballot], digest: bytes, wanted: int, is_signed: IsSigned
) -> tuple[bytes, ...]:
    """Return the requested number of validly signed votes for a hash, or ``()`` if there are too few.

    Signatures that were not verified on arrival are verified here, only as many as needed.
    """
    found: list[bytes] = []
    for ballot in votes.values():
        if ballot.digest == digest and (
            ballot.vote is None or is_signed(ballot.frame, ballot.vote)
        ):
            found.append(ballot.frame)
            if len(found) == wanted:
                return tuple(found)
    return ()


class Log:
    """The PBFT state of each sequence number after the last stable checkpoint, with its batch."""

    def __init__(self, window: int, null_digest: bytes, low: int = 0) -> None:
        """Start an empty PBFT message log that accepts a window of sequence numbers above the low watermark.

        ``null_digest`` is the hash of the empty batch, which is always available.
        """
        self._window = window
        self._null_digest = null_digest
        self.low = low
        self.high = low + window
        """The highest sequence number that may be used now."""
        self.last: int | None = None
        """The last sequence number of this epoch, or None while unknown. Nothing above it is voted on."""
        self.slots: dict[int, LogSlot] = {}
        self._top = low
        """Upper bound on the numbers of the existing slots."""
        self.batches: dict[bytes, Batch] = {null_digest: ()}

    def end_at(self, last: int | None) -> None:
        """Set the last sequence number of this epoch, or None if it is unknown."""
        self.last = last
        self._bound()

    def _bound(self) -> None:
        high = self.low + self._window
        self.high = high if self.last is None else min(high, self.last)

    def slot(self, number: int, now_ms: int) -> LogSlot | None:
        """Return the voting state for sequence number ``number``, creating it if needed.

        Return None if the number is outside the range that is currently open for voting.
        """
        if not self.low < number <= self.high:
            return None
        found = self.slots.get(number)
        if found is None:
            found = self.slots[number] = LogSlot(number, now_ms)
            self._top = max(self._top, number)
        return found

    def undecided(self, executed: int) -> Iterator[LogSlot]:
        """Yield, in order, the slots after the last executed entry that have a proposal but are not committed."""
        for number in range(max(executed, self.low) + 1, self._top + 1):
            slot = self.slots.get(number)
            if slot is not None and slot.entry is None and slot.header is not None:
                yield slot

    def keys_in_flight(self, executed: int, but: int) -> set[Key]:
        """Return the IDs of the submissions that are proposed in this view but not executed yet.

        The caller passes the last executed sequence number, and can exclude the proposal at one
        sequence number (``but``).
        """
        above = range(max(executed, self.low) + 1, self._top + 1)
        slots = (self.slots.get(number) for number in above if number != but)
        return {key for slot in slots if slot is not None for key in slot.keys}

    def enter_view(self, now_ms: int) -> None:
        """Discard the votes of the previous PBFT view. Keep the prepared certificates and their batches."""
        for slot in self.slots.values():
            slot.enter_view(now_ms)
        self._drop_batches()

    def collect(self, stable: int) -> None:
        """Discard the votes and proposals up to the sequence number of the stable checkpoint."""
        self.low = max(self.low, stable)
        self._bound()
        for number in [number for number in self.slots if number <= self.low]:
            del self.slots[number]
        self._drop_batches()

    def _drop_batches(self) -> None:
        needed = {digest for slot in self.slots.values() for digest in slot.digests()}
        needed.add(self._null_digest)
        self.batches = {key: value for key, value in self.batches.items() if key in needed}
