"""Summarizes stored spans by operation, in a period and before it. No I/O."""

from dataclasses import dataclass

from engine.core.redaction import redact_example
from engine.observe.telemetry.buffer import BufferedSecond
from engine.reports.incidents.diagnostics.period import Period
from engine.reports.incidents.diagnostics.wording import number
from engine.stream.queries import Diagnostics, TracesQuery

MAX_OPERATIONS = 5_000
MAX_SHOWN = 25


@dataclass(slots=True)
class _Totals:
    count: int = 0
    failed: int = 0
    total_ms: float = 0.0
    message: str = ""

    @property
    def mean_ms(self) -> float:
        return self.total_ms / self.count if self.count else 0.0

    @property
    def failed_share(self) -> float:
        return self.failed / self.count if self.count else 0.0

    def text(self, per_minute: float) -> str:
        failed = f"{100 * self.failed_share:.0f}% failed"
        return f"{number(per_minute)}/min, {failed}, mean {number(self.mean_ms)} ms"


class TraceSummary:
    """The count, the failures and the duration of each traced operation."""

    def __init__(self, query: TracesQuery) -> None:
        self._query = query
        self._totals: dict[str, tuple[_Totals, _Totals]] = {}
        """The totals before and during the period, by operation."""

    def add(self, second: BufferedSecond) -> None:
        """Count the spans of one second. Seconds may come in any order."""
        for it in second.spans:
            if self._query.service not in ("", it.service) or 1_000 * it.end_s > self._query.to_ms:
                continue
            peer = next(iter(it.peer_names), it.peer)
            key = f"{it.service} {it.kind or 'span'} {it.name}{f' to {peer}' if peer else ''}"
            if key not in self._totals and len(self._totals) >= MAX_OPERATIONS:
                continue
            both = self._totals.setdefault(key, (_Totals(), _Totals()))
            totals = both[1_000 * it.end_s >= self._query.from_ms]
            totals.count += 1
            totals.total_ms += it.duration_ms
            if it.error if it.failed is None else it.failed:
                totals.failed += 1
                totals.message = totals.message or it.detail

    def describe(self, period: Period) -> Diagnostics:
        """Return one line for each operation, those with more failures or more latency first."""

        def worsening(key: str) -> tuple[float, float]:
            before, during = self._totals[key]
            more_failures = round(during.failed_share - before.failed_share, 1)
            return -max(0.0, more_failures), before.mean_ms - during.mean_ms

        lines: list[str] = []
        for key in sorted(self._totals, key=worsening)[:MAX_SHOWN]:
            before, during = self._totals[key]
            now = during.text(period.per_minute(during.count)) if during.count else "no spans"
            rate = period.per_minute(before.count, is_baseline=True)
            earlier = before.text(rate) if before.count else "no spans"
            lines.append(f"{redact_example(key)}: {now} (before: {earlier})")
            if during.message and self._query.log_lines:
                lines.append(f"    error: {redact_example(during.message)}")
        if not lines:
            return Diagnostics(missing=("No spans were stored. The services may send no traces.",))
        more = len(self._totals) - MAX_SHOWN
        missing = (f"{more} further operations are not shown. Set service.",) if more > 0 else ()
        return Diagnostics(tuple(lines), missing)
