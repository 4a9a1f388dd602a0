"""Conversion of OTLP metrics to points. No I/O.

Names follow the OpenTelemetry-to-Prometheus mapping (``_count``, ``_sum``, ``_bucket`` with
``le``), so a histogram has the same series names from either source.
"""

import math
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from opentelemetry.proto.metrics.v1 import metrics_pb2

from engine.observe.telemetry.adapters.otlp_attributes import seconds_of, text_of
from engine.observe.telemetry.adapters.series import Unusable, series_name
from engine.observe.telemetry.records import MAX_NAME, MetricKind, MetricPoint, Record

if TYPE_CHECKING:
    from opentelemetry.proto.common.v1.common_pb2 import KeyValue

MAX_ATTRIBUTES = 64
"""Maximum number of attributes per data point."""
MAX_ATTRIBUTE = 128
MAX_BUCKETS = 1_024
"""Maximum number of buckets per histogram. SDKs use sixteen by default."""
_NO_VALUE = metrics_pb2.DATA_POINT_FLAGS_NO_RECORDED_VALUE_MASK
"""Flag for a gap, which collectors send for every series after a failed scrape. Not an error."""

AggregateDataPoint = (
    metrics_pb2.HistogramDataPoint
    | metrics_pb2.ExponentialHistogramDataPoint
    | metrics_pb2.SummaryDataPoint
)


class MetricOrigin(NamedTuple):
    """The service that a metric belongs to, and the process and library that report it."""

    service: str
    source: str


def points(
    origin: MetricOrigin, metric: metrics_pb2.Metric
) -> Iterator[Callable[[], Iterable[Record]]]:
    """Yield, for each data point of ``metric``, a function that converts it to records."""
    name, data = metric.name, metric.WhichOneof("data")
    if data == "gauge":
        for row in metric.gauge.data_points:
            yield partial(_number, origin, name, MetricKind.GAUGE, row)
    elif data == "sum":
        total = metric.sum
        kind = _kind(total.aggregation_temporality) if total.is_monotonic else MetricKind.GAUGE
        for row in total.data_points:
            yield partial(_number, origin, name, kind, row)
    elif data == "histogram":
        kind = _kind(metric.histogram.aggregation_temporality)
        for part in metric.histogram.data_points:
            yield partial(_histogram, origin, name, part, kind)
    elif data == "exponential_histogram":
        kind = _kind(metric.exponential_histogram.aggregation_temporality)
        for whole in metric.exponential_histogram.data_points:
            yield partial(_totals, origin, name, whole, kind)
    elif data == "summary":
        for summary in metric.summary.data_points:
            yield partial(_totals, origin, name, summary, MetricKind.COUNTER)


def _kind(temporality: int) -> MetricKind:
    if temporality == metrics_pb2.AGGREGATION_TEMPORALITY_DELTA:
        return MetricKind.DELTA
    return MetricKind.COUNTER


def _number(
    origin: MetricOrigin, name: str, kind: MetricKind, row: metrics_pb2.NumberDataPoint
) -> list[Record]:
    if row.flags & _NO_VALUE:
        return []
    value = row.as_double if row.WhichOneof("value") == "as_double" else float(row.as_int)
    return [_point(row.time_unix_nano, origin, name, _labels(row.attributes), value, kind)]


def _histogram(
    origin: MetricOrigin, name: str, row: metrics_pb2.HistogramDataPoint, kind: MetricKind
) -> list[Record]:
    found = _totals(origin, name, row, kind)
    if not found:
        return found
    if row.bucket_counts and len(row.bucket_counts) != len(row.explicit_bounds) + 1:
        raise Unusable(
            f"metric {name[:MAX_NAME]!r}: the numbers of buckets and bounds do not match"
        )
    if len(row.bucket_counts) > MAX_BUCKETS:
        raise Unusable(f"metric {name[:MAX_NAME]!r}: more than {MAX_BUCKETS} buckets")
    if not row.bucket_counts:
        return found
    bounds = ["+Inf" if it == math.inf else f"{it:g}" for it in (*row.explicit_bounds, math.inf)]
    # Bucket series names differ only in the bound, so build the name once.
    placeholder = "\0" * max(map(len, bounds))
    series = series_name(f"{name}_bucket", {**_labels(row.attributes), "le": placeholder})
    at_s, seen = seconds_of(row.time_unix_nano), 0
    for bound, count in zip(bounds, row.bucket_counts, strict=True):
        seen += count
        bucket = series.replace(placeholder, bound)
        found.append(MetricPoint(at_s, origin.service, bucket, float(seen), kind, origin.source))
    return found


def _totals(
    origin: MetricOrigin, name: str, row: AggregateDataPoint, kind: MetricKind
) -> list[Record]:
    if row.flags & _NO_VALUE:
        return []
    labels, at = _labels(row.attributes), row.time_unix_nano
    return [
        _point(at, origin, f"{name}_count", labels, float(row.count), kind),
        _point(at, origin, f"{name}_sum", labels, row.sum, kind),
    ]


def _point(
    at_ns: int,
    origin: MetricOrigin,
    name: str,
    labels: dict[str, str],
    value: float,
    kind: MetricKind,
) -> MetricPoint:
    if not origin.service:
        raise Unusable("a resource without service.name; set OTEL_SERVICE_NAME")
    if not name or not math.isfinite(value):
        raise Unusable(f"metric {name[:MAX_NAME]!r}: no name or no finite value")
    series = series_name(name, labels)
    return MetricPoint(seconds_of(at_ns), origin.service, series, value, kind, origin.source)


def _labels(attributes: Iterable[KeyValue]) -> dict[str, str]:
    labels: dict[str, str] = {}
    for pair in attributes:
        if len(labels) == MAX_ATTRIBUTES:
            raise Unusable("a data point has too many attributes; drop some with an SDK view")
        text = text_of(pair.value)[:MAX_ATTRIBUTE]
        labels[pair.key[:MAX_ATTRIBUTE]] = text.replace("\\", "/").replace('"', "'")
    return labels
