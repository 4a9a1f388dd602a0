"""Classification of metrics by the words in their names. No I/O.

Metric names follow conventions (OpenTelemetry, Prometheus, CloudWatch), such as ``latency``,
``errors_total`` and ``cpu_utilization``. The words select one of a few categories; a name without
known words is classed as unknown. A metric whose name contains another service's name describes the
edge between the two services. Service names never affect the category.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

MAX_NAME = 200


class MetricCategory(StrEnum):
    """The category of a metric, which determines how its values are interpreted."""

    LATENCY = "latency"
    """Latency. Higher is worse, and it accumulates along calls."""
    FAILURES = "failures"
    """Errors. Higher is worse, and they propagate along calls."""
    AVAILABILITY = "availability"
    """Success ratio. Lower is worse."""
    TRAFFIC = "traffic"
    """Request volume. The meaning of a drop depends on which caller stopped."""
    RESOURCE = "resource"
    """Resource usage, which is attributed to the service itself."""
    ACTIVITY = "activity"
    """Low-level activity, such as bytes transferred or system calls."""
    UNKNOWN = "unknown"


class MetricFamily(NamedTuple):
    """All metrics with the same name, across services."""

    name: str
    measure: MetricCategory
    outward: bool
    """Whether the metric measures outgoing calls, and so describes other services."""


class MetricAttribution(NamedTuple):
    """The service that a metric describes, and the service that observed it."""

    family: MetricFamily
    subject: str
    witness: str
    """The other service if the metric describes an edge, otherwise the subject."""


_WORDS: tuple[tuple[MetricCategory, frozenset[str]], ...] = (
    (MetricCategory.AVAILABILITY, frozenset({
        "availability", "available", "success", "successes", "ok", "uptime", "up",
        "healthy", "ready",
    })),
    (MetricCategory.FAILURES, frozenset({
        "error", "errors", "err", "fail", "failed", "failure", "failures", "fault",
        "faults", "exception", "exceptions", "5xx", "4xx", "500", "502", "503", "504",
        "timeout", "timeouts", "cancelled", "canceled", "rejected", "rejections",
        "refused", "dropped", "drops", "throttled", "throttles", "retry", "retries",
        "restarts", "oom", "oomkilled", "evicted", "aborted", "denied", "unavailable",
        "shed", "breached", "deadlocks",
    })),
    (MetricCategory.RESOURCE, frozenset({
        "cpu", "memory", "mem", "rss", "heap", "gc", "disk", "fs", "inode", "inodes",
        "fd", "fds", "thread", "threads", "goroutines", "pool", "conn", "connections",
        "queue", "backlog", "lag", "depth", "swap", "load", "utilization", "saturation",
        "pending", "waiting", "capacity", "cache", "hit", "evictions", "usage", "used",
        "free", "quota", "sockets",
    })),
    (MetricCategory.ACTIVITY, frozenset({
        "bytes", "syscall", "syscalls", "net", "network", "io", "iops", "pages", "packets",
    })),
    (MetricCategory.LATENCY, frozenset({
        "latency", "duration", "time", "rt", "rtt", "delay", "elapsed", "p50", "p75",
        "p90", "p95", "p99", "p999", "response", "wait", "ms", "seconds", "milliseconds",
    })),
    (MetricCategory.TRAFFIC, frozenset({
        "request", "requests", "req", "rps", "qps", "tps", "ops", "throughput", "calls",
        "hits", "invocations", "workload", "rate", "count", "total", "messages",
        "traffic", "orders", "logins", "sessions",
    })),
)  # fmt: skip
_OUTWARD = frozenset({"client", "outbound", "upstream", "outgoing", "downstream", "egress"})
_SPLIT = re.compile(r"[^A-Za-z0-9]+|(?<=[a-z0-9])(?=[A-Z])")
_OTHER = "*"


def family(name: str) -> MetricFamily:
    """Classify a metric by the words in its name."""
    words = {word.lower() for word in _SPLIT.split(name[:MAX_NAME]) if word}
    measure = next((measure for measure, known in _WORDS if words & known), MetricCategory.UNKNOWN)
    return MetricFamily(name, measure, bool(words & _OUTWARD))


class MetricAttributor:
    """Attributes metrics to services using the call graph. Caches each name's classification."""

    def __init__(self, services: Sequence[str], callees: Mapping[str, Collection[str]]) -> None:
        longest_first = sorted(services, key=lambda name: (-len(name), name))
        names = "|".join(re.escape(name) for name in longest_first) or r"\Z\A"
        self._inside = re.compile(rf"(?<![A-Za-z0-9])(?:{names})(?![A-Za-z0-9])")
        self._callees = {caller: frozenset(called) for caller, called in callees.items()}
        self._families: dict[str, MetricFamily] = {}

    def of(self, service: str, metric: str) -> MetricAttribution:
        """Return which service a metric describes, given the ``service`` that reported it.

        The two differ if, for example, a caller reports the latency of its calls to another service.
        """
        found = self._inside.search(metric)
        if found is None or found[0] == service:
            return MetricAttribution(self._family(metric), service, service)
        other = found[0]
        name = metric.replace(other, _OTHER)
        # An edge's metric describes the callee.
        if service in self._callees.get(other, ()):
            return MetricAttribution(self._family(name), service, other)
        return MetricAttribution(self._family(name), other, service)

    def _family(self, name: str) -> MetricFamily:
        known = self._families.get(name)
        if known is None:
            known = self._families[name] = family(name)
        return known
