"""CUSUM tests for many series of good or bad observations, on shared time bins. No I/O.

Each series is scored separately, and scores are never added. Failed requests and their log lines
report the same event twice, even on a healthy system.
"""

from typing import NamedTuple

from engine.analysis.detection.bursts import Bursts
from engine.analysis.detection.persistence import THRESHOLD, Persistence
from engine.telemetry.bins import BIN_S
from engine.telemetry.rates import MOST_SIGNALS

MOST_KINDS = 20_000
"""Maximum number of distinct operations, templates or names to track. Limits memory use."""
WARM_UP_S = 300.0
"""Time after the first observation during which no anomaly is reported."""
OUTCRY = "loud log lines"
FAILED = "work fails"


class Row(NamedTuple):
    """Identifies one series of good or bad observations."""

    service: str
    """The service that is suspected if the series is anomalous."""
    signal: str
    """Short description of the symptom that the series tracks."""
    other: str = ""
    """Distinguishes series with the same service and signal."""


class Broken(NamedTuple):
    """A series in which nearly all recent observations are bad."""

    row: Row
    nats: float
    since_s: float
    """Estimated start of the anomaly: the last time at which the score was zero."""


class Rows:
    """The CUSUM state of all series. Observations must be added in approximate time order."""

    def __init__(self, enough: float = 1.0) -> None:
        """Create an empty table. ``enough`` is the reporting score as a multiple of ``THRESHOLD``."""
        self._enough = enough
        self._rows: dict[Row, Persistence] = {}
        self._bursts: dict[str, Bursts] = {}
        """Burst history for each signal."""
        self._touched: dict[Row, Persistence] = {}
        """Series that have observations in the current bin."""
        self._broken: dict[Row, Persistence] = {}
        self._since_s: dict[Row, float] = {}
        """For each series with a positive score, the time at which the score became positive."""
        self._bin: int | None = None
        self._first_s: float | None = None
        self.dropped = 0
        """Number of observations dropped because there were more than ``MOST_SIGNALS`` series."""

    def add(self, at_s: float, row: Row, *, wrong: bool) -> None:
        """Count one observation. Late observations are counted in the current bin."""
        self._turn_to(at_s)
        trials = self._rows.get(row)
        if trials is None:
            if len(self._rows) >= MOST_SIGNALS:
                self.dropped += 1
                return
            trials = self._rows[row] = Persistence(self._bursts.setdefault(row.signal, Bursts()))
        self._touched[row] = trials
        trials.add(wrong=wrong)

    def broken(self, now_s: float) -> list[Broken]:
        """Return the series that are currently failing, highest score first."""
        self._turn_to(now_s)
        if self._first_s is None or now_s - self._first_s < WARM_UP_S:
            return []
        found = [
            Broken(row, trials.nats, self._since_s[row]) for row, trials in self._broken.items()
        ]
        return sorted(found, key=lambda broken: (-broken.nats, broken.row))

    def _turn_to(self, at_s: float) -> None:
        """Close the current bin if ``at_s`` is past its end."""
        place = int(at_s // BIN_S)
        if self._bin is None or self._first_s is None:
            self._bin, self._first_s = place, at_s
        if place <= self._bin:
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
        self._bin = place
