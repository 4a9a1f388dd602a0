"""The scheduler of a process's periodic work, which slows down while nothing happens.

An idle process spends more CPU time on waking up with cold caches than on its work. So all periodic
tasks wait for multiples of their interval on the monotonic clock, and share one timer for each such
time. While the process is idle, they wait for the longer idle tick instead. An event that needs
attention ends those waits at once.
"""

import asyncio
import math
from collections.abc import Callable
from weakref import WeakKeyDictionary

IDLE_TICK_S = 2.0
"""Half the time after which an agent regards a service's status as stale."""
ACTIVE_FOR_S = 30.0
"""How long an event keeps the process active. Many rules wait for a symptom to last."""
MIN_INTERVAL_S = 0.001
_EARLY_S = 1e-4
"""A timer may fire this much before its tick, which must not count as the next one."""

Callback = Callable[[], object]


class Scheduler:
    """Runs the periodic tasks of one event loop. It is active until ``allow_idle`` is called."""

    def __init__(self) -> None:
        self._active_until_s = math.inf
        self._due: dict[float, dict[Callback, None]] = {}
        self._on_activation: dict[Callback, None] = {}

    @property
    def is_idle(self) -> bool:
        """Whether no event has needed attention recently."""
        return asyncio.get_running_loop().time() >= self._active_until_s

    def allow_idle(self, after_s: float = ACTIVE_FOR_S) -> None:
        """Let the process become idle. Its owner must then call ``keep_active`` on every event."""
        self._active_until_s = asyncio.get_running_loop().time() + after_s

    def keep_active(self, for_s: float = ACTIVE_FOR_S) -> None:
        """Run all tasks at their normal intervals for at least ``for_s``, starting now."""
        until_s = asyncio.get_running_loop().time() + for_s
        self._active_until_s = max(self._active_until_s, until_s)
        waiting, self._on_activation = self._on_activation, {}
        for callback in waiting:
            callback()

    def call_at_tick(self, interval_s: float, callback: Callback) -> float:
        """Call ``callback`` once at the next multiple of ``interval_s``, and return that time."""
        loop = asyncio.get_running_loop()
        interval_s = max(interval_s, MIN_INTERVAL_S)
        due_s = round((math.floor((loop.time() + _EARLY_S) / interval_s) + 1) * interval_s, 6)
        if due_s not in self._due:
            self._due[due_s] = {}
            loop.call_at(due_s, self._fire, due_s)
        self._due[due_s][callback] = None
        return due_s

    async def wait(
        self, event: asyncio.Event, interval_s: float, idle_s: float = IDLE_TICK_S
    ) -> float:
        """Wait for ``event`` or the next tick, clear ``event``, and return how late the tick was.

        Ticks are ``interval_s`` apart, or ``idle_s`` while the process is idle if that is longer.
        """
        is_slowed = idle_s > interval_s and self.is_idle

        def wake() -> None:
            event.set()

        due_s = self.call_at_tick(idle_s if is_slowed else interval_s, wake)
        if is_slowed:
            self._on_activation[wake] = None
        try:
            if event.is_set():
                await asyncio.sleep(0)  # A task that sets its own event must not block the others.
            await event.wait()
        finally:
            self._due.get(due_s, {}).pop(wake, None)
            self._on_activation.pop(wake, None)
        event.clear()
        return max(0.0, asyncio.get_running_loop().time() - due_s)

    async def rest(self, delay_s: float, idle_s: float = IDLE_TICK_S) -> None:
        """Sleep for the whole of ``delay_s``, or until the next idle tick while the process is idle."""
        if self.is_idle and delay_s < idle_s:
            await self.wait(asyncio.Event(), 0.0, idle_s)
        else:
            await asyncio.sleep(delay_s)

    def _fire(self, due_s: float) -> None:
        for callback in self._due.pop(due_s):
            callback()


_schedulers: WeakKeyDictionary[asyncio.AbstractEventLoop, Scheduler] = WeakKeyDictionary()


def current_scheduler() -> Scheduler:
    """Return the scheduler of the running event loop."""
    loop = asyncio.get_running_loop()
    if (scheduler := _schedulers.get(loop)) is None:
        scheduler = _schedulers[loop] = Scheduler()
    return scheduler


async def next_tick(interval_s: float, idle_s: float = IDLE_TICK_S) -> float:
    """Wait for the next tick of the current scheduler, and return how late it was."""
    return await current_scheduler().wait(asyncio.Event(), interval_s, idle_s)
