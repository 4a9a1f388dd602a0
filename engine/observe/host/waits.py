"""Waits for the observer's own threads. A replay has the recorded outcome, whatever its speed."""

import threading
import time
from collections.abc import Collection, Mapping
from concurrent.futures import Future, wait
from contextlib import suppress

from engine.observe.host.readings import current_host, reading

REPLAY_WAIT_S = 60.0
"""How long a replay waits for work that ended in time when it was recorded."""


def time_limit_s(timeout_s: float) -> float:
    """Return a limit for work in a thread. A slow machine must not change the result of a replay."""
    return timeout_s if current_host().is_this_machine else max(timeout_s, REPLAY_WAIT_S)


def is_set_within(event: threading.Event, timeout_s: float) -> bool:
    """Wait for ``event``, and return whether it was set in time."""
    with suppress(OSError):
        if not _is_set(event, timeout_s):
            return False
    return current_host().is_this_machine or event.wait(REPLAY_WAIT_S)


def finished_within[T](
    futures: Mapping[str, Future[T]], awaited: Collection[Future[T]], timeout_s: float
) -> list[str]:
    """Wait for ``awaited``, and return the names of all ``futures`` that have finished by then."""
    late: Collection[str] = ()
    with suppress(OSError):
        late = _unfinished(futures, awaited, timeout_s)
    timely = {name: it for name, it in futures.items() if name not in late}
    if not current_host().is_this_machine:
        wait(timely.values(), REPLAY_WAIT_S)
    return [name for name, it in timely.items() if it.done()]


def has_passed(deadline_s: float) -> bool:
    """Check a deadline from ``clock.monotonic_s`` in a strand that may have waited for a free thread."""
    with suppress(OSError):
        return _has_passed(deadline_s)
    return False


@reading("wait.event", key=lambda *_: ())
def _is_set(event: threading.Event, timeout_s: float, /) -> bool:
    return event.wait(timeout_s)


@reading("wait.futures", key=lambda *_: ())
def _unfinished[T](
    futures: Mapping[str, Future[T]], awaited: Collection[Future[T]], timeout_s: float, /
) -> list[str]:
    wait(awaited, timeout_s)
    return [name for name, it in futures.items() if not it.done()]


@reading("wait.deadline")
def _has_passed(deadline_s: float) -> bool:
    return time.monotonic() >= deadline_s
