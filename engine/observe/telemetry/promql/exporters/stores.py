"""The base of the checks that the exporters of data stores feed. No I/O."""

from abc import abstractmethod
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from engine.core.integrations import ExtensionPoint
from engine.core.quantities import format_duration, pluralize
from engine.observe.checks.datastores import connections, locks, replication, sessions
from engine.observe.checks.datastores.advice import (
    StoreView,
)
from engine.observe.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.observe.checks.datastores.read_only import (
    READ_ONLY,
    ReadOnlySetting,
    WriteHistory,
    WriteState,
)
from engine.observe.checks.datastores.replication import ReplicationLink, ReplicationState
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.observe.telemetry.promql.answers import Sample
from engine.observe.telemetry.promql.exporters.base import (
    ExporterChecks,
    FleetView,
    ObjectReading,
    formula,
    readings_by,
)

DOWN_MS = 20_000
"""How long an exporter must fail to reach its store. One failed scrape shows no outage."""
MAX_SERVERS = 1_000
"""Maximum number of servers with a history. An exporter in a pod gets a new address at each start."""


class ServerHistory:
    """The earlier readings of one server."""

    def __init__(self) -> None:
        self.connections = ConnectionHistory()
        self.writes = WriteHistory()
        self.lasting = LastingFindings(locks.PILE_UP_MS, replication.SETTLE_MS)
        self.outage = LastingFindings(DOWN_MS, DOWN_MS)
        self.was_crowded = False
        self.was_up = False


class StoreChecks(ExporterChecks):
    """The checks of one type of data store. The first anchor shows whether the store responds."""

    type: ClassVar[StoreType]
    client: ClassVar[str]
    """The program with which an administrator queries the store."""
    connection_metrics: ClassVar[tuple[str, ...]]
    transaction_metric: ClassVar[str] = ""
    """The metric with the age of the oldest transaction in seconds, if the exporter has one."""
    session_metric: ClassVar[str] = ""
    """The anchor whose ``further_labels`` may name the store's clients, best first."""

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._histories = defaultdict[str, ServerHistory](ServerHistory)
        self.responding = frozenset[str]()
        """The stores whose exporter had read them at the last evaluation."""

    def server_labels(self, *more: str) -> str:
        """Return the labels that identify a server, for a ``by`` clause."""
        keys = self.fleet.inventory.present(self.anchors[:1], self.fleet.namer.service_labels)
        return self._by("instance", *keys, *more)

    def up(self) -> str:
        """Return the PromQL that is 1 for each server that responds, and 0 for the others."""
        return self._last(self.server_labels(), self.anchors[0])

    def connections(self) -> str:
        """Return the PromQL for the open connections of each server."""
        return self._last(self.server_labels(), *self.connection_metrics, combine="sum")

    def evaluate(self, samples: Sequence[Sample], now_ms: int) -> list[CheckFinding]:
        """Return the findings of all servers."""
        namer, found = self.fleet.namer, list[CheckFinding]()
        servers = readings_by(samples, lambda it: it.get("instance", ""))
        names = {key: namer.store(it.labels, self.type) for key, it in servers.items()}
        self.responding = frozenset(
            names[key] for key, it in servers.items() if it.values.get("up")
        )
        if len(self._histories) > MAX_SERVERS:
            self._histories.clear()
        for key, reading in servers.items():
            if not namer.is_monitored(names[key]) or "up" not in reading.values:
                continue
            store, history = (
                Store(names[key], self.type, (self.client,)),
                self._histories[key],
            )
            is_up, values = reading.values["up"] > 0, reading.values
            outage = [] if is_up else [self._outage(store, key, history)]
            found += history.outage.apply(outage, now_ms, once=False)
            if is_up:
                history.was_up = True
                limit = values.get("limit", 0) - values.get("reserved", 0)
                history.was_crowded = values.get("used", 0) >= connections.HIGH_SHARE * limit > 0
                found += self._findings(store, reading, history, now_ms)
        return found

    def _outage(self, store: Store, instance: str, history: ServerHistory) -> CheckFinding:
        if history.was_crowded:
            return connections.refusal_finding(store)
        # An exporter that has never connected may only have a wrong password.
        is_outage = history.was_up and store.service not in self.responding
        return store.finding(
            SERVICE_DOWN,
            FindingSeverity.CRITICAL if is_outage else FindingSeverity.WARNING,
            f"The exporter at {instance} cannot connect to {store.service} "
            f"({self.anchors[0]} is 0).",
        )

    @abstractmethod
    def _findings(
        self, store: Store, reading: ObjectReading, history: ServerHistory, now_ms: int
    ) -> Iterator[CheckFinding]:
        """Yield the findings of a server that responds."""


class SqlChecks(StoreChecks):
    """The checks that PostgreSQL and MySQL share."""

    read_only_setting: ClassVar[str]

    def _findings(
        self, store: Store, reading: ObjectReading, history: ServerHistory, now_ms: int
    ) -> Iterator[CheckFinding]:
        values = reading.values
        limit = int(values.get("limit", 0) - values.get("reserved", 0))
        if limit > 0 and "used" in values:
            usage = ConnectionUsage(int(values["used"]), limit, int(values.get("refused", 0)))
            yield from history.connections.findings(store, usage, (), now_ms)
        settings = (ReadOnlySetting(self.read_only_setting),) if values.get("read_only") else ()
        writes = WriteState(is_replica=bool(values.get("replica")), settings=settings)
        stopped = "one of its threads does not run" if values.get("stopped") else ""
        link = ReplicationLink(store.service, int(1_000 * values.get("lag", 0)), stopped)
        slots = (
            ((reading.labels.get("slot_name", ""), int(values["slot"])),)
            if "slot" in values
            else ()
        )
        found = [
            *history.writes.findings(store, writes, (), now_ms),
            *replication.replication_findings(store, ReplicationState((link,), slots)),
            *self._own_findings(store, reading),
            *_session_findings(store, values),
        ]
        yield from history.lasting.apply(found, now_ms, once=False)

    def _own_findings(self, store: Store, reading: ObjectReading) -> list[CheckFinding]:
        """Return the findings that only this kind of database has."""
        return []


def _session_findings(store: Store, values: Mapping[str, float]) -> Iterator[CheckFinding]:
    """Yield the findings about locks and transactions. Exporters count sessions but do not name them."""
    idle_ms, open_ms = (int(1_000 * values.get(it, 0)) for it in ("idle_s", "open_s"))
    command = store.show(StoreView.SESSIONS)
    # On a busy server some queries always wait for a moment, but no transaction grows old.
    is_held = max(idle_ms, open_ms) >= locks.PILE_UP_MS
    if (waiting := int(values.get("waiting", 0))) >= 2 and (is_held or "open_s" not in values):
        yield store.finding(
            locks.BLOCKED,
            FindingSeverity.CRITICAL if is_held else FindingSeverity.WARNING,
            f"{pluralize(waiting, 'query', 'queries')} of {store.service} wait for a lock.",
            command=command,
            value=waiting,
        )
    if idle_ms >= sessions.IDLE_TRANSACTION_MS or open_ms >= sessions.LONG_TRANSACTION_MS:
        yield store.finding(
            sessions.LONG_TRANSACTION,
            FindingSeverity.WARNING,
            f"A transaction of {store.service} has been open for {format_duration(max(idle_ms, open_ms))}.",
            about=CheckedObject("transaction", "oldest"),
            command=command,
            value=max(idle_ms, open_ms),
        )


SQL_CHECKS = (
    SERVICE_DOWN,
    connections.CONNECTIONS,
    READ_ONLY,
    replication.REPLICATION,
    locks.BLOCKED,
)


def nonzero(promql: str) -> str:
    """Return the PromQL for those series of an expression that are above 0."""
    return formula("{} > 0", promql)


STORE_EXPORTERS = ExtensionPoint[type[StoreChecks]]("store_exporter")
