"""In-process bus for tests. Its queue is bounded like that of the real bus."""

import asyncio
from collections import deque

from engine.consensus.bus.subjects import matches
from engine.core.interfaces import Handler

MAX_QUEUED = 4096
"""Maximum number of messages per event loop iteration. Further messages are dropped."""


class MemoryBus:
    """Delivers messages in order to every matching subscription. Create it in a running event loop."""

    def __init__(self) -> None:
        self._subscriptions: list[tuple[str, Handler]] = []
        self._waiting: deque[tuple[str, bytes]] = deque()
        self._dropped = 0

    async def publish(self, subject: str, payload: bytes) -> None:
        """Send ``payload`` to the current subscribers of ``subject``. Without any, it is lost."""
        if len(self._waiting) >= MAX_QUEUED:
            self._dropped += 1
            return
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._deliver)
        self._waiting.append((subject, payload))

    def _deliver(self) -> None:
        # Messages that a handler publishes are delivered in the next loop iteration.
        waiting, self._waiting = self._waiting, deque()
        for subject, payload in waiting:
            for pattern, handler in list(self._subscriptions):
                if matches(pattern, subject):
                    handler(subject, payload)

    async def subscribe(self, subject: str, handler: Handler) -> None:
        """Call ``handler`` for each message on ``subject``, in order of arrival."""
        self._subscriptions.append((subject, handler))

    @property
    def dropped(self) -> int:
        """Number of messages dropped because the queue was full."""
        return self._dropped

    async def close(self) -> None:
        """Stop all subscriptions."""
        self._subscriptions.clear()
