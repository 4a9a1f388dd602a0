"""Tracking of submissions: those already in the ledger, to drop duplicates, and those waiting."""

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from heapq import heappop, heappush

import msgspec

from engine.core.codec import Malformed, make_signed_decoder
from engine.core.types import AuthorId, Digest, LedgerEntry, Submission

Key = tuple[AuthorId, int]
"""The unique ID of a submission: (author, counter)."""

REMEMBERED_PER_AUTHOR = 1024
"""Number of counters kept per author. Older ones count as ordered; no author has this many in flight."""


class SubmissionHeader(
    msgspec.Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True
):
    """A ``Submission`` whose operations are left undecoded, since consensus does not interpret them."""

    cluster: Digest
    epoch: int
    author: AuthorId
    counter: int
    operations: msgspec.Raw


SubmissionKeyLookup = Callable[[bytes], Key | None]
"""Cache lookup that returns the key of an already decoded frame, or None."""

open_submission_header = make_signed_decoder(SubmissionHeader)
"""Decode the header of the submission in a frame. Raises ``Malformed`` if it is invalid."""
_open_submission = make_signed_decoder(Submission)


def submission_in(frame: bytes) -> Submission:
    """Decode the whole submission in ``frame`` without verifying its signature.

    Raises:
        Malformed: The frame does not contain a submission.
    """
    return _open_submission(frame)


def _no_cached_key(_frame: bytes) -> None:
    return None


class AuthorCounters(msgspec.Struct, frozen=True):
    """The counters of one author's submissions that are in the ledger, in serializable form."""

    author: AuthorId
    floor: int
    counters: tuple[int, ...]
    """The remembered counters, lowest first."""
    numbers: tuple[int, ...]
    """The sequence number at which each counter was ordered."""


class ClientTable:
    """A record of which submissions are already in the ledger, used to drop duplicates.

    It is derived from the ledger alone. A submission can appear in the ledger twice, because two
    views may both have put it in a batch. Only the first occurrence takes effect, and ``fresh`` is
    the single place that decides this.
    """

    def __init__(self) -> None:
        self._ordered: dict[AuthorId, dict[int, int]] = {}
        self._lowest: dict[AuthorId, list[int]] = {}
        """Each author's counters as a heap, so that the lowest is evicted first."""
        self._floor: dict[AuthorId, int] = {}

    def kept(self) -> tuple[AuthorCounters, ...]:
        """Export each author's recorded submission counters, in a deterministic order."""
        found = []
        for author in sorted(self._ordered):
            pairs = sorted(self._ordered[author].items())
            counters, numbers = zip(*pairs, strict=True)
            found.append(AuthorCounters(author, self.floor(author), counters, numbers))
        return tuple(found)

    @classmethod
    def knowing(cls, kept: Iterable[AuthorCounters]) -> ClientTable:
        """Rebuild the record of committed submissions from the counters that ``kept()`` exported."""
        table = cls()
        for it in kept:
            table._ordered[it.author] = dict(zip(it.counters, it.numbers, strict=True))
            table._lowest[it.author] = list(it.counters)  # A sorted list is a valid heap.
            if it.floor >= 0:
                table._floor[it.author] = it.floor
        return table

    def number_of(self, key: Key) -> int | None:
        """Return the sequence number of the ledger entry that holds the submission with this key, or None."""
        return self._ordered.get(key[0], {}).get(key[1])

    def knows(self, key: Key) -> bool:
        """Check whether the submission with this key is in the ledger, or is so old that it counts as a duplicate."""
        author, counter = key
        counters = self._ordered.get(author)
        return counters is not None and (
            counter in counters or counter <= self._floor.get(author, -1)
        )

    def floor(self, author: AuthorId) -> int:
        """Return the counter at or below which all submissions of ``author`` count as duplicates."""
        return self._floor.get(author, -1)

    def newest(self, author: AuthorId) -> int:
        """Return the highest counter among the submissions of ``author`` in the ledger, or 0."""
        return max(self._ordered.get(author, {}), default=0)

    def note(
        self, entry: LedgerEntry, known: SubmissionKeyLookup = _no_cached_key
    ) -> tuple[Key, ...]:
        """Record the next ledger entry, and return the (author, counter) keys of its new submissions.

        A cache lookup (``known``) avoids decoding a submission again.
        """
        return tuple(self._fresh(entry, known))

    def fresh(self, entry: LedgerEntry) -> tuple[Submission, ...]:
        """Record the next ledger entry, and return its submissions except duplicates and malformed ones."""
        return tuple(submission for submission, _ in self.fresh_frames(entry))

    def fresh_frames(
        self, entry: LedgerEntry, known: SubmissionKeyLookup = _no_cached_key
    ) -> tuple[tuple[Submission, bytes], ...]:
        """Record the next ledger entry, and return each new submission with its signed, encoded form."""
        found = []
        for frame in self._fresh(entry, known).values():
            with suppress(Malformed):
                found.append((submission_in(frame), frame))
        return tuple(found)

    def _fresh(self, entry: LedgerEntry, known: SubmissionKeyLookup) -> dict[Key, bytes]:
        found = {}
        for frame in entry.batch:
            key = known(frame)
            if key is None:
                try:
                    heading = open_submission_header(frame)
                except Malformed:
                    continue  # A quorum ordered this frame, but it has no readable author.
                key = heading.author, heading.counter
            if not self.knows(key):
                self._keep(key, entry.sequence_number)
                found[key] = frame
        return found

    def _keep(self, key: Key, sequence_number: int) -> None:
        author, counter = key
        counters = self._ordered.setdefault(author, {})
        lowest = self._lowest.setdefault(author, [])
        counters[counter] = sequence_number
        heappush(lowest, counter)
        if len(counters) > REMEMBERED_PER_AUTHOR:
            forgotten = heappop(lowest)
            del counters[forgotten]
            self._floor[author] = forgotten


class PendingSubmission(msgspec.Struct, gc=False):
    """A submission that is waiting to be committed to the ledger."""

    frame: bytes
    since_ms: int
    proposed: bool = False
    """Whether it is in a batch of the current view, so that the primary does not propose it again."""
    relayed_ms: int = 0
    relay_delay_ms: int = msgspec.field(name="relay_pause_ms", default=0)
    """Delay until the next relay. 0 before the first relay, which goes to the primary; later ones go to all."""


@dataclass
class SubmissionQueue:
    """The submissions that await consensus, oldest first. Bounded in total and per author."""

    max_submissions: int
    max_per_author: int
    max_bytes_per_author: int
    waiting: dict[Key, PendingSubmission] = field(default_factory=dict)
    unproposed: int = 0
    """Number of submissions that are not in any batch of the current view."""
    _by_author: dict[AuthorId, int] = field(default_factory=dict)
    _bytes: dict[AuthorId, int] = field(default_factory=dict)
    """Total size of each author's pending submissions."""

    def add(self, key: Key, frame: bytes, now_ms: int) -> bool:
        """Queue a submission. Return False if a limit is reached."""
        author = key[0]
        count = self._by_author.get(author, 0)
        size = self._bytes.get(author, 0) + len(frame)
        if len(self.waiting) >= self.max_submissions or count >= self.max_per_author:
            return False
        if size > self.max_bytes_per_author:
            return False
        self.waiting[key] = PendingSubmission(frame, now_ms)
        self.unproposed += 1
        self._by_author[author] = count + 1
        self._bytes[author] = size
        return True

    def discard(self, key: Key) -> None:
        """Remove a submission if it is queued."""
        item = self.waiting.pop(key, None)
        if item is not None:
            self.unproposed -= not item.proposed
            self._by_author[key[0]] -= 1
            self._bytes[key[0]] -= len(item.frame)

    def discard_up_to(self, author: AuthorId, floor: int) -> None:
        """Remove the queued submissions of ``author`` whose counter is at most ``floor``."""
        if floor < 0 or not self._by_author.get(author):
            return
        for key in [key for key in self.waiting if key[0] == author and key[1] <= floor]:
            self.discard(key)

    def mark(self, keys: Iterable[Key]) -> None:
        """Mark the submissions with these keys as already proposed in the current PBFT view."""
        for key in keys:
            if (item := self.waiting.get(key)) is not None:
                self.unproposed -= not item.proposed
                item.proposed = True

    def enter_view(self) -> None:
        """Mark all submissions as not yet proposed, at the start of a new view."""
        for item in self.waiting.values():
            item.proposed = False
        self.unproposed = len(self.waiting)

    def cut(self, count: int, size: int) -> tuple[tuple[Key, ...], tuple[bytes, ...]]:
        """Return the keys and the bytes of the oldest submissions that have not been proposed yet.

        They form the next batch, which has at most ``count`` submissions and ``size`` bytes.
        """
        keys: list[Key] = []
        frames: list[bytes] = []
        for key, item in self.waiting.items():
            if item.proposed:
                continue
            if len(frames) == count or len(item.frame) > size:
                break
            size -= len(item.frame)
            keys.append(key)
            frames.append(item.frame)
        return tuple(keys), tuple(frames)
