"""Judges the response times of a probed page, where no visitor's request is timed. No I/O."""

import msgspec

MIN_SLOW_MS, SLOW_FACTOR = 2_000, 5
SLOW_FOR_MS = 30_000
"""All probes must be slow for this long. The repeated ones find a cold cache warm."""
MIN_TIMED, MEAN_OVER = 4, 50


class PageTimes(msgspec.Struct, omit_defaults=True):
    """The usual response time of a page, and its newest one."""

    usual_ms: int = 0
    timed: int = 0
    newest_ms: int = 0
    slow_since_ms: int = 0
    """When the current run of slow responses began, or 0."""

    def add(self, latency_ms: int, now_ms: int) -> None:
        """Record a complete response. A slow one does not change what is usual."""
        self.newest_ms = latency_ms
        if self.timed >= MIN_TIMED and latency_ms > max(MIN_SLOW_MS, SLOW_FACTOR * self.usual_ms):
            self.slow_since_ms = self.slow_since_ms or now_ms
        else:
            self.timed, self.slow_since_ms = min(MEAN_OVER, self.timed + 1), 0
            self.usual_ms += round((latency_ms - self.usual_ms) / self.timed)

    def is_slow(self, probed_ms: int) -> bool:
        """Check whether the responses have stayed slow until the probe at ``probed_ms``."""
        return 0 < self.slow_since_ms <= probed_ms - SLOW_FOR_MS
