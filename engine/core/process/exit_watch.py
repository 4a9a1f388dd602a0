"""Notification by the kernel when a process exits, so that its manager needs no frequent polling."""

import asyncio
import os
from collections.abc import Callable, Collection

from engine.core.process.descriptors import pidfd_open

MAX_WATCHED = 256
"""Limit for all watches together, because each watched process takes a file descriptor."""
_open: set[int] = set()


class ExitWatch:
    """Calls back when one of a set of processes exits."""

    def __init__(self, on_exit: Callable[[], object]) -> None:
        self._on_exit = on_exit
        self._descriptors: dict[int, int] = {}

    def follow(self, pids: Collection[int]) -> bool:
        """Watch exactly ``pids``, and return whether all of them can be watched."""
        for pid in self._descriptors.keys() - pids:
            self._forget(pid)
        for pid in set(pids) - self._descriptors.keys():
            if pid <= 1 or len(_open) >= MAX_WATCHED:
                continue
            try:
                self._descriptors[pid] = pidfd_open(pid)
            except OSError:  # It has exited, or the kernel is older than 5.3.
                continue
            _open.add(self._descriptors[pid])
            asyncio.get_running_loop().add_reader(self._descriptors[pid], self._exited, pid)
        return self._descriptors.keys() >= set(pids)

    def close(self) -> None:
        """Stop watching."""
        self.follow(())

    def _exited(self, pid: int) -> None:
        self._forget(pid)
        self._on_exit()

    def _forget(self, pid: int) -> None:
        descriptor = self._descriptors.pop(pid)
        asyncio.get_running_loop().remove_reader(descriptor)
        _open.discard(descriptor)
        os.close(descriptor)
