"""Minimum throughput that the primary must sustain while work is pending. No I/O.

A primary that takes just under the timeout for each batch is never replaced, and slows the cluster
down forever (Clement and others, "Making Byzantine Fault Tolerant Systems Tolerate Byzantine
Faults", 2009, section 4.1). Each view must therefore execute ``pace_batches`` batches within
``pace_ms`` of waiting time. On a slow machine every view would fail, so each view that is abandoned
as too slow doubles the allowance, and each interval that meets it halves it again.
"""

from engine.consensus.settings import ConsensusSettings


class PrimaryPaceMonitor:
    """One replica's measurement of the current primary's throughput."""

    def __init__(self, settings: ConsensusSettings) -> None:
        """Start with the allowance from ``settings``."""
        self._settings = settings
        self._batches = 0
        self._waited_ms = 0
        self._relaxed = 0

    @property
    def allowed_ms(self) -> int:
        """The total time that work may wait until ``pace_batches`` batches are executed."""
        return self._settings.pace_ms << self._relaxed

    @property
    def is_missed(self) -> bool:
        """Whether the view has used up its allowance."""
        return self._waited_ms >= self.allowed_ms

    def waited(self, ms: int) -> None:
        """Add ``ms`` to the time that work has waited."""
        self._waited_ms += ms

    def executed(self) -> None:
        """Count an executed batch. After ``pace_batches`` of them, start a new interval."""
        self._batches += 1
        if self._batches >= self._settings.pace_batches:
            self._relaxed = max(0, self._relaxed - 1)
            self.begin()

    def begin(self) -> None:
        """Start a new measurement interval, as at the start of a view."""
        self._batches = self._waited_ms = 0

    def give_up(self) -> None:
        """Record that the view was abandoned as too slow, and double the allowance."""
        self._relaxed = min(self._relaxed + 1, self._settings.backoff_doublings)
        self.begin()
