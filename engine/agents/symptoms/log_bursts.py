"""Compares a log line's current burst with the log's own history. No I/O."""

from typing import NamedTuple

from engine.core.types import ServiceName
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.history import LogKey
from engine.observe.telemetry.severity import HIGH_SEVERITY, severity_rank
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

MAX_GAP_BINS = 3
"""Maximum distance in bins between two lines of the same burst."""
ROUTINE_FACTOR = 4
"""A burst is routine unless it has this many times the bins of all earlier ones."""


class Burst(NamedTuple):
    """The latest run of one log line."""

    bins: tuple[int, ...] = ()
    """The indexes of the time bins in which the line occurred."""
    lines: int = 0
    earlier_bins: int = 0
    """In how many bins the line occurred before this burst."""
    history_s: float = 0.0
    """For how long the agent had been watching when the burst began."""

    @property
    def is_routine(self) -> bool:
        """Whether the line was already frequent before this burst."""
        return ROUTINE_FACTOR * self.earlier_bins > len(self.bins)


def burst_of(window: SlidingWindow, service: ServiceName, line: LogCount, now_ms: int) -> Burst:
    """Return the latest burst of ``line``, which is empty if the history lacks the line."""
    history = window.history
    number = history.templates.number_of_typed(line.template)
    severity = HIGH_SEVERITY if history.templates.is_failure(number) else severity_rank(line.level)
    counted = history.logs.get(LogKey(service, number, severity))
    if counted is None or history.logs_from_s is None:
        return Burst()
    bins = list(counted.bins)
    first = len(bins) - 1
    while first > 0 and bins[first].index - bins[first - 1].index <= MAX_GAP_BINS:
        first -= 1
    # A healthy application may log nothing at all, so its history starts before its first line.
    watched_from_s = min(history.logs_from_s, (now_ms - window.watched_ms(now_ms)) / 1_000)
    return Burst(
        tuple(it.index for it in bins[first:]),
        sum(it.count for it in bins[first:]),
        first,
        bins[first].index * BIN_S - watched_from_s,
    )
