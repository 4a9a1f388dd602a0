"""Bounded in-memory history of a system's telemetry, for diagnosis. No I/O.

Metrics are stored as samples, and spans and log lines as counts per time bin
(``engine.observe.telemetry.bins``). No raw text is stored, only template IDs and span durations. Template
mining and span joining happen once, here; a detector subscribes to the results (``HistorySubscriber``).
"""

import re
from array import array
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

from engine.observe.telemetry.bins import BIN_S, Binned
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.severity import HIGH_SEVERITY, severity_rank
from engine.observe.telemetry.span_join import SpanListener
from engine.observe.telemetry.templates import TemplateMiner
from engine.observe.telemetry.traces import TraceStatistics

_QUEUE = re.compile(r"(?i)(?:queue|backlog|pending|unacked|messages_ready|consumer_?lag|waiting)")
_OTHER = re.compile(
    r"(?i)seconds|duration|latency|time|_ms\b|age|total|count(?:er)?\b|rate|max|limit|capacity|bytes"
)
"""Words that indicate a waiting time, a throughput or a capacity instead of a length."""

MAX_SAMPLES = 2_048
"""Maximum number of samples kept per series. Trimming happens when there are twice as many."""
MIN_SAMPLES = 128
"""Minimum number of samples kept per series: half an hour at 15 s intervals."""
MAX_SERIES = 50_000
MAX_LOG_KEYS = 20_000
"""Maximum number of (service, template) pairs that are counted."""


def is_queue(metric: str) -> bool:
    """Check whether a metric's name indicates a queue length."""
    name = metric.partition("{")[0]
    return _QUEUE.search(name) is not None and _OTHER.search(name) is None


class MetricSeries:
    """The samples of one metric of one service."""

    __slots__ = ("is_counter", "times_s", "values")

    def __init__(self, *, is_counter: bool = False) -> None:
        self.is_counter = is_counter
        """Whether the source declared the metric as a counter."""
        self.times_s = array("d")
        self.values = array("d")

    def add(self, at_s: float, value: float, max_samples: int = MAX_SAMPLES) -> None:
        """Append a sample. When the series reaches twice the given size limit, keep only that many of the newest."""
        self.times_s.append(at_s)
        self.values.append(value)
        if len(self.values) >= 2 * max_samples:
            del self.times_s[:-max_samples]
            del self.values[:-max_samples]


class LogKey(NamedTuple):
    """Identifies the log lines of one service that share a template and a severity."""

    service: str
    template: int
    loudness: int
    """2 for an error, 1 for a warning, 0 for anything else."""


def key_of(miner: TemplateMiner, line: LogObservation | LogRecord) -> tuple[float, LogKey]:
    """Return a log line's time, and the key under which it is counted: service, template and severity."""
    if isinstance(line, LogObservation):
        at_s, level, template = line.at_ms / 1_000, line.level, miner.number_of_typed(line.template)
    else:
        at_s, level, template = line.t, line.severity, miner.number(line.body)
    loudness = HIGH_SEVERITY if miner.is_failure(template) else severity_rank(level)
    return at_s, LogKey(line.service, template, loudness)


class HistorySubscriber(NamedTuple):
    """Callbacks that receive everything that a ``History`` ingests, after parsing."""

    sample: Callable[[MetricPoint], None]
    lines: Callable[[float, LogKey, int], None]
    """Called with the time, the key and the count of log lines."""
    spans: SpanListener


class History:
    """The recent metrics, log counts and trace statistics of one system."""

    def __init__(
        self,
        services: Sequence[str],
        calls: Sequence[tuple[str, str]] = (),
        changes: Sequence[ChangeEvent] = (),
        max_total_samples: int | None = None,
    ) -> None:
        """Create an empty history, with an optional limit on the samples of all series together."""
        self._max_total_samples = max_total_samples
        self.services = tuple(services)
        self.known_calls = tuple(calls)
        """The (caller, callee) pairs from the manifest, if any."""
        self.changes = tuple(changes)
        self.series: dict[tuple[str, str], MetricSeries] = {}
        """All metric series, by service and metric."""
        self.queues: dict[str, dict[str, MetricSeries]] = {}
        """The series that measure queue lengths, by service and metric."""
        self.logs: dict[LogKey, Binned] = {}
        self.traces = TraceStatistics()
        self.templates = TemplateMiner()
        self.dropped = 0
        """Number of points and log lines dropped because of the series and template limits."""
        self.logs_from_s: float | None = None
        self.spans_from_s: float | None = None
        self.reader: HistorySubscriber | None = None

    def forget(self, service: str) -> None:
        """Drop the series and log counts of a service that has left, which would crowd out others."""
        self.series = {key: it for key, it in self.series.items() if key[0] != service}
        self.logs = {key: it for key, it in self.logs.items() if key.service != service}
        self.queues.pop(service, None)

    def set_subscriber(self, reader: HistorySubscriber | None) -> None:
        """Set the subscriber that receives all parsed telemetry, replacing any previous one."""
        self.reader = reader
        self.traces.join.listeners[1:] = [reader.spans] if reader is not None else []

    @property
    def series_count(self) -> int:
        """Number of series stored for all services."""
        return len(self.series)

    @property
    def step_s(self) -> float:
        """The sampling interval: the median gap between recent samples of the longest series."""
        longest = max(self.series.values(), key=lambda series: len(series.times_s), default=None)
        if longest is None or len(longest.times_s) < 2:
            return BIN_S
        times = longest.times_s[-65:]
        gaps = sorted(later - earlier for earlier, later in pairwise(times))
        return max(gaps[len(gaps) // 2], 1e-3)

    def add(
        self, record: MetricPoint | LogObservation | LogRecord | TraceSpan, times: int = 1
    ) -> None:
        """Add one metric point, log line or span to the history. ``times`` is a log line's repeat count.

        If the limit on series or log templates is reached, the record is counted as dropped.
        """
        if isinstance(record, MetricPoint):
            self._add_point(record)
            if self.reader is not None:
                self.reader.sample(record)
        elif isinstance(record, TraceSpan):
            if self.spans_from_s is None:
                self.spans_from_s = record.end_s
            self.traces.add(record)
        else:
            self._add_line(record, times)

    def _add_point(self, point: MetricPoint) -> None:
        series = self.series.get((point.service, point.metric))
        if series is None:
            if len(self.series) >= MAX_SERIES:
                self.dropped += 1
                return
            counts = point.kind is MetricKind.COUNTER
            series = self.series[point.service, point.metric] = MetricSeries(is_counter=counts)
            if not counts and is_queue(point.metric):
                self.queues.setdefault(point.service, {})[point.metric] = series
        series.add(point.t, point.value, self._max_samples_per_series)

    @property
    def _max_samples_per_series(self) -> int:
        if self._max_total_samples is None:
            return MAX_SAMPLES
        return max(MIN_SAMPLES, min(MAX_SAMPLES, self._max_total_samples // len(self.series)))

    def _add_line(self, line: LogObservation | LogRecord, times: int) -> None:
        at_s, key = key_of(self.templates, line)
        if self.logs_from_s is None:
            self.logs_from_s = at_s
        if self.reader is not None:
            self.reader.lines(at_s, key, times)
        counted = self.logs.get(key)
        if counted is None:
            if len(self.logs) >= MAX_LOG_KEYS:
                self.dropped += times
                return
            counted = self.logs[key] = Binned()
        counted.add(at_s, times=times)
