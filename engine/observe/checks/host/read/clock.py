"""The collector of the host's clock."""

import ctypes

from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.host.clock import CLOCK, ClockEvaluator, ClockReading
from engine.observe.host import clock, files
from engine.observe.host.processes import all_pids, name_of
from engine.observe.host.readings import reading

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
    return any(map(files.exists, _TIME_SERVICES)) or any(name_of(it) in names for it in all_pids())


@reading("clock.state")
def _clock_state() -> int:
    return int(ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES)))


class ClockCollector(Collector):
    """Asks the kernel whether its clock is synchronised, and watches the clock for jumps."""

    name = "clock"
    checks = (CLOCK.id,)
    interval_s = deep_interval_s = 30.0

    def __init__(self) -> None:
        self._evaluator = ClockEvaluator()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the state of the clock."""
        state = _clock_state()
        if state < 0:
            raise CheckUnavailableError("adjtimex(2) is blocked, for example by ProtectClock=yes")
        uptime_ms = int(clock.uptime_s() * 1_000)
        now = ClockReading(
            clock.time_ns() // 1_000_000,
            uptime_ms,
            state != _TIME_ERROR,
            has_time_service=context.once and _has_time_service(),
        )
        return CollectorResult(tuple(self._evaluator.evaluate(now, once=context.once)))
