"""The forecast that all checks of a limited resource share: when it runs out, and how urgent that is. No I/O.

Until growth stops, nothing distinguishes a leak from a pool that fills. A forecast therefore becomes
critical as late as a fix or a person can afford, and a short trend is not extrapolated far.
"""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from engine.core.quantities import format_duration
from engine.observe.checks.host.trend import Trend
from engine.observe.checks.model import FindingSeverity

MINUTE_MS, HOUR_MS, DAY_MS = 60_000, 3_600_000, 86_400_000
URGENT_SHARE = 0.75
"""No forecast is critical while less of the limit is in use."""
RELIEF_SHARE = 0.05
"""A forecast ends at once when this share of the limit is freed."""
MAX_HOLD_MS = HOUR_MS
MAX_PLATEAU_SHARE = 0.9
"""Growth that has ended before, as that of a backup does, is excused up to this share.

Once may have been a rescue. Growth that has ended beyond it twice is excused up to ``NEARLY_FULL_SHARE``.
"""
NEARLY_FULL_SHARE = 0.95
"""Growth that has reached this share was not harmless."""
FLOOR_NOISE_SHARE, FLOOR_SHARE_PER_DAY = 0.005, 0.02
"""If what is left after each episode grows faster, the episodes hide a leak."""
FORGET_PLATEAU_MS = 35 * DAY_MS
"""Long enough to remember a monthly job."""
CONDITION = (
    "A [forecast](prevention.md#forecasts) that steady growth will reach the limit is a warning "
    "up to 7 days ahead, and critical from 5 minutes to 4 hours ahead."
)


class Horizon(NamedTuple):
    """How far ahead, and from which used share on, the growth during one window is reported."""

    window_ms: int
    warning_share: float
    warning_ms: int
    critical_share: float
    critical_ms: int


HORIZONS = (
    Horizon(2 * MINUTE_MS, 0.5, 5 * MINUTE_MS, URGENT_SHARE, 5 * MINUTE_MS),
    Horizon(10 * MINUTE_MS, 0.5, 30 * MINUTE_MS, 0.8, 15 * MINUTE_MS),
    Horizon(HOUR_MS, 0.7, DAY_MS, 0.85, HOUR_MS),
    Horizon(8 * HOUR_MS, 0.7, DAY_MS, 0.9, 4 * HOUR_MS),
    Horizon(4 * DAY_MS, 0.7, 7 * DAY_MS, 0.9, 4 * HOUR_MS),
)


class Forecast(NamedTuple):
    """A prediction that a resource runs out."""

    severity: FindingSeverity
    left_ms: int

    @property
    def is_critical(self) -> bool:
        """Whether a fix or a person must act now."""
        return self.severity is FindingSeverity.CRITICAL

    @property
    def when(self) -> str:
        """The time left, such as ``in about 4 min``."""
        return f"in about {format_duration(self.left_ms)}"


class Plateau(NamedTuple):
    """The used share up to which growth is known to end without harm."""

    share: float = 0.0
    at_ms: int = 0


class _Confirmed(NamedTuple):
    forecast: Forecast
    free: int
    at_ms: int
    hold_ms: int


class Forecaster:
    """Forecasts one resource. Pass it every reading."""

    def __init__(self, horizons: Sequence[Horizon] = HORIZONS, *, warms_up: bool = False) -> None:
        """Start without history. A resource that ``warms_up`` needs whole windows instead of halves."""
        self._trends = {it: Trend(it.window_ms, it.window_ms * warms_up) for it in horizons}
        self._last: _Confirmed | None = None
        self._recent = {it: deque[tuple[int, int]](maxlen=3) for it in horizons}
        """The times and the usages of a few readings from the newest part of each window."""
        self._first: tuple[int, int] | None = None
        self._peak = 0.0
        """The highest used share during the present forecast."""
        self.plateau = self._floor = Plateau()

    @property
    def growth_per_s(self) -> float:
        """How fast the usage grows steadily, or 0."""
        return 1_000 * max(it.loss_per_ms() for it in self._trends.values())

    def step(self, now_ms: int, used: int, limit: int, others: int = 0) -> Forecast | None:
        """Record a reading, and return the current forecast.

        ``others`` is the part of a shared limit that others use. Its growth is not extrapolated.
        """
        free, found = max(0, limit - used - others), list[_Confirmed]()
        first = self._first = self._first or (used, others)
        if now_ms - self.plateau.at_ms > FORGET_PLATEAU_MS:
            self.plateau = Plateau()
        is_excused = used <= self.plateau.share * limit or others - first[1] > max(
            0, used - first[0]
        )
        for horizon, trend in self._trends.items():
            trend.add(now_ms, -used)
            is_growing = self._still_grows(horizon, now_ms, used)
            if limit > 0 and (forecast := _judge(horizon, trend, free, limit)):
                if is_excused or not is_growing:
                    forecast = forecast._replace(severity=FindingSeverity.WARNING)
                hold_ms = min(MAX_HOLD_MS, max(MINUTE_MS, horizon.window_ms // 4))
                found.append(_Confirmed(forecast, free, now_ms, hold_ms))
        # A forecast outlasts a pause in the growth, so that it does not flap.
        if (last := self._last) and 0 <= now_ms - last.at_ms < last.hold_ms:
            found += [last] * (free - last.free < RELIEF_SHARE * limit)
        self._last = max(found, key=lambda it: it.forecast.severity, default=None)
        if last and limit > 0:
            self._peak = max(self._peak, used / limit)
            is_calmer = self._last is None or self._last.forecast.severity < last.forecast.severity
            if is_calmer or self._peak - used / limit >= RELIEF_SHARE:
                self._learn_plateau(now_ms, used / limit)
        return self._last.forecast if self._last else None

    def _learn_plateau(self, now_ms: int, left: float) -> None:
        """Note where growth has ended. ``left`` is the share that is still in use."""
        if self._peak - left >= RELIEF_SHARE:
            before, self._floor = self._floor, Plateau(left, now_ms)
            drift = FLOOR_NOISE_SHARE + FLOOR_SHARE_PER_DAY * (now_ms - before.at_ms) / DAY_MS
            if before.share and left - before.share > drift:
                self.plateau, self._peak = Plateau(), 0.0
                return
        is_repeated = self.plateau.share >= MAX_PLATEAU_SHARE
        share = min(
            NEARLY_FULL_SHARE if is_repeated else MAX_PLATEAU_SHARE, self._peak + RELIEF_SHARE / 2
        )
        if self.plateau.share - RELIEF_SHARE < share and self._peak < NEARLY_FULL_SHARE:
            self.plateau = Plateau(max(share, self.plateau.share), now_ms)
        self._peak = 0.0

    def _still_grows(self, horizon: Horizon, now_ms: int, used: int) -> bool:
        """Record a reading, and check that the window's growth has not just ended."""
        recent = self._recent[horizon]
        if not recent or abs(now_ms - recent[-1][0]) >= horizon.window_ms // 20:
            recent.append((now_ms, used))
        at_ms, before = recent[0]
        return 4 * (used - before) > self._trends[horizon].loss_per_ms() * (now_ms - at_ms)


def _judge(horizon: Horizon, trend: Trend, free: int, limit: int) -> Forecast | None:
    share = 1 - free / limit
    if share < horizon.warning_share or (left_ms := trend.ms_until_empty(free)) is None:
        return None
    if share >= horizon.critical_share and left_ms <= horizon.critical_ms:
        return Forecast(FindingSeverity.CRITICAL, left_ms)
    return Forecast(FindingSeverity.WARNING, left_ms) if left_ms <= horizon.warning_ms else None
