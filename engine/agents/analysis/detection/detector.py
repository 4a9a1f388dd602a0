"""Anomaly detector over all telemetry of a system: metrics, spans and log lines. No I/O.

The detector subscribes to a ``History``, live or replayed. It reports anomalies with their scores;
the caller decides whether to open an incident.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from engine.agents.analysis.detection.cusum_table import CusumTable
from engine.agents.analysis.detection.log_surges import LogSurges
from engine.agents.analysis.detection.metric_groups import GroupOutliers, MetricGroups
from engine.agents.analysis.detection.multivariate import ServiceOutlier
from engine.agents.analysis.detection.persistence import THRESHOLD
from engine.agents.analysis.detection.requests import RequestMonitor
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.history import History, HistorySubscriber
from engine.observe.telemetry.rates import MAX_SIGNALS, Rates
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan

if TYPE_CHECKING:
    from engine.agents.analysis.detection.row_assembly import Signal

METRIC_THRESHOLD_NATS = 7.0
"""Score at which a service's metrics count as anomalous. Reaching it takes at least three steps.

On the pre-fault periods of another system's recordings, thresholds of 7 and 6 nats were exceeded
0.005 times per service-day, and 5 nats 0.02 times (``docs/design/detection.md``).
"""

MIN_STEP_S = BIN_S
"""Minimum interval between scored samples. Faster detectors cover faults that last only seconds."""
MIN_STEP_SHARE = 0.75


class DetectedAnomaly(NamedTuple):
    """An anomaly detected in one service."""

    service: str
    signal: str
    """The metric name, or a short description of the symptom."""
    nats: float
    """Anomaly score: the log-likelihood ratio of "failing" against the baseline."""
    since_s: float
    """Estimated start time of the anomaly."""
    detail: str = ""
    """Distinguishes anomalies with the same ``signal``."""
    strength: float = 1.0
    """The score divided by the reporting threshold for this type of anomaly."""


class SampleFilter(Protocol):
    """Filter that selects and adjusts metric samples before they are scored."""

    def wants(self, metric: str) -> bool:
        """Check whether the metric with this name should be scored."""
        ...

    def of(self, point: MetricPoint, *, is_rate: bool) -> MetricPoint | None:
        """Return the metric sample that the detector should score, or None to skip the sample.

        ``is_rate`` is true if the value is a counter's per-second rate.
        """
        ...


class AnomalyDetector:
    """Detects anomalies in the metrics, spans and logs of one system."""

    def __init__(
        self,
        services: Sequence[str],
        calls: Iterable[tuple[str, str]],
        step_s: float,
        choice: SampleFilter | None = None,
        enough: float = 1.0,
    ) -> None:
        """Create a detector for the telemetry of ``services``.

        Args:
            services: Names of the services to monitor.
            calls: The known (caller, callee) pairs of services.
            step_s: Seconds between two samples of a metric.
            choice: Filter that selects the metric samples to score. By default, all are scored.
            enough: Score at which an anomaly is reported, as a multiple of the default threshold.
        """
        self._enough = enough
        self._step_s = max(step_s, MIN_STEP_S)
        self._rows = CusumTable(enough)
        self._requests, self._surges = RequestMonitor(self._rows), LogSurges(self._rows)
        self._rates = Rates()
        self._choice = choice
        self._taken_s: dict[Signal, float] = {}
        """Timestamp of the last accepted sample of each signal."""
        self._overflowed = 0
        self._services = frozenset(services)
        self._metrics = MetricGroups(services, calls, self._step_s)

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Make the detector monitor the given services from now on. Those that remain keep their baselines."""
        self._services = frozenset(services)
        self._taken_s = {it: at_s for it, at_s in self._taken_s.items() if it[0] in self._services}
        self._metrics.follow(services, calls)

    @property
    def dropped(self) -> int:
        """Number of spans, log lines and samples dropped because of volume or cardinality limits."""
        found = self._requests.dropped + self._surges.dropped + self._rows.dropped
        return found + self._metrics.dropped + self._overflowed

    def read_along(self, history: History) -> None:
        """Subscribe to the samples, log templates and joined spans that ``history`` receives."""
        history.set_subscriber(
            HistorySubscriber(self._take_sample, self._surges.count, self._requests)
        )

    def take(self, record: MetricPoint | LogRecord | TraceSpan, times: int = 1) -> None:
        """Feed one telemetry record to the detector directly, instead of through a ``History`` subscription.

        For a log line, ``times`` is the number of repeats.
        """
        if isinstance(record, TraceSpan):
            self._requests.add(record)
        elif isinstance(record, LogRecord):
            self._surges.add(record, times)
        else:
            self._take_sample(record)

    def _take_sample(self, point: MetricPoint) -> None:
        if self._choice is not None and not self._choice.wants(point.metric):
            return
        rated = self._rates.of(point) if self._is_due(point) else None
        if rated is not None and self._choice is not None:
            rated = self._choice.of(rated, is_rate=rated is not point)
        if rated is not None:
            self._metrics.add(rated.t, (rated.service, rated.metric), rated.value)

    def _is_due(self, point: MetricPoint) -> bool:
        """Check whether enough time has passed since this metric's last sample to score another.

        The required time is a little less than the scoring interval, to allow for jitter.
        """
        signal = (point.service, point.metric)
        last_s = self._taken_s.get(signal)
        if last_s is None and len(self._taken_s) >= MAX_SIGNALS:
            self._overflowed += 1
            return False
        if last_s is not None and 0.0 <= point.t - last_s < MIN_STEP_SHARE * MIN_STEP_S:
            return False
        self._taken_s[signal] = point.t
        return True

    def metrics_judged(self, max_groups: int | None = None) -> Iterator[GroupOutliers]:
        """Score the pending metric samples and yield the outliers, up to the given number of results.

        There is one result for each group of services and each sampling interval.
        """
        return self._metrics.judged(max_groups)

    def metrics_off(self) -> Iterator[DetectedAnomaly]:
        """Score the pending metric samples and yield an anomaly for each score above the threshold."""
        for judged in self.metrics_judged():
            for found in judged.standouts:
                if found.nats >= self._enough * METRIC_THRESHOLD_NATS:
                    yield self.sign_of(found, judged.at_s)

    def sign_of(self, found: ServiceOutlier, row_s: float) -> DetectedAnomaly:
        """Convert a metric outlier, sampled at the given time, to an anomaly."""
        # A sample covers the preceding step, so on average the anomaly began in its middle.
        since_s = row_s - (found.steps - 0.5) * self._step_s
        strength = found.nats / METRIC_THRESHOLD_NATS
        return DetectedAnomaly(found.service, found.metric, found.nats, since_s, strength=strength)

    def going_wrong(self, now_s: float) -> Iterator[DetectedAnomaly]:
        """Yield the current anomalies in requests and logs, highest score first."""
        for row, nats, since_s in self._rows.broken(now_s):
            # Spans and log lines can name any service. Report only monitored services.
            if row.service in self._services:
                yield DetectedAnomaly(
                    row.service, row.signal, nats, since_s, row.other, strength=nats / THRESHOLD
                )
