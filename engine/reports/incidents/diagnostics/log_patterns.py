"""Counts log lines by template, and ranks the templates that are new or more frequent. No I/O."""

import math
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from engine.observe.telemetry.buffer import BufferedSecond
from engine.observe.telemetry.log_examples import LogExample, is_part_of_trace, shortened_trace
from engine.observe.telemetry.severity import names_exception
from engine.reports.incidents.diagnostics.period import Period
from engine.reports.incidents.diagnostics.wording import clock_time, number
from engine.stream.queries import Diagnostics, LogPatternsQuery

MAX_TEMPLATES = 20_000
MAX_SHOWN = 25
MAX_SHOWN_PER_SERVICE = 8
"""One service with a long stack trace must not hide the only line of another."""
MAX_TRACES = 2
TRACE_LINES = 28
"""Enough to reach the application's own frame from inside a library."""
MAX_STOPPED = 5
MIN_REPEATS = 3
RECENT_S = 15
MIN_EXPECTED = 10
"""A template counts as stopped only if its earlier rate would have given this many lines."""
_WEIGHTS = {"critical": 3, "error": 3, "warning": 2}

ExampleLookup = Callable[[str, str], LogExample | None]
"""Returns a real log line for a service and a template."""
_Key = tuple[str, str, str]
"""A service, a level and a template."""


@dataclass(slots=True)
class _Count:
    before: int = 0
    during: int = 0
    first_s: float = math.inf
    last_s: float = 0.0


class LogPatterns:
    """The number of lines of each log template, in a period and before it."""

    def __init__(self, query: LogPatternsQuery) -> None:
        self._query = query
        self._counts: dict[_Key, _Count] = {}
        self._is_full = False

    def add(self, second: BufferedSecond) -> None:
        """Count the log lines of one second. Seconds may come in any order."""
        for it in second.logs:
            if self._query.service not in ("", it.service) or 1_000 * it.t > self._query.to_ms:
                continue
            key = (it.service, it.severity, it.body if self._query.log_lines else "")
            if key not in self._counts and len(self._counts) >= MAX_TEMPLATES:
                self._is_full = True
                continue
            count = self._counts.setdefault(key, _Count())
            if 1_000 * it.t < self._query.from_ms:
                count.before += 1
            else:
                count.during += 1
                count.first_s = min(count.first_s, it.t)
            count.last_s = max(count.last_s, it.t)

    def describe(self, period: Period, example_of: ExampleLookup) -> Diagnostics:
        """Return the totals of each service and the most telling templates, with real examples."""
        lines = list(self._totals(period))
        missing = [f"Only {MAX_TEMPLATES} patterns were counted."] if self._is_full else []
        if not any(it.during for it in self._counts.values()):
            missing.append("No log line was read in this period. The log may not be monitored.")
        if not self._query.log_lines:
            return Diagnostics(tuple(lines), (*missing, "The text of log lines is switched off."))
        text = self._query.contains.casefold()
        found = [key for key, it in self._counts.items() if it.during and text in key[2].casefold()]
        shown = self._selected(found, period)
        traces: set[tuple[str, ...]] = {()}
        for key in shown:
            lines.append(self._line(key, period))
            example = example_of(key[0], key[2]) if self._has_example(key) else None
            if example is not None and example.at_ms <= self._query.to_ms:
                lines.append(f"    example at {clock_time(example.at_ms)}: {example.line}")
                trace = shortened_trace(example.trace, TRACE_LINES)
                if trace not in traces and len(traces) <= MAX_TRACES:
                    traces.add(trace)
                    lines += [f"      {it}" for it in trace]
        if text and not found:
            missing.append("No pattern has this text. Numbers, paths and quoted text are masked.")
        if more := len(found) - len(shown):
            missing.append(f"{more} further patterns are not shown. Set service or contains.")
        return Diagnostics((*lines, *(() if text else self._stopped(period))), tuple(missing))

    def _has_example(self, key: _Key) -> bool:
        """Check whether a template's example, its newest warning or error line, has this level."""
        rivals = ((key[0], level, key[2]) for level in _WEIGHTS if level != key[1])
        lasts_s = [self._counts[it].last_s for it in rivals if it in self._counts]
        return not lasts_s or (key[1] in _WEIGHTS and self._counts[key].last_s > max(lasts_s))

    def _totals(self, period: Period) -> Iterator[str]:
        before, during = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
        for (service, level, _), it in self._counts.items():
            before[service, level] += it.before
            during[service, level] += it.during
        by_service: dict[str, list[str]] = {}
        for key in sorted(during):
            earlier = number(period.per_minute(before[key], is_baseline=True))
            was = f" (before: {earlier})" if period.has_baseline else ""
            rate = number(period.per_minute(during[key]))
            by_service.setdefault(key[0], []).append(f"{key[1]} {rate}{was}")
        for service, levels in list(by_service.items())[:MAX_SHOWN]:
            yield f"Lines per minute of {service}: {', '.join(levels)}"

    def _selected(self, keys: list[_Key], period: Period) -> list[_Key]:
        frames = {key for key in keys if is_part_of_trace(key[2])}
        traces = {(key[0], self._counts[key].first_s) for key in frames}

        def rank(key: _Key) -> tuple[float, ...]:
            it = self._counts[key]
            earlier = period.per_minute(it.before, is_baseline=True)
            has_risen = period.per_minute(it.during) > 3 * earlier
            score = _WEIGHTS.get(key[1], 0) + (2.5 if not it.before else 1.5 if has_risen else 0)
            # A line that repeats until the end matters more than one from an earlier hiccup.
            score += 0.5 * (it.during >= MIN_REPEATS) * (1 + (it.last_s >= period.to_s - RECENT_S))
            # The source lines of a stack trace have no level, and first appear with its frames.
            is_source = key[1] not in _WEIGHTS and (key[0], it.first_s) in traces
            is_frame = key in frames or (is_source and not names_exception(key[2]))
            return (is_frame, -score, int(it.first_s), -it.during)

        limit = MAX_SHOWN if self._query.service else MAX_SHOWN_PER_SERVICE
        taken, selected = Counter[str](), list[_Key]()
        for key in sorted(keys, key=rank):
            taken[key[0]] += 1
            if taken[key[0]] <= limit:
                selected.append(key)
        return selected[:MAX_SHOWN]

    def _line(self, key: _Key, period: Period) -> str:
        it = self._counts[key]
        before = f"{it.before} before" if it.before else "NEW"
        times = f"first {clock_time(1_000 * it.first_s)}, last {clock_time(1_000 * it.last_s)}"
        counted = f"{it.during} times, {before}" if period.has_baseline else f"{it.during} times"
        return f"{key[0]} {key[1]} ({counted}, {times}): {key[2]}"

    def _stopped(self, period: Period) -> Iterator[str]:
        """Yield the routine lines that a service no longer logs, as a stuck worker does not."""
        minutes = (period.to_s - period.from_s) / 60
        stopped = [
            (key, it)
            for key, it in self._counts.items()
            if not it.during
            and key[1] not in _WEIGHTS
            and it.last_s > period.from_s - 60
            and period.per_minute(it.before, is_baseline=True) * minutes >= MIN_EXPECTED
        ]
        for key, it in sorted(stopped, key=lambda pair: -pair[1].before)[:MAX_STOPPED]:
            last = clock_time(1_000 * it.last_s)
            yield f"{key[0]} {key[1]} (STOPPED, {it.before} before, last {last}): {key[2]}"
