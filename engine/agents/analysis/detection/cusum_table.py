"""Change detection (CUSUM) for many series of good or bad observations. No I/O.

An example of a series is the successes and failures of one operation. All series share the same
time bins. Each series is scored separately, and scores are never added, because failed requests and
their log lines report the same event twice, even on a healthy system.
"""

from typing import NamedTuple

from engine.agents.analysis.detection.bursts import BurstLengths
from engine.agents.analysis.detection.persistence import THRESHOLD, FailureCusum
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.rates import MAX_SIGNALS

MAX_KINDS = 20_000
"""Maximum number of distinct operations, templates or names to track. Limits memory use."""
WARM_UP_S = 300.0
"""Time after the first observation during which no anomaly is reported."""
ERROR_LOG_SPIKE = "loud log lines"
FAILED = "work fails"


class CusumKey(NamedTuple):
    """Identifies one series of good or bad observations."""

    service: str
    """The service that is suspected if the series is anomalous."""
    signal: str
    """Short description of the symptom that the series tracks."""
    other: str = ""
    """Distinguishes series with the same service and signal."""


class FailingSeries(NamedTuple):
    """A series in which nearly all recent observations are bad."""

    row: CusumKey
    nats: float
    since_s: float
    """Estimated start of the anomaly: the last time at which the score was zero."""


class CusumTable:
    """The CUSUM state of all series. Observations must be added in approximate time order."""

    def __init__(self, enough: float = 1.0) -> None:
        """Create a table without any series.

        Args:
            enough: Anomaly score at which a series is reported, as a multiple of ``THRESHOLD``.
        """
        self._enough = enough
        self._rows: dict[CusumKey, FailureCusum] = {}
        self._bursts: dict[str, BurstLengths] = {}
        """Burst history for each signal."""
        self._touched: dict[CusumKey, FailureCusum] = {}
        """Series that have observations in the current bin."""
        self._broken: dict[CusumKey, FailureCusum] = {}
        self._since_s: dict[CusumKey, float] = {}
        """For each series with a positive score, the time at which the score became positive."""
        self._bin: int | None = None
        self._first_s: float | None = None
        self.dropped = 0
        """Number of observations dropped because there were more than ``MAX_SIGNALS`` series."""

    def add(self, at_s: float, row: CusumKey, *, wrong: bool) -> None:
        """Count one good or bad observation in the series with the given key.

        An observation that arrives late is counted in the current time bin.
        """
        self._advance_to(at_s)
        trials = self._rows.get(row)
        if trials is None:
            if len(self._rows) >= MAX_SIGNALS:
                self.dropped += 1
                return
            trials = self._rows[row] = FailureCusum(
                self._bursts.setdefault(row.signal, BurstLengths())
            )
        self._touched[row] = trials
        trials.add(wrong=wrong)

    def broken(self, now_s: float) -> list[FailingSeries]:
        """Return the series that are currently failing, highest score first."""
        self._advance_to(now_s)
        if self._first_s is None or now_s - self._first_s < WARM_UP_S:
            return []
        found = [
            FailingSeries(row, trials.nats, self._since_s[row])
            for row, trials in self._broken.items()
        ]
        return sorted(found, key=lambda broken: (-broken.nats, broken.row))

    def _advance_to(self, at_s: float) -> None:
        """If ``at_s`` is past the current time bin, update the scores and start a new bin."""
        bin_index = int(at_s // BIN_S)
        if self._bin is None or self._first_s is None:
            self._bin, self._first_s = bin_index, at_s
        if bin_index <= self._bin:
            return
        for row, trials in self._touched.items():
            nats = trials.close()
            if nats > 0.0:
                self._since_s.setdefault(row, self._bin * BIN_S)
            else:
                self._since_s.pop(row, None)
            if nats >= self._enough * THRESHOLD:
                self._broken[row] = trials
            else:
                self._broken.pop(row, None)
        for bursts in self._bursts.values():
            bursts.learn()
        self._touched.clear()
        self._bin = bin_index
