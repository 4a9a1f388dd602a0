"""Spawning of child processes from one long-lived thread, so that they die with this process.

With PR_SET_PDEATHSIG the kernel kills a child when the *thread* that forked it exits. The
emulator's threads are short-lived, so a dedicated thread does all forks.
"""

import os
import queue
import subprocess
import threading
from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from pathlib import Path

from engine.core.process.parent_watch import die_with_parent_hook


@dataclass(frozen=True)
class SpawnRequest:
    """A process to start."""

    argv: tuple[str, ...]
    environment: Mapping[str, str]
    directory: Path
    """The working directory."""
    log: Path
    """The file to which stdout and stderr are appended."""


class _Spawner:
    """The thread that forks child processes, and its request queue."""

    def __init__(self) -> None:
        self._orders: queue.SimpleQueue[tuple[SpawnRequest, Future[subprocess.Popen[bytes]]]] = (
            queue.SimpleQueue()
        )
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def submit(self, start: SpawnRequest) -> subprocess.Popen[bytes]:
        with self._lock:
            if self._thread is None:
                self._thread = threading.Thread(target=self._work, name="spawner", daemon=True)
                self._thread.start()
        result: Future[subprocess.Popen[bytes]] = Future()
        self._orders.put((start, result))
        return result.result()

    def _work(self) -> None:
        while True:
            start, result = self._orders.get()
            try:
                result.set_result(_fork(start))
            except (OSError, ValueError) as error:
                result.set_exception(error)


def _fork(start: SpawnRequest) -> subprocess.Popen[bytes]:
    with start.log.open("ab") as output:
        return subprocess.Popen(
            start.argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env=dict(start.environment),
            cwd=start.directory,
            preexec_fn=die_with_parent_hook(os.getpid()),
            start_new_session=True,
        )


_SPAWNER = _Spawner()
"""A global, because the thread must live as long as the process."""


def spawn(start: SpawnRequest) -> subprocess.Popen[bytes]:
    """Start a child process that the kernel kills when this process exits.

    Raises:
        OSError: The process cannot be started.
    """
    return _SPAWNER.submit(start)
