"""Conversion of the demo fleet's observations to records, for recordings. No I/O."""

from engine.consensus.cluster.fleet_manifest import ServiceStatus
from engine.core.lifecycle import WANTED_GONE
from engine.telemetry.records import Kind, LogRecord, Point, Span
from engine.telemetry.samples import (
    AlertSeen,
    HealthAnswer,
    HealthSeen,
    LevelSeen,
    LinkSeen,
    LogSeen,
    Missed,
    Observation,
    Relayed,
    ServiceSeen,
    StatusSeen,
)

MOST_LINES = 20
"""Maximum number of copies of a log line that are written per template and poll."""

USED_SHARE = "_used_share"
"""Suffix of metrics that give usage as a share of the limit."""
RUN_AGE = "run_age_s"
"""Metric for the age of a service's process instance. Written only for new instances."""
YOUNG_MS = 60_000
WAITED = "health_answer_ms"
"""Metric for the response time of the health check result that follows it."""
_LINK_COUNTERS = tuple(
    it for it in LinkSeen.__struct_fields__[3:] if it not in ("lag_ms", "reason")
)
"""The counter fields of ``LinkSeen``."""

Told = Point | LogRecord | Span


def records_of(seen: Observation) -> list[Told]:
    """Convert an observation to records. A missed observation gives none.

    A link's counters are stored under the callee, with the caller as a label. A log line is stored
    as its template, so no user input enters a recording.
    """
    match seen:
        case LinkSeen():
            at_s, label = seen.at_ms / 1_000, f'{{caller="{seen.caller}"}}'
            counts: list[Told] = [
                _count(at_s, seen.callee, f"link_{name}{label}", getattr(seen, name))
                for name in _LINK_COUNTERS
            ]
            # Recovery checks need to know how delayed the call counts are.
            lag = Point(at_s, seen.callee, f"link_lag_ms{label}", float(seen.lag_ms))
            return [*counts, lag] if seen.lag_ms else counts
        case ServiceSeen():
            at_s = seen.at_ms / 1_000
            return [
                _count(at_s, seen.service, "requests", seen.requests),
                _count(at_s, seen.service, "errors", seen.errors),
                Point(at_s, seen.service, "uptime_s", at_s - seen.started_ms / 1_000),
            ]
        case HealthSeen():
            at_s, well = seen.at_ms / 1_000, float(seen.answer is HealthAnswer.WELL)
            answer: list[Told] = [Point(at_s, seen.service, "healthy", well)]
            waited = Point(at_s, seen.service, WAITED, float(seen.took_ms))
            return [waited, *answer] if seen.took_ms else answer
        case StatusSeen():
            at_s = seen.at_ms / 1_000
            found: list[Told] = [
                Point(at_s, it.name, "alive", float(it.alive or _is_wanted_gone(it)))
                for it in seen.status.services
            ]
            for status in seen.status.services:
                age_ms = run_age_ms(seen.at_ms, status)
                if age_ms is not None and age_ms < YOUNG_MS:
                    found.append(Point(at_s, status.name, RUN_AGE, age_ms / 1_000))
                for level in levels_of(seen.at_ms, status):
                    found += records_of(level)
            return found
        case LevelSeen():
            return [level_of(seen)]
        case LogSeen():
            return [line_of(seen)] * min(seen.count, MOST_LINES)
        case AlertSeen():
            return [Point(seen.at_ms / 1_000, seen.service, "alert", float(seen.firing))]
        case Missed() | Relayed():
            return []


def _is_wanted_gone(status: ServiceStatus) -> bool:
    """Check whether a process is stopped on purpose. Recordings store such a process as alive."""
    return status.life is not None and status.life.state in WANTED_GONE


def line_of(seen: LogSeen) -> LogRecord:
    """Return a log record for one of the lines that ``seen`` counts."""
    return LogRecord(seen.at_ms / 1_000, seen.service, seen.level, seen.template)


def level_of(seen: LevelSeen) -> Point:
    """Convert a resource usage observation to a point."""
    return Point(seen.at_ms / 1_000, seen.service, f"{seen.kind}{USED_SHARE}", seen.share)


def run_age_ms(at_ms: int, status: ServiceStatus) -> int | None:
    """Return the age of a service's process instance, or None if it is unknown."""
    run = status.generation
    return at_ms - run.started_ms if status.alive and run is not None and run.started_ms else None


def levels_of(at_ms: int, status: ServiceStatus) -> list[LevelSeen]:
    """Return a service's usage of each resource that its orchestrator limits."""
    return [LevelSeen(at_ms, status.name, use.kind, use.used / use.limit) for use in status.uses]


def _count(at_s: float, service: str, metric: str, value: int) -> Point:
    return Point(at_s, service, metric, float(value), Kind.COUNTER)
