"""Cache of signed messages, so that none is decoded or has its signature checked twice. No I/O.

A VIEW-CHANGE repeats votes that were already seen, and a batch repeats submissions that arrived
separately. The cache is bounded in memory, and an evicted message is verified again.
"""

from itertools import islice

MAX_CACHE_BYTES = 8 << 20
"""Memory limit of the cache: several times all the votes of two windows with seven replicas."""
ENTRY_OVERHEAD_BYTES = 300
"""Estimated memory for a decoded value and its cache slot. A vote, the usual case, takes 271 bytes."""


class VerifiedFrameCache[DecodedT]:
    """A cache from the bytes of messages with a verified signature to their decoded values.

    When it is full, the older half is evicted.
    """

    def __init__(self, max_bytes: int = MAX_CACHE_BYTES) -> None:
        self._known: dict[bytes, DecodedT] = {}
        self._room = max_bytes
        self.get = self._known.get
        """Return the decoded value of a frame, or None if the frame is not cached."""

    def __len__(self) -> int:
        """Return the number of cached frames."""
        return len(self._known)

    def clear(self) -> None:
        """Evict all messages."""
        self._room += sum(len(it) + ENTRY_OVERHEAD_BYTES for it in self._known)
        self._known.clear()

    def keep(self, frame: bytes, meaning: DecodedT) -> None:
        """Cache the decoded value of a message whose signature was verified.

        The message must not be cached yet.
        """
        self._known[frame] = meaning
        self._room -= len(frame) + ENTRY_OVERHEAD_BYTES
        while self._room < 0:
            # Evict in bulk, because finding a dict's first key scans past all deleted entries.
            for oldest in tuple(islice(self._known, len(self._known) // 2 or 1)):
                del self._known[oldest]
                self._room += len(oldest) + ENTRY_OVERHEAD_BYTES
