"""The clocks of the observed machine. A replay sets them to the time of the recording.

While a recording runs, they advance only with each reading. A time limit for a thread or for a
computation must therefore use ``time.monotonic``.
"""

import time

from engine.observe.host.readings import current_host, reading


def time_ns() -> int:
    """Return the Unix time in nanoseconds."""
    return time.time_ns() if (now := current_host().now()) is None else now.unix_ns


def time_s() -> float:
    """Return the Unix time in seconds."""
    return time_ns() / 1e9


def monotonic_ns() -> int:
    """Return CLOCK_MONOTONIC in nanoseconds."""
    return time.monotonic_ns() if (now := current_host().now()) is None else now.monotonic_ns


def monotonic_s() -> float:
    """Return CLOCK_MONOTONIC in seconds."""
    return monotonic_ns() / 1e9


@reading("clock.sleep", key=lambda _: ())
def sleep(seconds: float, /) -> None:
    """Wait between two readings. A replay does not wait."""
    time.sleep(seconds)


@reading("clock.uptime")
def uptime_s() -> float:
    """Return the seconds since the boot, with the time during which the machine was suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


@reading("clock.zone", key=lambda: ())
def time_zone() -> str:
    """Return the machine's present offset from UTC as a value of ``TZ``."""
    minutes = time.localtime().tm_gmtoff // 60
    hours, rest = divmod(abs(minutes), 60)
    name = time.localtime().tm_zone
    return f"<{name}>{'-' if minutes > 0 else ''}{hours}:{rest:02}"


class HostClock:
    """The same clocks, for code that takes a ``Clock``."""

    def monotonic_ns(self) -> int:
        """Return CLOCK_MONOTONIC in nanoseconds."""
        return monotonic_ns()

    def unix_ms(self) -> int:
        """Return the Unix time in milliseconds."""
        return time_ns() // 1_000_000
