"""Records of a live fleet as observations again: the way back from a tape (pure).

A recording that our own recorder cut holds what the agents saw, as points and lines. Told again as
observations, it goes into a window, and the same brains that judged it live judge it in a replay.
Releases are not in a recording's points: they come from its changes.
"""

import re
from collections.abc import Collection, Sequence
from math import isfinite
from typing import Any

from msgspec.structs import replace

from engine.cluster.fleet_manifest import (
    FleetStatus,
    ReleaseChange,
    ServiceStatus,
    Use,
)
from engine.telemetry.context import Change
from engine.telemetry.logs import UNEASY_LEVELS, sign_of
from engine.telemetry.observations_to_records import RUN_AGE, USED_SHARE, WAITED
from engine.telemetry.records import LogRecord, Point, Span
from engine.telemetry.samples import (
    AlertSeen,
    HealthAnswer,
    HealthSeen,
    LevelSeen,
    LinkSeen,
    LogSeen,
    Observation,
    StatusSeen,
)
from engine.telemetry.service_names import ServiceNames
from engine.vocabulary import Generation, ServiceName, SignalKind

MAX_LINKS = 4_096
MAX_COUNT = float(1 << 53)
SHARES = 1_000_000
"""A used share is told again as so many parts of so many."""
LONG_AGO_MS = 1
_OF_STATUS = frozenset({"healthy", "alert", "alive", RUN_AGE, WAITED})
_LINK = re.compile(r'link_([a-z_]{1,40})\{caller="([^"{}]{0,200})"\}\Z')
_COUNTERS = tuple(it for it in LinkSeen.__struct_fields__[3:] if it != "reason")
"""In the order in which a reading takes them."""
_KINDS = frozenset(str(kind) for kind in SignalKind if kind.is_bounded)


def is_of_fleet(metric: str) -> bool:
    """Whether a metric is one that only our own recorder writes: a link's counter."""
    return metric.startswith("link_") and _LINK.match(metric) is not None


def is_observation(metric: str) -> bool:
    """Whether a recorded metric is told again as an observation, not as itself."""
    kind = metric.removesuffix(USED_SHARE)
    is_level = kind in _KINDS and kind != metric
    return is_level or metric in _OF_STATUS or is_of_fleet(metric)


class RecordsToObservations:
    """Puts the points of one moment together; feed it records in order."""

    def __init__(
        self,
        changes: Sequence[Change],
        fleet: Collection[str] = (),
        *,
        is_rehearsal: bool = True,
    ) -> None:
        """``fleet`` names its services: that one of them fails is no cause beyond repair.

        What a rehearsal's services use is told with their status, that of others by itself.
        """
        self._is_rehearsal = is_rehearsal
        self._fleet = ServiceNames(fleet)
        self._line: LogSeen | None = None
        """Lines of one kind and moment, while more of them may come."""
        self._links: dict[tuple[str, str], tuple[int, dict[str, int]]] = {}
        """By caller and callee, what has been told of the reading under way, and of when it is."""
        self._alive: dict[str, bool] = {}
        self._started_ms: dict[str, int] = {}
        self._waited_ms: dict[str, int] = {}
        """For the health answer that comes next."""
        self._uses: dict[str, dict[SignalKind, Use]] = {}
        self._status_ms: int | None = None
        self._changes = sorted(changes, key=lambda change: change.at_s)
        self.dropped = 0
        """Points of links beyond ``MAX_LINKS``."""

    def take(self, record: Point | LogRecord | Span) -> list[Observation]:
        """What is complete now that ``record`` has come."""
        if isinstance(record, Span):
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
            answer = HealthAnswer.WELL if record.value else HealthAnswer.SILENT
            took_ms = self._waited_ms.pop(record.service, 0)
            found.append(HealthSeen(at_ms, record.service, answer, took_ms))
        elif record.metric == WAITED:
            self._waited_ms[record.service] = _whole(record.value)
        elif record.metric == "alert":
            found.append(AlertSeen(at_ms, record.service, "recorded", record.value > 0))
        elif record.metric == "alive":
            self._alive[record.service] = record.value > 0
            self._status_ms = at_ms
        elif record.metric == RUN_AGE:
            self._started_ms[record.service] = at_ms - round(1_000 * record.value)
        elif kind in _KINDS and kind != record.metric and 0 <= record.value <= SHARES:
            if not self._is_rehearsal:
                return [*found, LevelSeen(at_ms, record.service, SignalKind(kind), record.value)]
            use = Use(SignalKind(kind), round(record.value * SHARES), SHARES)
            self._uses.setdefault(record.service, {})[use.kind] = use
            self._status_ms = at_ms
        return found

    def _lines(self, at_ms: int, line: LogRecord) -> list[Observation]:
        """The lines before this one, when it is another kind or moment."""
        known = self._line
        if known is not None and (known.at_ms, known.service, known.level, known.template) == (
            *(at_ms, line.service),
            *(line.severity, line.body),
        ):
            self._line = replace(known, count=known.count + 1)
            return []
        # A recording has no place for the cause, but a template keeps the words of it.
        sign = sign_of(line.body, self._fleet) if line.severity in UNEASY_LEVELS else None
        cause = sign.cause if sign is not None else ""
        self._line = LogSeen(at_ms, line.service, line.severity, line.body, 1, cause)
        return [known] if known is not None else []

    def _lines_until(self, at_ms: int) -> list[Observation]:
        """What was logged before ``at_ms`` and was not told yet."""
        line = self._line
        if line is None or line.at_ms >= at_ms:
            return []
        self._line = None
        return [line]

    def _count(
        self, at_ms: int, link: tuple[str, str], counter: str, value: float
    ) -> list[Observation]:
        """The link's last reading, when this point begins another one."""
        told_ms, counters = self._links.get(link, (at_ms, {}))
        found: list[Observation] = []
        if told_ms != at_ms:
            found.append(_reading(told_ms, link, counters))
            counters = {}
        if link not in self._links and len(self._links) >= MAX_LINKS:
            self.dropped += 1
            return []
        counters[counter] = _whole(value)
        self._links[link] = (at_ms, counters)
        return found

    def _status(self, at_ms: int) -> list[Observation]:
        """The fleet's last status, when a point of another moment has come."""
        told_ms = self._status_ms
        if told_ms is None or told_ms == at_ms:
            return []
        self._status_ms = None
        services = tuple(
            ServiceStatus(
                ServiceName(name),
                alive=alive,
                generation=self._run(name),
                changes=self._releases(name, told_ms),
                uses=tuple(self._uses.get(name, {}).values()),
            )
            for name, alive in self._alive.items()
        )
        return [StatusSeen(told_ms, FleetStatus(services))]

    def _run(self, service: str) -> Generation:
        """The current run as far as a recording tells of it: when it started, if that was of late."""
        return Generation(0, self._started_ms.get(service, LONG_AGO_MS), "")

    def _releases(self, service: str, now_ms: int) -> tuple[ReleaseChange, ...]:
        """What went live, after what ran when the recording began."""
        made = [
            ReleaseChange(change.ref, round(change.at_s * 1_000))
            for change in self._changes
            if change.service == service and change.at_s * 1_000 <= now_ms
        ]
        return (ReleaseChange("before", 0), *made)


def _whole(value: float) -> int:
    """A count as it was told; what can be none is 0."""
    return round(min(max(value, 0.0), MAX_COUNT)) if isfinite(value) else 0


def _reading(at_ms: int, link: tuple[str, str], counters: dict[str, int]) -> LinkSeen:
    caller, callee = link
    counts: list[Any] = [counters.get(name, 0) for name in _COUNTERS]
    return LinkSeen(at_ms, caller, callee, *counts)


Retelling = RecordsToObservations
"""Its former name."""
