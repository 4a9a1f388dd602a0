"""Tracking of which telemetry reached an agent directly and which the engine relayed. No I/O.

All agents get the same copies from the relay, so false data there would mislead all of them.
Anything based on relayed data is therefore marked. If a service also sends directly to an agent,
its relayed copies are ignored.
"""

from collections.abc import Sequence

from engine.core.types import ServiceName, SignalId, SignalKind
from engine.observe.telemetry.records import AlertRecord, MetricPoint, Record, TraceSpan
from engine.observe.telemetry.samples import Observation, RelayMarker, UsageObservation

RELAYED_TTL_MS = 60_000
"""How long relayed data may still affect the values that are evaluated."""
DIRECT_TTL_MS = 600_000
"""Relayed data is ignored for this long after a service last sent the same type directly."""
MAX_SENDERS = 10_000
MAX_SIGNALS = 50_000
"""Number of tracked signals at which expired ones are dropped."""
_CALL_SIGNAL_KINDS = frozenset({SignalKind.ERRORS, SignalKind.LATENCY, SignalKind.TRAFFIC})


class DirectSenders:
    """Tracks which services send spans, metrics or logs directly to this process."""

    def __init__(self) -> None:
        self._last_seen_ms: dict[tuple[type[Record], str], int] = {}

    def note(self, records: Sequence[Record], now_ms: int) -> None:
        """Record that ``records`` arrived at this process's own ingest endpoint."""
        for key in {(type(record), record.service) for record in records}:
            if key in self._last_seen_ms or len(self._last_seen_ms) < MAX_SENDERS:
                self._last_seen_ms[key] = now_ms

    def without(self, records: Sequence[Record], now_ms: int) -> tuple[Record, ...]:
        """Filter telemetry that the engine relayed, dropping what also reaches this agent directly.

        Such telemetry would otherwise count twice. Alerts are always kept, because they are
        deduplicated anyway.
        """
        since_ms = now_ms - DIRECT_TTL_MS
        direct = {key for key, at_ms in self._last_seen_ms.items() if at_ms >= since_ms}
        if not direct:
            return tuple(records)
        return tuple(
            record
            for record in records
            if isinstance(record, AlertRecord) or (type(record), record.service) not in direct
        )


class RelayedCalls:
    """Tracks which counts of calls between services rely on spans or metrics relayed by the engine."""

    def __init__(self) -> None:
        self._last_seen_ms: dict[str, int] = {}

    def note(self, records: Sequence[MetricPoint | TraceSpan], now_ms: int) -> None:
        """Record that the engine relayed these spans or metrics, instead of their arriving directly."""
        for service in {record.service for record in records}:
            if service in self._last_seen_ms or len(self._last_seen_ms) < MAX_SENDERS:
                self._last_seen_ms[service] = now_ms

    def has_recent_telemetry(self, caller: str, callee: str, now_ms: int) -> bool:
        """Check whether the engine relayed any telemetry of ``caller`` or ``callee`` in the last minute."""
        since_ms = now_ms - RELAYED_TTL_MS
        return any(self._last_seen_ms.get(it, since_ms) > since_ms for it in (caller, callee))


class Provenance:
    """Tracks which of an agent's signals rely on telemetry that the engine relayed to it."""

    def __init__(self) -> None:
        self._relayed_ms: dict[SignalId, int] = {}
        """When each signal was last relayed."""
        self._copies_ms: int | None = None
        """When any metric or span was last relayed."""

    def note(self, seen: Observation) -> None:
        """Record which signals, if any, the given observation marks as relayed by the engine."""
        if isinstance(seen, RelayMarker) and not seen.callee:
            self._copies_ms = seen.at_ms
        elif isinstance(seen, RelayMarker):
            for kind in _CALL_SIGNAL_KINDS:
                self._mark(SignalId(ServiceName(seen.callee), kind, seen.caller), seen.at_ms)
        elif isinstance(seen, UsageObservation) and seen.relayed:
            self._mark(SignalId(ServiceName(seen.service), seen.kind), seen.at_ms)

    def _mark(self, signal: SignalId, at_ms: int) -> None:
        if len(self._relayed_ms) >= MAX_SIGNALS:
            since_ms = at_ms - RELAYED_TTL_MS
            self._relayed_ms = {key: ms for key, ms in self._relayed_ms.items() if ms > since_ms}
        self._relayed_ms[signal] = at_ms

    def has_copies(self, now_ms: int) -> bool:
        """Check whether the engine relayed any metrics or spans to this agent in the last minute."""
        return self._copies_ms is not None and now_ms - self._copies_ms < RELAYED_TTL_MS

    def covers(self, signal: SignalId, now_ms: int) -> bool:
        """Check whether the engine relayed any data for ``signal`` in the last minute."""
        return now_ms - self._relayed_ms.get(signal, now_ms - RELAYED_TTL_MS) < RELAYED_TTL_MS
