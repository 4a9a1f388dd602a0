"""The collector of the host's clock."""

import ctypes
import os
import time

from engine.checks.collector import CheckContext, CheckUnavailableError, Collector, CollectorResult
from engine.checks.host.clock import CLOCK, ClockEvaluator, ClockReading
from engine.checks.host.read import proc

_TIME_ERROR = 5
"""The result of adjtimex(2) while the clock is not synchronised."""
_TIMEX_BYTES = 512
"""More than the size of ``struct timex``. Filled with zeros, it requests no change."""
_TIME_SERVICES = (
    "/usr/sbin/chronyd",
    "/usr/sbin/ntpd",
    "/usr/sbin/openntpd",
    "/lib/systemd/systemd-timesyncd",
    "/usr/lib/systemd/systemd-timesyncd",
)


def _has_time_service() -> bool:
    """Check whether a time service is installed or running. A container usually has none."""
    names = {it.rpartition("/")[2][:15] for it in _TIME_SERVICES}  # The kernel cuts names short.
    pids = proc.entries("/proc", proc.MAX_PROCESSES)
    return any(os.access(it, os.F_OK) for it in _TIME_SERVICES) or any(
        proc.read(f"/proc/{pid}/comm").strip() in names for pid in pids
    )


class ClockCollector(Collector):
    """Asks the kernel whether its clock is synchronised, and watches the clock for jumps."""

    name = "clock"
    checks = (CLOCK.id,)
    interval_s = deep_interval_s = 30.0

    def __init__(self) -> None:
        self._evaluator = ClockEvaluator()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the state of the clock."""
        state = ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES))
        if state < 0:
            raise CheckUnavailableError("adjtimex(2) is blocked, for example by ProtectClock=yes")
        reading = ClockReading(
            time.time_ns() // 1_000_000,
            time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000,
            state != _TIME_ERROR,
            has_time_service=context.once and _has_time_service(),
        )
        return CollectorResult(tuple(self._evaluator.evaluate(reading, once=context.once)))
