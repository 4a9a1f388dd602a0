"""Tracking of telemetry whose service name is not in the manifest. No I/O.

This telemetry never triggers an action. It is used to ask the user which service it belongs to.
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from engine.observe.telemetry.records import AlertRecord, LogRecord, MetricPoint, Record, TraceSpan
from engine.observe.telemetry.service_names import ServiceNames

MAX_UNKNOWN_SERVICES = 256
"""Maximum number of unknown names tracked. At the limit, the one with the fewest records is dropped.

A flood of one-off names therefore cannot hide a regular sender.
"""
MAX_CHARACTERS = 80
"""Maximum length of a tracked name, so that it fits on one line with the question to the user."""
MAX_ADDRESSES = 16
"""Maximum number of own addresses, and of callee names, kept per unknown service."""
MAX_SPANS_PER_BATCH = 64
"""Maximum number of spans per batch that are examined for addresses. The rest repeat them."""
MIN_RECORDS_TO_REPORT = 50
"""Number of records at which the user is asked. One alert is enough, because it was meant to page."""
_WORDS: dict[type[Record], str] = {
    TraceSpan: "span",
    MetricPoint: "metric value",
    LogRecord: "log line",
    AlertRecord: "alert",
}


class UnknownService:
    """The telemetry counts and addresses of one unknown service name."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.count: Counter[type[Record]] = Counter()
        self.reached: set[str] = set()
        """The ``host:port`` addresses in its server spans."""
        self.calls: set[str] = set()
        """The addresses and names of its callees."""

    @property
    def is_noticeable(self) -> bool:
        """Whether there is enough telemetry to ask the user about this name."""
        return self.count.total() >= MIN_RECORDS_TO_REPORT or bool(self.count[AlertRecord])

    def __str__(self) -> str:
        """Describe the record counts, as in ``3,464 spans and 12 log lines``."""
        parts = [
            f"{self.count[kind]:,} {word}{'s' if self.count[kind] > 1 else ''}"
            for kind, word in _WORDS.items()
            if self.count[kind]
        ]
        return " and ".join([", ".join(parts[:-1]), parts[-1]] if parts[1:] else parts)

    def take(self, records: list[Record]) -> None:
        """Count telemetry records of this unknown service, and collect its own addresses and its callees."""
        self.count.update(map(type, records))
        for span in [it for it in records if isinstance(it, TraceSpan)][:MAX_SPANS_PER_BATCH]:
            if span.reached and len(self.reached) < MAX_ADDRESSES:
                self.reached.add(span.reached)
            if span.peer and len(self.calls) < MAX_ADDRESSES:
                self.calls.update((span.peer, *span.peer_names))


class UnknownServices:
    """All unknown service names, in order of first appearance."""

    def __init__(self) -> None:
        self._by_name: dict[str, UnknownService] = {}
        self._speak: dict[type[Record], set[str]] = {kind: set() for kind in _WORDS}

    def __iter__(self) -> Iterator[UnknownService]:
        """Iterate over a snapshot of the unknown services."""
        return iter(tuple(self._by_name.values()))

    def ingest(self, records: Iterable[Record], names: ServiceNames) -> None:
        """Count the telemetry records whose service name matches none of the monitored services."""
        by_sender: dict[tuple[str, type[Record]], list[Record]] = {}
        for record in records:
            by_sender.setdefault((record.service, type(record)), []).append(record)
        for (name, kind), sent in by_sender.items():
            service = names.match(name)
            if service is not None:
                self._speak[kind].add(service)
            elif _is_displayable(name):
                self._of(name).take(sent)

    def is_already_reporting(self, service: str, unknown_service: UnknownService) -> bool:
        """Check whether ``service`` already sends the same type of telemetry as the given unknown service.

        The types are spans, metrics, logs and alerts.
        """
        return any(service in self._speak[kind] for kind in unknown_service.count)

    def _of(self, name: str) -> UnknownService:
        known = self._by_name.get(name)
        if known is None:
            if len(self._by_name) >= MAX_UNKNOWN_SERVICES:
                rarest = min(self._by_name.values(), key=lambda it: it.count.total())
                del self._by_name[rarest.name]
            known = self._by_name[name] = UnknownService(name)
        return known


def _is_displayable(name: str) -> bool:
    """Check whether ``name`` is printable and can be pasted into a command as it is."""
    return 0 < len(name) <= MAX_CHARACTERS and name.isprintable() and name[0] not in "- "
