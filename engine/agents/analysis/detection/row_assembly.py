"""Grouping of metric samples into rows, one row per sampling interval. No I/O.

A row holds one sample of each metric series ("signal"). The samples of one interval may arrive
together or spread out, depending on the scraper or exporter. A row ends when a series repeats. The
series common to recent rows are the "core": once they have all arrived, the row is complete without
further waiting.
"""

from collections import deque

Signal = tuple[str, str]
"""A (service, metric) pair."""
Row = dict[Signal, float]

PROMPT_STEP_SHARE = 0.5
"""If most core signals arrive within this fraction of a step, the rest are assumed lost."""
MIN_CORE_SHARE = 0.9
"""Share of the core signals that completes a row whose samples arrived promptly."""
CORE_HISTORY_ROWS = 3
"""Number of recent rows (ended by a repeated signal) whose common signals form the core."""


class RowAssembler:
    """Groups metric samples into rows: one sample of each series per sampling interval.

    Samples must be added in time order.
    """

    def __init__(self, step_s: float) -> None:
        self._step_s = step_s
        self._row: Row = {}
        self._from_s = self._to_s = 0.0
        self._ended: deque[frozenset[Signal]] = deque(maxlen=CORE_HISTORY_ROWS)
        self._core: frozenset[Signal] = frozenset()
        self._of_core = 0
        """Number of core signals in the current row."""
        self._done: list[tuple[float, Row]] = []

    def add(self, at_s: float, signal: Signal, value: float) -> None:
        """Add a metric sample to the current row (the samples of one sampling interval).

        If the row already has a sample of this series, start a new row.
        """
        if signal in self._row:
            self._learn()
            self._close()
        if not self._row:
            self._from_s = at_s
        self._row[signal] = value
        self._of_core += signal in self._core
        self._to_s = at_s

    def done(self) -> list[tuple[float, Row]]:
        """Return the rows of metric samples that were completed since the last call.

        A row holds the samples of one sampling interval, and is returned with the time of its first sample.
        """
        is_prompt = self._to_s - self._from_s <= PROMPT_STEP_SHARE * self._step_s
        wanted = len(self._core) * (MIN_CORE_SHARE if is_prompt else 1.0)
        if self._core and self._of_core >= wanted:
            self._close()
        done, self._done = self._done, []
        return done

    def _learn(self) -> None:
        self._ended.append(frozenset(self._row))
        if len(self._ended) == CORE_HISTORY_ROWS:
            self._core = frozenset.intersection(*self._ended)

    def _close(self) -> None:
        self._done.append((self._from_s, self._row))
        self._row, self._of_core = {}, 0
