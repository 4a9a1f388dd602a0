"""Observations of the demo fleet as records, so that a recording tells what the agents saw (pure)."""

from engine.cluster.fleet_manifest import ServiceStatus
from engine.life import WANTED_GONE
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
"""A template that stood in a log more often than this in one look is written this often."""

USED_SHARE = "_used_share"
"""How the name of a metric ends whose limit is 1: all of what there is."""
RUN_AGE = "run_age_s"
"""How long a service's current run has been there; told of young ones only."""
YOUNG_MS = 60_000
WAITED = "health_answer_ms"
"""How long the answer was awaited that comes next."""
_LINK_COUNTERS = tuple(
    it for it in LinkSeen.__struct_fields__[3:] if it not in ("lag_ms", "reason")
)
"""All between who is called and the lag."""

Told = Point | LogRecord | Span


def records_of(seen: Observation) -> list[Told]:
    """What ``seen`` says, as the records of a recording; nothing for a gap, which is one already.

    What a link's proxy counts belongs to the service that is called, with the caller in the
    metric's name; a log line is its template, so nothing that a user wrote gets into a recording.
    """
    match seen:
        case LinkSeen():
            at_s, label = seen.at_ms / 1_000, f'{{caller="{seen.caller}"}}'
            counts: list[Told] = [
                _count(at_s, seen.callee, f"link_{name}{label}", getattr(seen, name))
                for name in _LINK_COUNTERS
            ]
            # Whoever judges a recovery by calls has to know how old they are.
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
    """Whether nobody misses a process that is gone: a recording knows no other word for that."""
    return status.life is not None and status.life.state in WANTED_GONE


def line_of(seen: LogSeen) -> LogRecord:
    """One of the lines that ``seen`` counts."""
    return LogRecord(seen.at_ms / 1_000, seen.service, seen.level, seen.template)


def level_of(seen: LevelSeen) -> Point:
    """A used share as a sample."""
    return Point(seen.at_ms / 1_000, seen.service, f"{seen.kind}{USED_SHARE}", seen.share)


def run_age_ms(at_ms: int, status: ServiceStatus) -> int | None:
    """How old the current run of a service is; None where nobody says."""
    run = status.generation
    return at_ms - run.started_ms if status.alive and run is not None and run.started_ms else None


def levels_of(at_ms: int, status: ServiceStatus) -> list[LevelSeen]:
    """How much one service uses of each thing that its orchestrator bounds."""
    return [LevelSeen(at_ms, status.name, use.kind, use.used / use.limit) for use in status.uses]


def _count(at_s: float, service: str, metric: str, value: int) -> Point:
    return Point(at_s, service, metric, float(value), Kind.COUNTER)
