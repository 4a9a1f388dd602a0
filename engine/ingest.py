"""What one process makes of the records that it gets: observations for its window, and more (pure).

Names are matched to the manifest here, calls are counted, replicas added up, and log lines become
templates. What came through the relay is marked as such.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import msgspec
import structlog

from engine.cluster.fleet_manifest import MAX_SERVICES, Manifest
from engine.telemetry.alert_order import AlertOrder
from engine.telemetry.calls.meter import CallMeter
from engine.telemetry.handed_on import HandedOn
from engine.telemetry.limited import Levels, Limited
from engine.telemetry.logs import LineSink, TemplateCounter
from engine.telemetry.provenance import RelayedCalls
from engine.telemetry.records import Alert, LogRecord, Point, Record, Span
from engine.telemetry.replicas import ReplicaSums
from engine.telemetry.samples import AlertSeen, LevelSeen, Observation, Relayed
from engine.telemetry.service_names import ServiceNames

if TYPE_CHECKING:
    from engine.vocabulary import ServiceName, SignalKind

__all__ = ["Ears", "Ingest", "Limited", "Sinks"]

MAX_STRANGERS = 256
"""Names of strangers that are told of; the engine's log is no place for all of a cluster."""
AHEAD_S = 5.0
"""By so much clocks may differ."""

log = structlog.get_logger()


class Sinks(msgspec.Struct, frozen=True):
    """Who is told what was heard."""

    see: Callable[[Observation], None]
    keep: Callable[[Sequence[Point | LogRecord | Span], int], None] | None = None
    """Gets the metrics and spans as they came, and the Unix milliseconds."""
    remember: Callable[[Point | Span], None] | None = None
    """Gets those of the fleet's services, for diagnosis."""
    on_line: LineSink | None = None
    """Gets the text of each log line. Only the engine sets this."""


def _by(now_s: float, record: Record) -> Record:
    """``record``, no later than now: a clock that is ahead would make the past of all that others tell."""
    if isinstance(record, Point) and not record.t <= now_s + AHEAD_S:
        return msgspec.structs.replace(record, t=now_s)
    if isinstance(record, Span) and not record.end_s <= now_s + AHEAD_S:
        return msgspec.structs.replace(record, t=now_s - record.duration_ms / 1_000)
    return record


def _only_behind(manifest: Manifest) -> "dict[str, ServiceName]":
    """By service, the one that it asks, where that is the only one: so its words are known in another's log."""
    asked: dict[str, set[ServiceName]] = {}
    for call in manifest.call:
        if call.protocol == "http":
            asked.setdefault(call.caller, set()).add(call.callee)
    return {caller: next(iter(callees)) for caller, callees in asked.items() if len(callees) == 1}


class Ingest:
    """Turns records into what windows, tapes and diagnosis take."""

    def __init__(
        self,
        bounds: Mapping[tuple[str, str], Limited],
        manifest: Manifest | None,
        ears: Sinks,
    ) -> None:
        """``bounds`` says, by service and metric, what must not be used up.

        With a ``manifest``, services are known by any spelling of their names, and the calls between
        them are counted.
        """
        self._see, self._keep, self._remember = ears.see, ears.keep, ears.remember
        self._on_line = ears.on_line
        self._services = [it.name for it in manifest.service] if manifest is not None else []
        known = [(it.name, it.aliases) for it in manifest.service] if manifest is not None else []
        self.names = ServiceNames(self._services, known)
        """The fleet's; empty without a manifest."""
        self._calls = CallMeter(manifest, self.names) if manifest is not None else None
        self._calls_relayed = RelayedCalls()
        self._replicas = ReplicaSums()
        self._alerts = AlertOrder()
        behind = _only_behind(manifest) if manifest is not None else {}
        self._handed_on, self._handed_on_relayed = HandedOn(behind), HandedOn(behind)
        callers = [call.caller for call in manifest.call] if manifest is not None else []
        self._speakers = ServiceNames(dict.fromkeys([*self._services, *callers]), known)
        """Services, and those outside that call them."""
        self._strangers: set[str] = set()
        """Names that telemetry gave and the manifest does not know."""
        limits = {
            (self.names.match(service) or service, metric): bound
            for (service, metric), bound in bounds.items()
        }
        self._levels, self._levels_relayed = Levels(limits), Levels(limits)
        self._templates: dict[tuple[str, bool], TemplateCounter] = {}
        """By service, and whether its lines were relayed."""

    @property
    def lost(self) -> dict[str, tuple[int, str]]:
        """How much was too much so far, by where, and why."""
        found = {"replicas": (self._replicas.dropped, "more series than can be added up")}
        if self._calls is not None:
            found["calls"] = (self._calls.dropped, "more spans and samples than can be counted")
        return found

    @property
    def limits_met(self) -> frozenset[tuple[str, str]]:
        """The limits, by service and metric, of which something was heard."""
        return self._levels.met | self._levels_relayed.met

    def hear(self, records: Sequence[Record], now_ms: int, relayed: Sequence[Record] = ()) -> None:
        """Hand on what ``records`` say, and those ``relayed``: to who sees, keeps and remembers."""
        unknown: set[str] = set()
        own = [self._named(record, self._handed_on, unknown) for record in records]
        copied = [self._named(record, self._handed_on_relayed, unknown) for record in relayed]
        self._tell_strangers(unknown)
        timely = [_by(now_ms / 1_000, record) for record in (*own, *copied)]
        for seen in [
            *self.observations(timely[: len(own)], now_ms),
            *self.observations(timely[len(own) :], now_ms, relayed=True),
        ]:
            self._see(seen)
        self._count_calls(own, copied, now_ms)
        summed = self._replicas.summed([it for it in timely if isinstance(it, Point)])
        spans = [it for it in timely if isinstance(it, Span)]
        if self._keep is not None:
            # Of log lines only their templates are kept, with what ``see`` sees.
            self._keep([*summed, *spans], now_ms)
        if self._remember is not None:
            # Diagnosis joins spans in the order of their ends.
            spans.sort(key=lambda span: span.end_s)
            told: list[Point | Span] = [*summed, *spans]
            for each in told:
                if each.service not in unknown:
                    self._remember(each)

    def _count_calls(self, own: Sequence[Record], copied: Sequence[Record], now_ms: int) -> None:
        """Tell of the links, by the senders' own clocks: the meter learns how late each is."""
        copies = [it for it in copied if isinstance(it, Point | Span)]
        self._calls_relayed.note(copies, now_ms)
        if copies:
            self._see(Relayed(now_ms, "", ""))
        if self._calls is None:
            return
        for record in (*own, *copies):
            if isinstance(record, Point | Span):
                self._calls.take(record)
        for reading in self._calls.readings(now_ms):
            self._see(reading)
            if self._calls_relayed.tell_of(reading.caller, reading.callee, now_ms):
                self._see(Relayed(now_ms, reading.caller, reading.callee))

    def _named(self, record: Record, handed_on: HandedOn, unknown: set[str]) -> Record:
        """``record`` with its service as the manifest spells it; else that is added to the ``unknown``."""
        name = self.names.match(record.service)
        if name is None:
            unknown.add(record.service)
            return record
        if isinstance(record, LogRecord):
            name = handed_on.speaker(name, record.body)
        return record if name == record.service else msgspec.structs.replace(record, service=name)

    def _tell_strangers(self, unknown: set[str]) -> None:
        """Say once of each name that it is no service here: its telemetry shows nowhere else."""
        if not self._services:
            return
        named = {name for name in unknown - self._strangers if self._speakers.match(name) is None}
        new = sorted(named)[: MAX_STRANGERS - len(self._strangers)]
        if new:
            self._strangers.update(new)
            log.warning("telemetry_of_no_service", named=new, manifest=str(self.names))

    def observations(
        self, records: Sequence[Record], now_ms: int, *, relayed: bool = False
    ) -> list[Observation]:
        """What a window makes of ``records``: alerts, log lines as templates, levels as shares."""
        found: list[Observation] = []
        levels: dict[tuple[int, str, SignalKind], float] = {}
        """Once for each time, when all series of that time have been heard."""
        limited = self._levels_relayed if relayed else self._levels
        for record in records:
            if isinstance(record, Alert):
                at_ms = round(record.t * 1_000)
                firing, fingerprint = record.firing, record.fingerprint
                seen = AlertSeen(
                    *(at_ms, record.service, fingerprint, firing, relayed),
                    heard_ms=now_ms,
                    name=record.name,
                )
                found += [seen] if self._alerts.is_news(record, now_ms) else []
            elif isinstance(record, Point):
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
        found += [LevelSeen(*key, share, relayed) for key, share in levels.items()]
        for (service, is_copy), counter in self._templates.items():
            if is_copy is relayed:
                found += counter.seen(now_ms, service, relayed=relayed)
        return found


Hearing = Ingest
"""Its former name."""


Ears = Sinks
"""Its former name."""
