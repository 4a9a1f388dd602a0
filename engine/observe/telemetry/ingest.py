"""Conversion of raw telemetry records into observations for one process. No I/O.

It matches service names to the manifest, counts calls, sums metrics over replicas and turns log
lines into templates. Records that came through the relay are marked as relayed.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec
import structlog

from engine.observe.fleet.manifest import MAX_SERVICES, Manifest
from engine.observe.telemetry.alert_order import AlertOrder
from engine.observe.telemetry.calls.meter import CallMeter
from engine.observe.telemetry.internal_errors import InternalErrors
from engine.observe.telemetry.limit_usage import LimitUsage, ResourceLimitSpec
from engine.observe.telemetry.logs import LineSink, TemplateCounter
from engine.observe.telemetry.provenance import RelayedCalls
from engine.observe.telemetry.records import AlertRecord, LogRecord, MetricPoint, Record, TraceSpan
from engine.observe.telemetry.replicas import ReplicaSums
from engine.observe.telemetry.samples import (
    AlertObservation,
    Observation,
    RelayMarker,
    UsageObservation,
)
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.upstream_lines import UpstreamLineTracker

if TYPE_CHECKING:
    from engine.core.types import ServiceName, SignalKind


MAX_UNKNOWN_SERVICES = 256
"""Maximum number of unknown service names to log, so that a large cluster does not flood the log."""
MAX_CLOCK_SKEW_S = 5.0
"""How far in the future a record's timestamp may be."""

log = structlog.get_logger()


class Sinks(msgspec.Struct, frozen=True):
    """The callbacks that receive ingested telemetry."""

    see: Callable[[Observation], None]
    keep: Callable[[Sequence[MetricPoint | LogRecord | TraceSpan], int], None] | None = None
    """Receives all metrics and spans for storage, with the current time in Unix milliseconds."""
    remember: Callable[[MetricPoint | TraceSpan], None] | None = None
    """Receives the metrics and spans of the fleet's services, for diagnosis."""
    on_line: LineSink | None = None
    """Gets the text of each log line. Only the engine sets this."""


def _clamp_to_now(now_s: float, record: Record) -> Record:
    """Return ``record`` with its time set to ``now_s`` if its timestamp is too far in the future.

    A future timestamp would make the data of all other senders look stale.
    """
    if isinstance(record, MetricPoint) and not record.t <= now_s + MAX_CLOCK_SKEW_S:
        return msgspec.structs.replace(record, t=now_s)
    if isinstance(record, TraceSpan) and not record.end_s <= now_s + MAX_CLOCK_SKEW_S:
        return msgspec.structs.replace(record, t=now_s - record.duration_ms / 1_000)
    return record


def _sole_http_callees(manifest: Manifest) -> dict[str, ServiceName]:
    """Return the callee of each service that calls exactly one other service over HTTP.

    Upstream errors in the caller's log can then be attributed to that callee.
    """
    callees_by_caller: dict[str, set[ServiceName]] = {}
    for call in manifest.call:
        if call.protocol == "http":
            callees_by_caller.setdefault(call.caller, set()).add(call.callee)
    return {
        caller: next(iter(callees))
        for caller, callees in callees_by_caller.items()
        if len(callees) == 1
    }


class Ingest:
    """Converts raw telemetry into the observations that the agents analyze and the engine stores."""

    def __init__(
        self,
        bounds: Mapping[tuple[str, str], ResourceLimitSpec],
        manifest: Manifest | None,
        ears: Sinks,
    ) -> None:
        """Set up ingestion, given the resource limits by service and metric.

        With a ``manifest``, any spelling of a service's name is recognized, and calls between
        services are counted.
        """
        self._see, self._keep, self._remember = ears.see, ears.keep, ears.remember
        self._on_line = ears.on_line
        self._services = [it.name for it in manifest.service] if manifest is not None else []
        known = [(it.name, it.aliases) for it in manifest.service] if manifest is not None else []
        self.names = ServiceNames(self._services, known)
        """Matcher for the fleet's service names. Empty without a manifest."""
        self._calls = CallMeter(manifest, self.names) if manifest is not None else None
        self._calls_relayed = RelayedCalls()
        self._replicas = ReplicaSums()
        self._alerts = AlertOrder()
        self.errors = InternalErrors()
        behind = _sole_http_callees(manifest) if manifest is not None else {}
        self._upstream_lines, self._relayed_upstream_lines = (
            UpstreamLineTracker(behind),
            UpstreamLineTracker(behind),
        )
        callers = [call.caller for call in manifest.call] if manifest is not None else []
        self._speakers = ServiceNames(dict.fromkeys([*self._services, *callers]), known)
        """Matcher for the services and their external callers."""
        self._unknown_services: set[str] = set()
        """Service names that appeared in telemetry but are not in the manifest."""
        limits = {
            (self.names.match(service) or service, metric): bound
            for (service, metric), bound in bounds.items()
        }
        self._levels, self._levels_relayed = LimitUsage(limits), LimitUsage(limits)
        self._templates: dict[tuple[str, bool], TemplateCounter] = {}
        """Log template counters, keyed by service and by whether the lines were relayed."""

    @property
    def lost(self) -> dict[str, tuple[int, str]]:
        """The number of records dropped at each stage, with the reason."""
        found = {"replicas": (self._replicas.dropped, "too many metric series to aggregate")}
        if self._calls is not None:
            found["calls"] = (self._calls.dropped, "too many spans and samples to count")
        if self.errors.lost:
            found["telemetry"] = (self.errors.lost, self.errors.reason)
        return found

    @property
    def limits_met(self) -> frozenset[tuple[str, str]]:
        """The (service, metric) pairs with a resource limit for which data has arrived."""
        return self._levels.met | self._levels_relayed.met

    def ingest(
        self, records: Sequence[Record], now_ms: int, relayed: Sequence[Record] = ()
    ) -> None:
        """Process telemetry and pass the results to the configured callbacks.

        ``records`` arrived directly from their senders, and ``relayed`` were forwarded by the engine.
        """
        unknown: set[str] = set()
        own = self._all_named(records, self._upstream_lines, unknown)
        copied = self._all_named(relayed, self._relayed_upstream_lines, unknown)
        self._log_unknown_services(unknown)
        timely = [_clamp_to_now(now_ms / 1_000, record) for record in (*own, *copied)]
        for seen in [
            *self.observations(timely[: len(own)], now_ms),
            *self.observations(timely[len(own) :], now_ms, relayed=True),
        ]:
            self._see(seen)
        self._count_calls(own, copied, now_ms)
        summed = self._replicas.summed([it for it in timely if isinstance(it, MetricPoint)])
        spans = [it for it in timely if isinstance(it, TraceSpan)]
        if self._keep is not None:
            # Log lines are stored only as templates, which go through ``see``.
            self._keep([*summed, *spans], now_ms)
        if self._remember is not None:
            # Diagnosis joins spans in the order of their end times.
            spans.sort(key=lambda span: span.end_s)
            call_records: list[MetricPoint | TraceSpan] = [*summed, *spans]
            for each in call_records:
                if each.service not in unknown:
                    self._remember(each)

    def _count_calls(self, own: Sequence[Record], copied: Sequence[Record], now_ms: int) -> None:
        """Update and emit the call counts between services, from newly received spans and metrics.

        Records that arrived directly are passed separately from those that the engine forwarded.
        Both keep their senders' timestamps, from which the delay of each sender is learned.
        """
        copies = [it for it in copied if isinstance(it, MetricPoint | TraceSpan)]
        self._calls_relayed.note(copies, now_ms)
        if copies:
            self._see(RelayMarker(now_ms, "", ""))
        if self._calls is None:
            return
        for record in (*own, *copies):
            if isinstance(record, MetricPoint | TraceSpan):
                self._calls.take(record)
        for reading in self._calls.readings(now_ms):
            self._see(reading)
            if self._calls_relayed.has_recent_telemetry(reading.caller, reading.callee, now_ms):
                self._see(RelayMarker(now_ms, reading.caller, reading.callee))

    def _all_named(
        self, records: Sequence[Record], upstream: UpstreamLineTracker, unknown: set[str]
    ) -> list[Record]:
        named: list[Record] = []
        for record in records:
            try:
                named.append(self._named(record, upstream, unknown))
            except Exception as error:
                self.errors.record(error)
        return named

    def _named(
        self, record: Record, upstream_lines: UpstreamLineTracker, unknown: set[str]
    ) -> Record:
        """Return ``record`` with the manifest's spelling of its service, or add the name to ``unknown``."""
        name = self.names.match(record.service)
        if name is None:
            unknown.add(record.service)
            return record
        if isinstance(record, LogRecord):
            name = upstream_lines.speaker(name, record.body)
        return record if name == record.service else msgspec.structs.replace(record, service=name)

    def _log_unknown_services(self, unknown: set[str]) -> None:
        """Log each unknown service name once, because its telemetry is not shown anywhere else."""
        if not self._services:
            return
        named = {
            name for name in unknown - self._unknown_services if self._speakers.match(name) is None
        }
        new = sorted(named)[: MAX_UNKNOWN_SERVICES - len(self._unknown_services)]
        if new:
            self._unknown_services.update(new)
            log.warning("telemetry_of_no_service", named=new, manifest=str(self.names))

    def observations(
        self, records: Sequence[Record], now_ms: int, *, relayed: bool = False
    ) -> list[Observation]:
        """Convert ``records`` to observations: alerts, log templates and resource usage as fractions."""
        found: list[Observation] = []
        levels: dict[tuple[int, str, SignalKind], float] = {}
        """One level per timestamp, emitted after all series of that timestamp were processed."""
        limited = self._levels_relayed if relayed else self._levels
        for record in records:
            try:
                if isinstance(record, AlertRecord):
                    at_ms = round(record.t * 1_000)
                    firing, fingerprint = record.firing, record.fingerprint
                    seen = AlertObservation(
                        *(at_ms, record.service, fingerprint, firing, relayed),
                        received_ms=now_ms,
                        name=record.name,
                        labels=record.labels,
                        delay_ms=record.delay_ms,
                    )
                    found += [seen] if self._alerts.is_news(record, now_ms) else []
                elif isinstance(record, MetricPoint):
                    used = limited.take(record)
                    if used is not None:
                        levels[round(record.t * 1_000), record.service, used[0]] = used[1]
                elif isinstance(record, LogRecord):
                    counter = self._templates.get((record.service, relayed))
                    if counter is None and len(self._templates) < 2 * MAX_SERVICES:
                        counter = TemplateCounter(self.names, record.service, self._on_line)
                        self._templates[record.service, relayed] = counter
                    if counter is not None:
                        counter.add(record.severity, record.body, record.stack)
            except Exception as error:
                self.errors.record(error)
        found += [UsageObservation(*key, share, relayed) for key, share in levels.items()]
        for (service, is_copy), counter in self._templates.items():
            if is_copy is relayed:
                found += counter.seen(now_ms, service, relayed=relayed)
        return found
