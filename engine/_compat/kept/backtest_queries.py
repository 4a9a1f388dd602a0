"""The backtest's earlier query planning, with one service label for all metrics. No I/O."""

import re
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate

from engine._compat.kept.prometheus_metrics import LABELS, request_metrics
from engine.analysis.diagnosis.families import MetricCategory, family
from engine.backtest.query_plan import (
    ALERTS,
    CHUNK_LENGTHS_S,
    MAX_CHUNK_SAMPLES,
    MAX_POINTS_PER_SERIES,
    MAX_SERIES,
    MAX_TOTAL_SAMPLES,
    MIN_CHUNK_STEPS,
    STARTS,
    STEPS_S,
    BacktestQuery,
    QueryPlan,
    TimeChunk,
    calls_queries,
    choose_step,
    sample_count_query,
    split_in_half,
    split_into_chunks,
)
from engine.core.codec import Malformed

__all__ = [
    "ALERTS",
    "CHUNK_LENGTHS_S",
    "MAX_CHUNK_SAMPLES",
    "MAX_POINTS_PER_SERIES",
    "MAX_TOTAL_SAMPLES",
    "MIN_CHUNK_STEPS",
    "STARTS",
    "STEPS_S",
    "BacktestQuery",
    "QueryPlan",
    "TimeChunk",
    "auxiliary_queries",
    "calls_queries",
    "label_discovery_query",
    "plan_queries",
    "relevant_metrics",
    "sample_count_query",
    "split_in_half",
]

STATUS = (
    "code", "status", "status_code", "http_status_code", "http_response_status_code", "response_code",
)  # fmt: skip
"""Labels that hold an HTTP response status."""
PEERS = (
    "peer", "peer_service", "server", "callee", "upstream", "destination_service", "destination_workload",
    "destination_canonical_service", "server_address", "target_service",
)  # fmt: skip
"""Labels that hold the name of the called service."""
MAX_INSPECTED_METRICS = 200
"""Maximum number of metrics, most relevant first, whose labels are inspected."""
MAX_QUERIES = 30
_RANGE_PLACEHOLDER = "[over]"
_NAME = re.compile(r"[A-Za-z_:][A-Za-z0-9_:]*", re.ASCII)
_IGNORED_METRICS = re.compile(
    r"^(?:ALERTS|scrape_|prometheus_|alertmanager_|promhttp_|net_conntrack_|go_|python_|nodejs_|otelcol_|kube_)"
    r"|(?:_bucket|_created|_info|_timestamp|_timestamp_seconds|_time_seconds|_max_fds|_boot_time)$"
)
"""Matches metrics of language runtimes, of the monitoring stack, and others that do not change when a service fails."""
_ORDER = (
    MetricCategory.FAILURES,
    MetricCategory.AVAILABILITY,
    MetricCategory.LATENCY,
    MetricCategory.RESOURCE,
    MetricCategory.TRAFFIC,
    MetricCategory.ACTIVITY,
    MetricCategory.UNKNOWN,
)


_STARTS = ("process_start_time_seconds", "container_start_time_seconds")


def relevant_metrics(names: Iterable[str]) -> list[str]:
    """Return the metric names that may indicate a failure, most relevant first."""
    known = [it for it in names if _NAME.fullmatch(it) and not _IGNORED_METRICS.search(it)]
    calls = request_metrics(known)
    return sorted(known, key=lambda it: (it not in calls, it != "up", _metric_rank(it), it))


def _metric_rank(name: str) -> int:
    return _ORDER.index(family(name).measure)


def label_discovery_query(names: Sequence[str], also: str = "") -> str:
    """Return a query that counts the series of the given metrics by their label values."""
    labels = ", ".join(
        dict.fromkeys(["__name__", *([also] if also else []), *LABELS, *STATUS, *PEERS])
    )
    return f'count by ({labels}) (last_over_time({{__name__=~"{"|".join(names)}"}}[1h]))'


def plan_queries(
    names: Sequence[str],
    looked: Iterable[Mapping[str, str]],
    span: TimeChunk,
    sample_s: float,
    label: str = "",
) -> QueryPlan:
    """Choose the Prometheus queries, query step and time chunks for a backtest.

    The choice is based on the metric names, the label sets found on those metrics and the scrape
    interval in seconds.

    Raises:
        Malformed: No label identifies the services.
    """
    values: dict[str, dict[str, set[str]]] = defaultdict(lambda: defaultdict(set))
    looked = list(looked)
    for labels in looked:
        for key, value in labels.items():
            if value:
                values[labels.get("__name__", "")][key].add(value)
    label = label or _best_service_label(values, request_metrics(names))
    having = [it for it in names if label in values[it]]
    if not having:
        raise Malformed(
            (
                f"no metric has the label {label!r}; use --label to name the label that "
                "identifies your services"
            )
            if label
            else "found no label that identifies services; name one, for example --label service"
        )
    services = max(1, len(set[str]().union(*(values[it][label] for it in having))))
    edges = _edges(looked, label)
    worded = tuple(_queries(having, label, values, edges))
    sizes = list(
        accumulate(edges.get(it.metric, services) if it.peer else services for it in worded)
    )
    count = min(len(worded), max(3, min(MAX_QUERIES, bisect_right(sizes, MAX_SERIES))))
    series = sizes[count - 1]
    step_s = choose_step(series, span.to_s - span.from_s, sample_s)
    # The range covers one step plus the preceding sample, so each increase is counted in exactly
    # one step.
    over = _range(step_s + sample_s)
    return QueryPlan(
        label,
        tuple(
            it._replace(promql=it.promql.replace(_RANGE_PLACEHOLDER, over)) for it in worded[:count]
        ),
        step_s,
        tuple(split_into_chunks(span, step_s, series)),
        len(worded) - count,
    )


def _range(seconds: float) -> str:
    """Format a PromQL range, 1 ms short because a range includes the samples at both ends."""
    return f"[{round(1_000 * seconds) - 1}ms]"


def _edges(looked: Iterable[Mapping[str, str]], label: str) -> dict[str, int]:
    """Count the distinct caller-callee pairs of each metric, keyed by its display name."""
    found: dict[str, set[tuple[str, str]]] = defaultdict(set)
    for labels in looked:
        peer = next((labels[it] for it in PEERS if it != label and labels.get(it)), "")
        if peer and labels.get(label):
            found[_display_name(labels.get("__name__", ""))].add((labels[label], peer))
    return {metric: len(pairs) for metric, pairs in found.items()}


def _base(name: str) -> str:
    return name.removesuffix("_sum").removesuffix("_count")


def _display_name(name: str) -> str:
    """Return a metric's display name, adding ``_duration`` to timers that lack it.

    An example of such a timer is ``http_server_requests_seconds``.
    """
    base = _base(name)
    if base == name or not base.endswith("_seconds") or base.endswith("_duration_seconds"):
        return base
    return f"{base.removesuffix('_seconds')}_duration_seconds"


def _best_service_label(
    values: Mapping[str, Mapping[str, Collection[str]]], calls: Collection[str]
) -> str:
    """Return the Prometheus label that best identifies services: the one with the most values.

    If there are request counters, only their labels are considered.
    """
    found = Counter[str]()
    for name in [it for it in values if it in calls] or list(values):
        for label in LABELS:
            found[label] = max(found[label], len(values[name].get(label, ())))
    best = max(found.values(), default=0)
    return next((it for it in LABELS if best and found[it] == best), "")


def _queries(
    names: Sequence[str],
    label: str,
    values: Mapping[str, Mapping[str, Collection[str]]],
    edges: Collection[str],
) -> Iterator[BacktestQuery]:
    """Yield the candidate PromQL queries for the named metrics.

    Each query has ``_RANGE_PLACEHOLDER`` where its range selector will go.
    """
    there, calls = set(names), request_metrics(names)[:1]
    by, over = f"by ({label})", _RANGE_PLACEHOLDER
    for name in calls:
        asked = f"sum {by} (rate({name}{over}))"
        status = next((it for it in STATUS if it in values[name]), "")
        if status:
            # Fill in 0 for a service without a 5xx series, so that its first failure has a
            # baseline.
            failed = f'sum {by} (rate({name}{{{status}=~"5.."}}{over}))'
            yield BacktestQuery("errors", f"{failed} or 0 * {asked}", True)
        yield BacktestQuery("requests", asked, True)
    for name in names:
        base = _base(name)
        # Split latency by callee, because one slow dependency disappears in the caller's average.
        is_edge = (
            _display_name(name) in edges
            and family(_display_name(name)).measure is MetricCategory.LATENCY
        )
        peer = next((it for it in PEERS if is_edge and it != label and values[name][it]), "")
        by = f"by ({label}, {peer})" if peer else f"by ({label})"
        if base != name and {f"{base}_sum", f"{base}_count"} <= there:
            if name.endswith("_sum"):
                took = f"sum {by} (rate({name}{over}))"
                yield BacktestQuery(
                    _display_name(name), f"{took} / sum {by} (rate({base}_count{over}))", peer=peer
                )
        elif name.endswith("_total"):
            if name not in calls:
                yield BacktestQuery(
                    name.removesuffix("_total"), f"sum {by} (rate({name}{over}))", True
                )
        else:
            yield BacktestQuery(name, f"avg {by} (last_over_time({name}{over}))", peer=peer)


def auxiliary_queries(there: Collection[str], label: str, step_s: int) -> tuple[BacktestQuery, ...]:
    """Return the PromQL queries for firing alerts and for service start times.

    The second query is included only if the server has a start time metric.
    """
    starts = next((it for it in _STARTS if it in there), "")
    # Include alerts that fired between two steps, and drop labels that only distinguish replicas.
    firing = f'last_over_time(ALERTS{{alertstate="firing"}}{_range(step_s)})'
    alerts = BacktestQuery(
        ALERTS, f"count by (alertname, severity, {', '.join(LABELS)}) ({firing})"
    )
    return (alerts, *([BacktestQuery(STARTS, f"max by ({label}) ({starts})")] if starts else []))
