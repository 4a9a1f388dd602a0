"""Conversion of recorded metrics and logs back to the observations that agents use. No I/O.

A recording exported from a live instance stores the agents' observations as points and log lines.
Converted back, they fill an agent's sliding window of recent telemetry, so that the same agent
logic can run on them. Releases come from the recording's changes, not from its points.
"""

import re
from collections.abc import Collection, Sequence
from math import isfinite
from typing import Any

from msgspec.structs import replace

from engine.core.types import InstanceId, ServiceName, SignalKind
from engine.observe.fleet.manifest import (
    FleetStatus,
    ReleaseChange,
    ResourceUsage,
    ServiceStatus,
)
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.logs import PROBLEM_LEVELS, match_line_cause
from engine.observe.telemetry.observations_to_records import (
    HEALTH_LATENCY_METRIC,
    RUN_AGE,
    USED_SHARE,
)
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    AlertObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    StatusObservation,
    UsageObservation,
)
from engine.observe.telemetry.service_names import ServiceNames

MAX_LINKS = 4_096
MAX_COUNT = float(1 << 53)
SHARES = 1_000_000
"""Denominator used to express a recorded usage share as integers."""
LONG_AGO_MS = 1
_STATUS_METRICS = frozenset({"healthy", "alert", "alive", RUN_AGE, HEALTH_LATENCY_METRIC})
_LINK = re.compile(r'link_([a-z_]{1,40})\{caller="([^"{}]{0,200})"\}\Z')
_COUNTERS = tuple(it for it in LinkObservation.__struct_encode_fields__[3:] if it != "reason")
"""The link counter names, in the order of ``LinkObservation``'s arguments."""
_KINDS = frozenset(str(kind) for kind in SignalKind if kind.is_bounded)


def is_link_metric(metric: str) -> bool:
    """Check whether a recorded metric counts the calls between two services, like ``link_errors``.

    Only Incident Commander's own recorder writes such metrics.
    """
    return metric.startswith("link_") and _LINK.match(metric) is not None


def is_observation(metric: str) -> bool:
    """Check whether a recorded metric encodes health, status, resource usage or call counts.

    On replay, such a metric is converted to an agent's observation instead of a plain metric point.
    """
    kind = metric.removesuffix(USED_SHARE)
    is_level = kind in _KINDS and kind != metric
    return is_level or metric in _STATUS_METRICS or is_link_metric(metric)


class RecordsToObservations:
    """Rebuilds an agent's observations from a recording. Add its records in time order.

    Records with the same timestamp are combined into one observation.
    """

    def __init__(
        self,
        changes: Sequence[ChangeEvent],
        fleet: Collection[str] = (),
        *,
        is_rehearsal: bool = True,
    ) -> None:
        """Create a converter for one recording.

        Args:
            changes: The recording's deployments and other changes.
            fleet: The monitored services. Their failures do not count as external causes.
            is_rehearsal: True for a recording of the demo shop, where resource usage is part of the
                status observation. Otherwise it is a separate observation.
        """
        self._is_rehearsal = is_rehearsal
        self._fleet = ServiceNames(fleet)
        self._line: LogObservation | None = None
        """The current group of identical log lines, while more may follow."""
        self._links: dict[tuple[str, str], tuple[int, dict[str, int]]] = {}
        """Timestamp and counters of the incomplete reading of each (caller, callee) link."""
        self._alive: dict[str, bool] = {}
        self._started_ms: dict[str, int] = {}
        self._waited_ms: dict[str, int] = {}
        """Response time for each service's next health check result."""
        self._uses: dict[str, dict[SignalKind, ResourceUsage]] = {}
        self._status_ms: int | None = None
        self._changes = sorted(changes, key=lambda change: change.at_s)
        self.dropped = 0
        """Number of link points dropped because of ``MAX_LINKS``."""

    def take(self, record: MetricPoint | LogRecord | TraceSpan) -> list[Observation]:
        """Process one recorded metric or log line, and return any observations that are now complete."""
        if isinstance(record, TraceSpan):
            return []
        at_ms = round(record.t * 1_000)
        if isinstance(record, LogRecord):
            return self._lines(at_ms, record)
        found = [*self._lines_until(at_ms), *self._status(at_ms)]
        link = _LINK.match(record.metric)
        if link is not None and link[1] in _COUNTERS:
            return [*found, *self._count(at_ms, (link[2], record.service), link[1], record.value)]
        kind = record.metric.removesuffix(USED_SHARE)
        if record.metric == "healthy":
            answer = HealthCheckResult.HEALTHY if record.value else HealthCheckResult.SILENT
            took_ms = self._waited_ms.pop(record.service, 0)
            found.append(HealthObservation(at_ms, record.service, answer, took_ms))
        elif record.metric == HEALTH_LATENCY_METRIC:
            self._waited_ms[record.service] = _to_count(record.value)
        elif record.metric == "alert":
            found.append(AlertObservation(at_ms, record.service, "recorded", record.value > 0))
        elif record.metric == "alive":
            self._alive[record.service] = record.value > 0
            self._status_ms = at_ms
        elif record.metric == RUN_AGE:
            self._started_ms[record.service] = at_ms - round(1_000 * record.value)
        elif kind in _KINDS and kind != record.metric and 0 <= record.value <= SHARES:
            if not self._is_rehearsal:
                return [
                    *found,
                    UsageObservation(at_ms, record.service, SignalKind(kind), record.value),
                ]
            use = ResourceUsage(SignalKind(kind), round(record.value * SHARES), SHARES)
            self._uses.setdefault(record.service, {})[use.kind] = use
            self._status_ms = at_ms
        return found

    def _lines(self, at_ms: int, line: LogRecord) -> list[Observation]:
        """Count a recorded log line together with identical ones that directly precede it.

        If the line differs from those, return their observation.
        """
        known = self._line
        if known is not None and (known.at_ms, known.service, known.level, known.template) == (
            *(at_ms, line.service),
            *(line.severity, line.body),
        ):
            self._line = replace(known, count=known.count + 1)
            return []
        # Recordings do not store the cause, so derive it from the template again.
        sign = match_line_cause(line.body, self._fleet) if line.severity in PROBLEM_LEVELS else None
        cause = sign.cause if sign is not None else ""
        self._line = LogObservation(at_ms, line.service, line.severity, line.body, 1, cause)
        return [known] if known is not None else []

    def _lines_until(self, at_ms: int) -> list[Observation]:
        """Return the observation for the log lines being counted, if they are older than ``at_ms``."""
        line = self._line
        if line is None or line.at_ms >= at_ms:
            return []
        self._line = None
        return [line]

    def _count(
        self, at_ms: int, link: tuple[str, str], counter: str, value: float
    ) -> list[Observation]:
        """Store one recorded counter of the calls between the (caller, callee) pair ``link``.

        If its timestamp is new, return the observation that the counters of the previous timestamp form.
        """
        reported_ms, counters = self._links.get(link, (at_ms, {}))
        found: list[Observation] = []
        if reported_ms != at_ms:
            found.append(_reading(reported_ms, link, counters))
            counters = {}
        if link not in self._links and len(self._links) >= MAX_LINKS:
            self.dropped += 1
            return []
        counters[counter] = _to_count(value)
        self._links[link] = (at_ms, counters)
        return found

    def _status(self, at_ms: int) -> list[Observation]:
        """Return the service statuses collected so far as one observation, once their timestamp is over."""
        reported_ms = self._status_ms
        if reported_ms is None or reported_ms == at_ms:
            return []
        self._status_ms = None
        services = tuple(
            ServiceStatus(
                ServiceName(name),
                alive=alive,
                process_instance=self._run(name),
                changes=self._releases(name, reported_ms),
                uses=tuple(self._uses.get(name, {}).values()),
            )
            for name, alive in self._alive.items()
        )
        return [StatusObservation(reported_ms, FleetStatus(services))]

    def _run(self, service: str) -> InstanceId:
        """Return a placeholder ID for a service's process, with its start time if that was recorded."""
        return InstanceId(0, self._started_ms.get(service, LONG_AGO_MS), "")

    def _releases(self, service: str, now_ms: int) -> tuple[ReleaseChange, ...]:
        """Return a placeholder for the initial release, then the releases deployed up to ``now_ms``."""
        made = [
            ReleaseChange(change.ref, round(change.at_s * 1_000))
            for change in self._changes
            if change.service == service and change.at_s * 1_000 <= now_ms
        ]
        return (ReleaseChange("before", 0), *made)


def _to_count(value: float) -> int:
    """Convert a recorded value to a count. Negative and non-finite values become 0."""
    return round(min(max(value, 0.0), MAX_COUNT)) if isfinite(value) else 0


def _reading(at_ms: int, link: tuple[str, str], counters: dict[str, int]) -> LinkObservation:
    caller, callee = link
    counts: list[Any] = [counters.get(name, 0) for name in _COUNTERS]
    return LinkObservation(at_ms, caller, callee, *counts)
