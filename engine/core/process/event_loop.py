"""An event loop that serves only a few sockets per iteration, so that many clients cannot delay timers.

asyncio handles all ready sockets before it checks its timers again, so a thousand UI clients that
send at once would stall the engine for 30 ms. The kernel returns ready sockets round-robin, so no
socket is starved.
"""

import asyncio
import os
import select
import selectors
from collections.abc import Coroutine
from typing import Any

MAX_SOCKETS_PER_ITERATION = 8
"""A socket takes about 30 us, or 1 ms with a malicious client. This limit bounds the delay of timers."""


class BoundedEpollSelector(selectors.EpollSelector):
    """An epoll selector that returns at most ``MAX_SOCKETS_PER_ITERATION`` sockets per call."""

    def __init__(self) -> None:
        super().__init__()
        # Duplicate the epoll descriptor, because the base class's epoll object is private.
        self._same = select.epoll.fromfd(os.dup(self.fileno()))

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Return the ready sockets with their events, or an empty list after ``timeout`` seconds."""
        wait_s = None if timeout is None else max(timeout, 0.0)
        keys = self.get_map()
        found = []
        for descriptor, ready in self._same.poll(wait_s, MAX_SOCKETS_PER_ITERATION):
            key = keys[descriptor]
            # An error or a hang-up sets neither bit, and wakes both readers and writers.
            events = (selectors.EVENT_WRITE if ready & ~select.EPOLLIN else 0) | (
                selectors.EVENT_READ if ready & ~select.EPOLLOUT else 0
            )
            if events & key.events:
                found.append((key, events & key.events))
        return found

    def close(self) -> None:
        """Close both epoll descriptors."""
        self._same.close()
        super().close()


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run ``main`` like ``asyncio.run``, but with a limit on the sockets served per iteration."""
    with asyncio.Runner(loop_factory=_loop) as runner:
        return runner.run(main)


def _loop() -> asyncio.AbstractEventLoop:
    return asyncio.SelectorEventLoop(BoundedEpollSelector())
