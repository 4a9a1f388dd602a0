"""Background work that several users in one process share, such as the watches of a namespace."""

import asyncio
from collections.abc import Callable, Generator, Hashable
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Protocol

LINGER_S = 20.0
"""How long a worker outlives its last user. The actuator reopens its readers at each fleet change."""


class Worker(Protocol):
    """An object that needs a background task."""

    async def run(self) -> None:
        """Work until cancelled."""
        ...


@dataclass
class _Entry[W: Worker]:
    worker: W
    task: asyncio.Task[None]
    users: int = 0
    ending: asyncio.TimerHandle | None = None


class SharedWorkers[W: Worker]:
    """One running worker for each key that is in use."""

    def __init__(self) -> None:
        self._entries: dict[Hashable, _Entry[W]] = {}

    @contextmanager
    def use(self, key: Hashable, create: Callable[[], W]) -> Generator[W]:
        """Yield the worker for ``key``. If there is none, create it and start it."""
        loop = asyncio.get_running_loop()
        key = (loop, key)
        entry = self._entries.get(key)
        if entry is None or entry.task.done() or entry.task.cancelling():
            worker = create()
            entry = self._entries[key] = _Entry(worker, loop.create_task(worker.run()))
            entry.task.add_done_callback(lambda task: self._forget(key, task))
        if entry.ending is not None:
            entry.ending.cancel()
        entry.users += 1
        try:
            yield entry.worker
        finally:
            entry.users -= 1
            if not entry.users:
                entry.ending = loop.call_later(LINGER_S, entry.task.cancel)

    def in_use(self) -> list[W]:
        """Return the workers that have users."""
        return [it.worker for it in self._entries.values() if it.users]

    def _forget(self, key: Hashable, task: asyncio.Task[None]) -> None:
        if key in self._entries and self._entries[key].task is task:
            del self._entries[key]
