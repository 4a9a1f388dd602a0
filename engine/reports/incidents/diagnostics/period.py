"""The period that a diagnostic query examines, and the baseline before it. No I/O."""

from typing import NamedTuple

from engine.core.quantities import format_time_span
from engine.reports.incidents.diagnostics.wording import clock_time

MAX_PERIOD_MS = 3_600_000
BASELINE_MS = 900_000


class Period(NamedTuple):
    """Three Unix times in seconds: the start of the baseline, and the start and end of the period."""

    baseline_s: float
    from_s: float
    to_s: float

    @property
    def has_baseline(self) -> bool:
        """Whether enough telemetry from before the period is stored for a comparison."""
        return self.from_s - self.baseline_s >= 10

    @property
    def heading(self) -> str:
        """The period and its baseline in one sentence."""
        start, end = clock_time(1_000 * self.from_s), clock_time(1_000 * self.to_s)
        before = format_time_span(1_000 * (self.from_s - self.baseline_s))
        compared = f", compared with the {before} before" if self.has_baseline else ""
        return f"Period: {start} to {end}{compared}."

    def per_minute(self, count: int, *, is_baseline: bool = False) -> float:
        """Return the rate of ``count`` events in the period, or in the baseline."""
        span_s = self.from_s - self.baseline_s if is_baseline else self.to_s - self.from_s
        return 60 * count / max(1.0, span_s)
