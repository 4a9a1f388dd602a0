"""Conversion of the demo fleet's observations to records, for recordings. No I/O."""

from engine.core.codec import encoded_fields
from engine.core.lifecycle import EXPECTED_DOWN_STATES
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.telemetry.records import LogRecord, MetricKind, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    AlertObservation,
    ChangesObservation,
    ChecksObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    RelayMarker,
    ServiceMetricsObservation,
    StatusObservation,
    TargetObservation,
    UsageObservation,
)

MAX_LINES = 20
"""Maximum number of copies of a log line that are written per template and poll."""

USED_SHARE = "_used_share"
"""Suffix of metrics that give usage as a share of the limit."""
RUN_AGE = "run_age_s"
"""Metric for the age of a service's process instance. Written only for new instances."""
YOUNG_MS = 60_000
HEALTH_LATENCY_METRIC = "health_answer_ms"
"""Metric for the response time of the health check result that follows it."""
_LINK_COUNTERS = tuple(
    it for it in LinkObservation.__struct_encode_fields__[3:] if it not in ("lag_ms", "reason")
)
"""The counter fields of ``LinkObservation``."""

TelemetryRecord = MetricPoint | LogRecord | TraceSpan


def records_of(seen: Observation) -> list[TelemetryRecord]:
    """Convert one of an agent's observations to metric points and log records for a recording.

    A missed scrape gives no records. The counters of calls between two services are stored under
    the callee, with the caller as a label. A log line is stored as its template, so no user input
    enters a recording.
    """
    match seen:
        case LinkObservation():
            at_s, label = seen.at_ms / 1_000, f'{{caller="{seen.caller}"}}'
            fields = encoded_fields(seen)
            counts: list[TelemetryRecord] = [
                _count(at_s, seen.callee, f"link_{name}{label}", fields[name])
                for name in _LINK_COUNTERS
            ]
            # Recovery checks need to know how delayed the call counts are.
            lag = MetricPoint(at_s, seen.callee, f"link_lag_ms{label}", float(seen.lag_ms))
            return [*counts, lag] if seen.lag_ms else counts
        case ServiceMetricsObservation():
            at_s = seen.at_ms / 1_000
            return [
                _count(at_s, seen.service, "requests", seen.requests),
                _count(at_s, seen.service, "errors", seen.errors),
                MetricPoint(at_s, seen.service, "uptime_s", at_s - seen.started_ms / 1_000),
            ]
        case HealthObservation():
            at_s, healthy = seen.at_ms / 1_000, float(seen.answer is HealthCheckResult.HEALTHY)
            answer: list[TelemetryRecord] = [MetricPoint(at_s, seen.service, "healthy", healthy)]
            waited = MetricPoint(at_s, seen.service, HEALTH_LATENCY_METRIC, float(seen.took_ms))
            return [waited, *answer] if seen.took_ms else answer
        case StatusObservation():
            at_s = seen.at_ms / 1_000
            found: list[TelemetryRecord] = [
                MetricPoint(at_s, it.name, "alive", float(it.alive or _is_stopped_on_purpose(it)))
                for it in seen.status.services
            ]
            for status in seen.status.services:
                age_ms = run_age_ms(seen.at_ms, status)
                if age_ms is not None and age_ms < YOUNG_MS:
                    found.append(MetricPoint(at_s, status.name, RUN_AGE, age_ms / 1_000))
                for level in levels_of(seen.at_ms, status):
                    found += records_of(level)
            return found
        case UsageObservation():
            return [level_of(seen)]
        case LogObservation():
            return [line_of(seen)] * min(seen.count, MAX_LINES)
        case AlertObservation():
            return [MetricPoint(seen.at_ms / 1_000, seen.service, "alert", float(seen.firing))]
        case (
            MissedScrape()
            | RelayMarker()
            | ChecksObservation()
            | ChangesObservation()
            | TargetObservation()
        ):
            return []


def _is_stopped_on_purpose(status: ServiceStatus) -> bool:
    """Check whether a process is stopped on purpose. Recordings store such a process as alive."""
    return status.life is not None and status.life.state in EXPECTED_DOWN_STATES


def line_of(seen: LogObservation) -> LogRecord:
    """Return a log record whose text is the log template in the given observation."""
    return LogRecord(seen.at_ms / 1_000, seen.service, seen.level, seen.template)


def level_of(seen: UsageObservation) -> MetricPoint:
    """Convert an observation of resource usage, such as memory, to a metric point."""
    return MetricPoint(seen.at_ms / 1_000, seen.service, f"{seen.kind}{USED_SHARE}", seen.share)


def run_age_ms(at_ms: int, status: ServiceStatus) -> int | None:
    """Return the age of a service's process instance, or None if it is unknown."""
    process_instance = status.process_instance
    return (
        at_ms - process_instance.started_ms
        if status.alive and process_instance is not None and process_instance.started_ms
        else None
    )


def levels_of(at_ms: int, status: ServiceStatus) -> list[UsageObservation]:
    """Return a service's usage of each resource that its orchestrator limits."""
    return [
        UsageObservation(at_ms, status.name, use.kind, use.used / use.limit) for use in status.uses
    ]


def _count(at_s: float, service: str, metric: str, value: int) -> MetricPoint:
    return MetricPoint(at_s, service, metric, float(value), MetricKind.COUNTER)
