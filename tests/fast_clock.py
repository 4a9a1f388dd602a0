"""A clock that runs fast while the event loop is idle, so minutes of waiting take a second.

Sockets are real. Work takes its real time, so a slow or busy machine is no closer to a deadline
than without this clock. Use it only if all participants are in the event loop, threads, or
processes that the loop started. The clock runs at normal speed while any of them is working.
"""

import asyncio
import selectors
import threading
import time
from asyncio.base_events import BaseEventLoop
from collections.abc import Generator
from typing import Any

import pytest

FASTER = 50
"""Speed-up factor. A packet delayed by a millisecond still arrives well before any deadline."""
POLL_S = 0.001
"""The selector's minimum timeout."""
LISTENS = "listens"
"""The name for a thread that only waits for connections."""

_monotonic_ns, _time_ns = time.monotonic_ns, time.time_ns
_select = selectors.DefaultSelector.select
_run_in_executor, _subprocess_exec = BaseEventLoop.run_in_executor, BaseEventLoop.subprocess_exec


class FastClock:
    """The system clocks, advanced by all the waiting time that was skipped."""

    def __init__(self) -> None:
        self.ahead_ns = 0
        self.jobs = list[asyncio.Future[Any]]()
        self.children = list[asyncio.SubprocessTransport]()
        self._threads_before = set(threading.enumerate())

    def monotonic_ns(self) -> int:
        return _monotonic_ns() + self.ahead_ns

    def monotonic(self) -> float:
        return self.monotonic_ns() / 1e9

    def time_ns(self) -> int:
        return _time_ns() + self.ahead_ns

    def time(self) -> float:
        return self.time_ns() / 1e9

    def wait(self, selector: selectors.DefaultSelector, timeout_s: float | None) -> Any:
        """Return the events of ``selector`` within ``timeout_s`` of accelerated time."""
        if not timeout_s or self._is_held():
            return _select(selector, timeout_s)
        sleep_s = min(timeout_s / FASTER, POLL_S)
        if ready := _select(selector, 0):
            return ready
        time.sleep(sleep_s)
        if ready := _select(selector, 0):
            return ready
        self.ahead_ns += round(sleep_s * (FASTER - 1) * 1e9)
        return []

    def _is_held(self) -> bool:
        if threading.current_thread() is not threading.main_thread():
            return True
        self.jobs = [it for it in self.jobs if not it.done()]
        self.children = [it for it in self.children if it.get_returncode() is None]
        return bool(self.jobs or self.children) or any(map(self._is_at_work, threading.enumerate()))

    def _is_at_work(self, thread: threading.Thread) -> bool:
        """Check whether ``thread`` is a worker that the test started.

        The loop's pool threads are excluded, because their jobs are counted. So are listener
        threads, which pass each connection to a new thread.
        """
        is_waiting = thread.name.startswith("asyncio_") or thread.name == LISTENS
        return thread not in self._threads_before and not is_waiting


@pytest.fixture
def fast_time(monkeypatch: pytest.MonkeyPatch) -> Generator[FastClock]:
    """Accelerate event loops and the clocks of ``time`` during this test."""
    hurry = FastClock()

    def select(selector: selectors.DefaultSelector, timeout: float | None = None) -> Any:
        return hurry.wait(selector, timeout)

    def run_in_executor(*arguments: Any) -> asyncio.Future[Any]:
        hurry.jobs.append(job := _run_in_executor(*arguments))
        return job

    async def subprocess_exec(*arguments: Any, **named: Any) -> Any:
        transport, protocol = await _subprocess_exec(*arguments, **named)
        hurry.children.append(transport)
        return transport, protocol

    monkeypatch.setattr(selectors.DefaultSelector, "select", select)
    monkeypatch.setattr(BaseEventLoop, "run_in_executor", run_in_executor)
    monkeypatch.setattr(BaseEventLoop, "subprocess_exec", subprocess_exec)
    for name in ("monotonic", "monotonic_ns", "time", "time_ns"):
        monkeypatch.setattr(time, name, getattr(hurry, name))
    yield hurry
    # A module imported in the meantime may still hold one of these clocks.
    hurry.ahead_ns = 0
