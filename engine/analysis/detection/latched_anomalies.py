"""Latching that keeps a confirmed metric anomaly active until the metric improves. No I/O.

The baseline covers 15 minutes. After some minutes a fault becomes part of it, and the service would
look healthy although nothing has changed. A confirmed anomaly is therefore compared with the
metric's value at confirmation.
"""

from typing import NamedTuple

from engine.analysis.detection.bursts import LONGEST
from engine.analysis.detection.detector import Sign
from engine.analysis.detection.impact_filter import Harm
from engine.analysis.diagnosis.families import Measure
from engine.telemetry.bins import BIN_S
from engine.telemetry.records import Point

EASED = 0.6
"""An anomaly is released when its metric falls below this share of the value at confirmation."""
MOST_HELD_S = LONGEST * BIN_S
"""Time after which a latched anomaly becomes the new baseline, as for requests."""
SILENT_S = 60.0
"""An anomaly expires if no new data confirms it for this long."""
MOST_STANDING = 64


class _Level(NamedTuple):
    """A latched anomaly and the metric value that later samples are compared with."""

    sign: Sign
    since_s: float
    heard_s: float
    believed: float | None = None
    """Severity of the first sample after confirmation, or None until that sample arrives."""


class HeldSigns:
    """Sample filter that wraps ``Harm`` and tracks the metrics of confirmed anomalies."""

    def __init__(self, harm: Harm) -> None:
        self._harm = harm
        self._levels: dict[tuple[str, str], _Level] = {}

    def wants(self, metric: str) -> bool:
        """Check whether the metric with this name should be scored."""
        return self._harm.wants(metric)

    def of(self, point: Point, *, is_rate: bool) -> Point | None:
        """Return the sample to score, or None to skip it."""
        judged = self._harm.of(point, is_rate=is_rate)
        if judged is not None and self._levels:
            self._compare(judged)
        return judged

    def _compare(self, point: Point) -> None:
        signal = (point.service, point.metric)
        level = self._levels.get(signal)
        if level is None:
            return
        is_share_of_good = self._harm.measure(point.metric) is Measure.AVAILABILITY
        bad = 1.0 - point.value if is_share_of_good else point.value
        believed = bad if level.believed is None else level.believed
        if bad < EASED * believed:
            del self._levels[signal]
        else:
            self._levels[signal] = level._replace(heard_s=point.t, believed=believed)

    def forget(self) -> None:
        """Release all latched anomalies."""
        self._levels.clear()

    def hold(self, sign: Sign, now_s: float) -> None:
        """Latch an anomaly that has just been confirmed."""
        signal = (sign.service, sign.signal)
        if signal not in self._levels and len(self._levels) < MOST_STANDING:
            self._levels[signal] = _Level(sign, now_s, now_s)

    def standing(self, now_s: float) -> list[Sign]:
        """Drop expired anomalies and return those that are still latched."""
        self._levels = {
            signal: level
            for signal, level in self._levels.items()
            if now_s - level.since_s <= MOST_HELD_S and now_s - level.heard_s <= SILENT_S
        }
        return [level.sign for level in self._levels.values()]
