"""The clock protocol through which I/O code reads the time, and its system implementation."""

import time
from typing import Protocol


class Clock(Protocol):
    """A source of time for I/O code. Pure code takes the time as an argument instead."""

    def monotonic_ns(self) -> int:
        """Return nanoseconds since an arbitrary origin that all processes on a machine share."""
        ...

    def unix_ms(self) -> int:
        """Return the wall-clock time in Unix milliseconds."""
        ...


class SystemClock:
    """The machine's clocks (CLOCK_MONOTONIC is shared by all processes on Linux)."""

    def monotonic_ns(self) -> int:
        """Return CLOCK_MONOTONIC in nanoseconds."""
        return time.monotonic_ns()

    def unix_ms(self) -> int:
        """Return CLOCK_REALTIME in milliseconds."""
        return time.time_ns() // 1_000_000
