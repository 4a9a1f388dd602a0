"""Timers on a common grid, so that the periodic loops of one process share their wake-ups.

An idle process spends more CPU time on waking up with cold caches than on its work.
"""

import asyncio


def until_next_tick_s(interval_s: float) -> float:
    """Return the time until the event loop's clock next reaches a multiple of ``interval_s``."""
    return interval_s - asyncio.get_running_loop().time() % interval_s
