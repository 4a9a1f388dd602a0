"""Summarizes stored metrics over a period, and ranks them by how much they changed. No I/O."""

from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from statistics import fmean, median

from engine.core.quantities import format_time_span
from engine.observe.telemetry.buffer import BufferedSecond
from engine.observe.telemetry.records import MetricKind
from engine.reports.incidents.diagnostics.period import Period
from engine.reports.incidents.diagnostics.wording import number, series
from engine.stream.queries import Diagnostics, MetricsQuery

MAX_SERIES = 2_000
MAX_SHOWN = 30
MAX_NAMED = 60
INTERVALS = 12
SAMPLE_S = 5
"""One sample is kept for each interval of this length, which bounds the memory of a query."""
MIN_CHANGE = 0.1

_Point = tuple[float, float]


@dataclass(slots=True)
class _Series:
    kind: MetricKind
    samples: dict[int, _Point] = field(default_factory=dict[int, _Point])

    def add(self, at_s: float, value: float) -> None:
        slot = int(at_s // SAMPLE_S)
        known = self.samples.get(slot)
        if known is not None and self.kind is MetricKind.DELTA:
            self.samples[slot] = (max(at_s, known[0]), known[1] + value)
        elif known is None or at_s > known[0]:
            self.samples[slot] = (at_s, value)

    def points(self) -> list[_Point]:
        """Return a gauge's values, or a counter's rates per second without its resets."""
        found = sorted(self.samples.values())
        if self.kind is MetricKind.GAUGE:
            return found
        is_delta = self.kind is MetricKind.DELTA
        return [
            (at_s, (value if is_delta else value - earlier) / (at_s - earlier_s))
            for (earlier_s, earlier), (at_s, value) in pairwise(found)
            if is_delta or value >= earlier
        ]


def _intervals(period: Period) -> tuple[int, float]:
    """Return the number and the length of the intervals in which a period is shown."""
    span_s = max(1.0, period.to_s - period.from_s)
    count = max(1, min(INTERVALS, int(span_s / (SAMPLE_S + 1))))
    return count, span_s / count


class MetricSummary:
    """The samples of each stored series, in a period and before it."""

    def __init__(self, query: MetricsQuery) -> None:
        self._query = query
        self._series: dict[tuple[str, str, str], _Series] = {}
        self._other_names: set[str] = set()
        self._is_full = False

    def add(self, second: BufferedSecond) -> None:
        """Keep the samples of one second. Seconds may come in any order."""
        text = self._query.metric.casefold()
        for it in second.points:
            if self._query.service not in ("", it.service) or 1_000 * it.t > self._query.to_ms:
                continue
            key = (it.service, it.metric, it.source)
            if key in self._series:
                self._series[key].add(it.t, it.value)
            elif text not in it.metric.casefold():
                if len(self._other_names) < MAX_NAMED:
                    self._other_names.add(it.metric.partition("{")[0])
            elif len(self._series) < MAX_SERIES:
                self._series.setdefault(key, _Series(it.kind)).add(it.t, it.value)
            else:
                self._is_full = True

    def describe(self, period: Period) -> Diagnostics:
        """Return one line for each series that changed, followed by the names of the others."""
        rows = [row for key in self._series if (row := self._row(key, period)) is not None]
        rows.sort(key=lambda row: -row[0])
        is_narrow = bool(self._query.metric or self._query.service)
        shown = [it for it in rows if is_narrow or it[0] >= MIN_CHANGE][:MAX_SHOWN]
        step = format_time_span(1_000 * _intervals(period)[1])
        lines = [f"Values are means over {step}, oldest first; - is no data."] if shown else []
        lines += [line for _, _, line in shown]
        missing = [f"Only {MAX_SERIES} series were read. Set metric."] if self._is_full else []
        if rest := rows[len(shown) :]:
            names = ", ".join(sorted({name for _, name, _ in rest})[:MAX_NAMED])
            lines.append(f"{len(rest)} series changed less and are not shown: {names}")
        if not rows:
            others = ", ".join(sorted(self._other_names))
            hint = f" The stored metrics are: {others}" if others else ""
            missing.append(f"No such metric was stored in this period.{hint}")
        return Diagnostics(tuple(lines), tuple(missing))

    def _row(self, key: tuple[str, str, str], period: Period) -> tuple[float, str, str] | None:
        """Return a series' relative change from 0 to 1, its metric's name and its line."""
        service, metric, source = key
        points = self._series[key].points()
        before = [value for at_s, value in points if at_s < period.from_s]
        count, step_s = _intervals(period)
        intervals: defaultdict[int, list[float]] = defaultdict(list)
        for at_s, value in points:
            if at_s >= period.from_s:
                intervals[min(count - 1, int((at_s - period.from_s) / step_s))].append(value)
        if not points:
            return None
        means = {index: fmean(values) for index, values in intervals.items()}
        usual = median(before) if before else None
        known = sorted(before) or [means[min(means)]]
        low, high = known[len(known) // 20], known[-1 - len(known) // 20]
        # Only a value outside the usual range counts, so that noisy series do not come first.
        beyond = max((max(it - high, low - it, 0.0) for it in means.values()), default=0.0)
        scale = max(abs(low), abs(high), *map(abs, means.values()))
        unit = "" if self._series[key].kind is MetricKind.GAUGE else " per second"
        name = f"{service} {metric}{f' [{source}]' if source else ''}{unit}"
        earlier = f"before {number(usual)} (mostly {number(low)} to {number(high)})"
        values = series(map(means.get, range(count))) if means else "no longer reported"
        line = f"{name}: {earlier if before else 'no data before'}; in the period {values}"
        return beyond / scale if scale else 0.0, metric.partition("{")[0], line
