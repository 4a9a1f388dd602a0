"""Detection of a backward step of the wall clock, after which earlier readings appear to be in the future.

Readings are processed in timestamp order. Without this check, correcting a clock that was an hour
fast would stop detection for an hour.
"""

from collections.abc import Callable

import structlog

from engine.core.clock import Clock
from engine.core.process.scheduler import next_tick

POLL_INTERVAL_S = 0.5
MIN_BACKWARD_STEP_MS = 20_000
"""A smaller step pauses detection for less time than it takes to learn the baselines again."""
MAX_READ_GAP_MS = 100
"""Maximum time between reading the two clocks. With a longer gap, the comparison is discarded."""

log = structlog.get_logger()


async def watch_wall_clock(clock: Clock, restart: Callable[[], None]) -> None:
    """Call the given callback whenever the wall clock is stepped back significantly, until cancelled."""
    known_ms = _wall_clock_offset_ms(clock)
    while True:
        await next_tick(POLL_INTERVAL_S)
        ahead_ms = _wall_clock_offset_ms(clock)
        if ahead_ms is None:
            continue
        if known_ms is not None and known_ms - ahead_ms >= MIN_BACKWARD_STEP_MS:
            remedy = "none needed: detection restarts with new baselines"
            log.warning("clock_set_back", seconds=(known_ms - ahead_ms) / 1_000, remedy=remedy)
            restart()
        known_ms = ahead_ms


def _wall_clock_offset_ms(clock: Clock) -> int | None:
    """Return the wall clock's offset from the monotonic clock, or None if the measurement took too long."""
    before_ms = clock.monotonic_ns() // 1_000_000
    unix_ms = clock.unix_ms()
    after_ms = clock.monotonic_ns() // 1_000_000
    return unix_ms - before_ms if after_ms - before_ms <= MAX_READ_GAP_MS else None
