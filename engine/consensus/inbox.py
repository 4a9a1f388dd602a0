"""Incoming messages, in one bounded queue per source and dequeued fairly. No I/O."""

from collections import deque
from collections.abc import Hashable, Iterator


class Inbox[Sender: Hashable]:
    """Per-source queues, limited in messages and bytes. On overflow, new messages are dropped and counted."""

    def __init__(self, max_messages: int = 1024, max_bytes: int = 8 << 20) -> None:
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self._waiting: dict[Sender, deque[tuple[bytes, int]]] = {}
        """The non-empty queues, by source."""
        self._bytes: dict[Sender, int] = {}
        self.dropped = 0

    def put(self, source: Sender, payload: bytes, received_ns: int) -> bool:
        """Queue a message. Return False if its source's queue is full."""
        waiting = self._waiting.get(source) or deque()
        size = self._bytes.get(source, 0) + len(payload)
        if len(waiting) >= self._max_messages or size > self._max_bytes:
            self.dropped += 1
            return False
        waiting.append((payload, received_ns))
        self._waiting[source] = waiting
        self._bytes[source] = size
        return True

    def take(self, each: int) -> Iterator[tuple[Sender, bytes, int]]:
        """Dequeue up to the given number of messages from every source, oldest first."""
        for source in list(self._waiting):
            waiting = self._waiting[source]
            for _ in range(min(each, len(waiting))):
                payload, received_ns = waiting.popleft()
                self._bytes[source] -= len(payload)
                yield source, payload, received_ns
            if not waiting:
                del self._waiting[source]

    def __bool__(self) -> bool:
        return bool(self._waiting)
