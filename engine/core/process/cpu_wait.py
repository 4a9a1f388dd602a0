"""The time that this process has spent waiting for a CPU."""

from pathlib import Path

SCHEDSTAT_PATH = Path("/proc/self/schedstat")
"""Scheduler statistics of the main thread: nanoseconds running and waiting for a CPU."""


def waited_ms() -> float:
    """Return the total time that this process has waited for a CPU, or 0 if it is unavailable."""
    try:
        return int(SCHEDSTAT_PATH.read_text().split()[1]) / 1_000_000
    except OSError, IndexError, ValueError:
        return 0.0
