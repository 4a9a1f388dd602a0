"""Bounded queue for telemetry that was received but is not processed yet. No I/O."""

from collections import deque
from typing import TYPE_CHECKING

from engine.observe.telemetry.records import Batch, Record

if TYPE_CHECKING:
    from collections.abc import Callable

MAX_WAITING = 50_000
"""Maximum number of queued records: one second of a large fleet, or some ten megabytes."""


class Intake:
    """Queue of received records that have not been processed yet.

    A batch is accepted or rejected as a whole, so a sender can retry it without creating duplicates.
    """

    def __init__(self, limit: int = MAX_WAITING) -> None:
        self.taken = 0
        """Number of records accepted so far."""
        self.rejected = 0
        """Number of invalid records in accepted batches."""
        self.refused = 0
        """Number of batches rejected because the queue was full."""
        self.on_offer: Callable[[], object] = lambda: None
        """Called when a batch arrives."""
        self._limit = limit
        self._waiting: deque[Record] = deque()
        self._urgent: deque[Record] = deque()

    def __len__(self) -> int:
        return len(self._waiting) + len(self._urgent)

    def offer(self, batch: Batch, *, urgent: bool = False) -> bool:
        """Add ``batch`` to the queue, or return False if the queue is full.

        An empty queue accepts a batch of any size, because a retry would not make it smaller.
        ``urgent`` batches have a separate queue, which is drained first.
        """
        self.on_offer()
        queue = self._urgent if urgent else self._waiting
        if queue and len(queue) + len(batch.records) > self._limit:
            self.refused += 1
            return False
        queue.extend(batch.records)
        self.taken += len(batch.records)
        self.rejected += batch.rejected
        return True

    def take(self, limit: int = MAX_WAITING) -> list[Record]:
        """Remove and return all urgent records from the queue, then up to the given number of others, oldest first."""
        urgent = list(self._urgent)
        self._urgent.clear()
        return urgent + [self._waiting.popleft() for _ in range(min(limit, len(self._waiting)))]
