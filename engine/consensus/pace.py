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
        """Start measuring the primary's throughput against the minimum in ``settings``."""
        self._settings = settings
        self._batches = 0
        self._waited_ms = 0
        self._relaxed = 0

    @property
    def allowed_ms(self) -> int:
        """How long the primary may take, while submissions wait, to commit ``pace_batches`` entries."""
        return self._settings.pace_ms << self._relaxed

    @property
    def is_missed(self) -> bool:
        """Whether the primary has exceeded the time allowed for its minimum number of ledger entries."""
        return self._waited_ms >= self.allowed_ms

    def waited(self, ms: int) -> None:
        """Add ``ms`` to the time that submissions have waited for the primary in this interval."""
        self._waited_ms += ms

    def executed(self) -> None:
        """Count one executed ledger entry towards the primary's minimum throughput.

        After ``pace_batches`` entries, a new measurement interval starts.
        """
        self._batches += 1
        if self._batches >= self._settings.pace_batches:
            self._relaxed = max(0, self._relaxed - 1)
            self.begin()

    def begin(self) -> None:
        """Start a new interval for measuring the primary's throughput."""
        self._batches = self._waited_ms = 0

    def give_up(self) -> None:
        """Record that the primary is being replaced as too slow, and allow the next one twice the time."""
        self._relaxed = min(self._relaxed + 1, self._settings.backoff_doublings)
        self.begin()
