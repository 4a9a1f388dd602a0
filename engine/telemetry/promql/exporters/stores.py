"""The checks that postgres_exporter, mysqld_exporter and redis_exporter feed. No I/O."""

from abc import abstractmethod
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar

from engine.checks.datastores import connections, counters, locks, replication, sessions
from engine.checks.datastores.connections import ConnectionHistory, ConnectionUsage
from engine.checks.datastores.read_only import READ_ONLY, ReadOnlySetting, WriteHistory, WriteState
from engine.checks.datastores.replication import ReplicationLink, ReplicationState
from engine.checks.datastores.settings import StoreType
from engine.checks.datastores.store import Store
from engine.checks.host.lasting import LastingFindings
from engine.checks.host.services import SERVICE_DOWN
from engine.checks.model import CheckedObject, CheckFinding, FindingSeverity
from engine.checks.wording import counted, duration
from engine.integrations.redis import findings as redis
from engine.integrations.redis.findings import RedisHistory, RedisInfo, RedisReading
from engine.telemetry.promql.answers import Sample
from engine.telemetry.promql.exporters.base import (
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
_CLIENTS = {StoreType.POSTGRES: "psql", StoreType.MYSQL: "mysql", StoreType.REDIS: "redis-cli"}


class _ServerHistory:
    """The earlier readings of one server."""

    def __init__(self) -> None:
        self.connections = ConnectionHistory()
        self.writes = WriteHistory()
        self.redis = RedisHistory()
        self.lasting = LastingFindings(locks.PILE_UP_MS, replication.SETTLE_MS)
        self.outage = LastingFindings(DOWN_MS, DOWN_MS)
        self.was_crowded = False
        self.was_up = False


class StoreChecks(ExporterChecks):
    """The checks of one type of data store. The first anchor shows whether the store responds."""

    type: ClassVar[StoreType]
    connection_metrics: ClassVar[tuple[str, ...]]

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._histories = defaultdict[str, _ServerHistory](_ServerHistory)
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
                Store(names[key], self.type, (_CLIENTS[self.type],)),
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

    def _outage(self, store: Store, instance: str, history: _ServerHistory) -> CheckFinding:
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
        self, store: Store, reading: ObjectReading, history: _ServerHistory, now_ms: int
    ) -> Iterator[CheckFinding]:
        """Yield the findings of a server that responds."""


class _SqlChecks(StoreChecks):
    """The checks that PostgreSQL and MySQL share."""

    read_only_setting: ClassVar[str]

    def _findings(
        self, store: Store, reading: ObjectReading, history: _ServerHistory, now_ms: int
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
            *counters.wraparound_findings(
                store, reading.labels.get("datname", ""), int(values.get("age", 0))
            ),
            *_session_findings(store, values),
        ]
        yield from history.lasting.apply(found, now_ms, once=False)


def _session_findings(store: Store, values: Mapping[str, float]) -> Iterator[CheckFinding]:
    """Yield the findings about locks and transactions. Exporters count sessions but do not name them."""
    idle_ms, open_ms = (int(1_000 * values.get(it, 0)) for it in ("idle_s", "open_s"))
    command = store.sql("SELECT * FROM pg_stat_activity ORDER BY xact_start", "SHOW PROCESSLIST")
    # On a busy server some queries always wait for a moment, but no transaction grows old.
    is_held = max(idle_ms, open_ms) >= locks.PILE_UP_MS
    if (waiting := int(values.get("waiting", 0))) >= 2 and (is_held or "open_s" not in values):
        yield store.finding(
            locks.BLOCKED,
            FindingSeverity.CRITICAL if is_held else FindingSeverity.WARNING,
            f"{counted(waiting, 'query', 'queries')} of {store.service} wait for a lock.",
            command=command,
            value=waiting,
        )
    if idle_ms >= sessions.IDLE_TRANSACTION_MS or open_ms >= sessions.LONG_TRANSACTION_MS:
        yield store.finding(
            sessions.LONG_TRANSACTION,
            FindingSeverity.WARNING,
            f"A transaction of {store.service} has been open for {duration(max(idle_ms, open_ms))}.",
            about=CheckedObject("transaction", "oldest"),
            command=command,
            value=max(idle_ms, open_ms),
        )


_SQL_CHECKS = (
    SERVICE_DOWN,
    connections.CONNECTIONS,
    READ_ONLY,
    replication.REPLICATION,
    locks.BLOCKED,
)


class PostgresChecks(_SqlChecks):
    """The checks of PostgreSQL."""

    name = "postgres_exporter"
    type = StoreType.POSTGRES
    anchors = ("pg_up", "pg_stat_activity_count", "pg_settings_max_connections")
    checks = (*_SQL_CHECKS, sessions.LONG_TRANSACTION, replication.SLOT, counters.WRAPAROUND)
    connection_metrics = ("pg_stat_database_numbackends", "pg_stat_activity_count")
    read_only_setting = "default_transaction_read_only"

    def signals(self) -> dict[str, str]:
        """Return the signals of all servers."""
        by, by_slot = self.server_labels(), self.server_labels("slot_name")
        age = "pg_stat_activity_max_tx_duration"
        retained = self._last(
            by_slot, "pg_replication_slots_pg_wal_lsn_diff", "pg_replication_slots_pg_xlog_location_diff"
        )  # fmt: skip
        unused = formula(
            "{} and {} == 0", retained, self._last(by_slot, "pg_replication_slots_active")
        )
        oldest = self._last(
            self.server_labels("datname"), "pg_database_wraparound_age_datfrozenxid_seconds"
        )
        return {
            "up": self.up(),
            "used": self.connections(),
            "limit": self._last(by, "pg_settings_max_connections"),
            "reserved": self._last(by, "pg_settings_superuser_reserved_connections"),
            "read_only": _nonzero(self._last(by, "pg_settings_default_transaction_read_only")),
            "replica": _nonzero(self._last(by, "pg_replication_is_replica")),
            "lag": _nonzero(self._last(by, "pg_replication_lag_seconds", "pg_replication_lag")),
            "waiting": _nonzero(
                self._last(by, self.anchors[1], where='wait_event_type="Lock"', combine="sum")
            ),
            "idle_s": _nonzero(self._last(by, age, where='state=~"idle in transaction.*"')),
            "open_s": self._last(by, age),
            "slot": formula("topk by {} (1, {})", by, unused),
            "age": formula("topk by {} (1, {} >= {})", by, oldest, str(counters.WARNING_AGE)),
        }


class MysqlChecks(_SqlChecks):
    """The checks of MySQL and MariaDB."""

    name = "mysqld_exporter"
    type = StoreType.MYSQL
    anchors = ("mysql_up",)
    checks = _SQL_CHECKS
    connection_metrics = ("mysql_global_status_threads_connected",)
    read_only_setting = "read_only"

    def signals(self) -> dict[str, str]:
        """Return the signals of all servers. MySQL 8.4 has "replica" and "source" in its names."""
        by, status = self.server_labels(), "mysql_slave_status"
        io, sql = (
            self._last(by, f"{status}_slave_{it}_running", f"{status}_replica_{it}_running")
            for it in ("io", "sql")
        )
        behind = (f"{status}_seconds_behind_master", f"{status}_seconds_behind_source")
        errors = "mysql_global_status_connection_errors_total"
        return {
            "up": self.up(),
            "used": self.connections(),
            "limit": self._last(by, "mysql_global_variables_max_connections"),
            "refused": self._last(by, errors, where='error="max_connections"'),
            "read_only": _nonzero(self._last(by, "mysql_global_variables_read_only")),
            "replica": formula("{} + 1", sql),
            "stopped": formula("{} + {} < bool 2", io, sql),
            "lag": _nonzero(self._last(by, *behind)),
            "waiting": _nonzero(
                self._last(by, "mysql_global_status_innodb_row_lock_current_waits")
            ),
        }


class RedisChecks(StoreChecks):
    """The checks of Redis and Valkey."""

    name = "redis_exporter"
    type = StoreType.REDIS
    anchors = ("redis_up",)
    checks = (
        SERVICE_DOWN, connections.CONNECTIONS, READ_ONLY, replication.REPLICATION, redis.MEMORY,
        redis.EVICTIONS, redis.SAVES,
    )  # fmt: skip
    connection_metrics = ("redis_connected_clients",)

    def signals(self) -> dict[str, str]:
        """Return the signals of all servers."""
        by = self.server_labels()
        errors = {
            it: self._last(by, "redis_errors_total", where=f'err="{it}"')
            for it in ("OOM", "READONLY")
        }
        # Each change of a setting starts a new series, and only the newest one counts.
        info = formula(
            "max by {} ({})",
            self.server_labels("role", "maxmemory_policy"),
            self.fleet.inventory.first("redis_instance_info"),
        )
        return errors | {
            "up": self.up(),
            "used": self.connections(),
            "limit": self._last(by, "redis_max_clients", "redis_config_maxclients"),
            "info": info,
            "memory": self._last(by, "redis_memory_used_bytes"),
            "maxmemory": self._last(by, "redis_memory_max_bytes", "redis_config_maxmemory"),
            "not_counted": _nonzero(self._last(by, "redis_mem_not_counted_for_eviction_bytes")),
            "keys": self._last(by, "redis_db_keys", combine="sum"),
            "expires": self._last(by, "redis_db_keys_expiring", combine="sum"),
            "evicted": self._last(by, "redis_evicted_keys_total"),
            "rdb_failed": formula("{} == 0", self._last(by, "redis_rdb_last_bgsave_status")),
            "aof_failed": formula("{} == 0", self._last(by, "redis_aof_last_write_status")),
            "link_down": formula("{} == 0", self._last(by, "redis_master_link_up")),
            "misconf": _nonzero(self._rate(by, "redis_errors_total", where='err="MISCONF"')),
        }

    def _findings(
        self, store: Store, reading: ObjectReading, history: _ServerHistory, now_ms: int
    ) -> Iterator[CheckFinding]:
        values = defaultdict(int, {name: int(it) for name, it in reading.values.items()})
        # Older exporters do not report the policy, but a full server that may evict has done so.
        is_stuck = values["memory"] >= values["maxmemory"] and not values["evicted"]
        policy = reading.labels.get("maxmemory_policy") or ("noeviction" if is_stuck else "unknown")
        keys = values["keys"] if "keys" in reading.values else 1
        expires = values["expires"] if "expires" in reading.values else keys
        fields = {
            "role": reading.labels.get("role", "master"),
            "maxmemory_policy": policy,
            "maxmemory": values["maxmemory"],
            "used_memory": values["memory"],
            "mem_not_counted_for_evict": values["not_counted"],
            "maxclients": values["limit"],
            "connected_clients": values["used"],
            "evicted_keys": values["evicted"],
            "db0": f"keys={keys},expires={expires}",
            "errorstat_OOM": f"count={values['OOM']}",
            "errorstat_READONLY": f"count={values['READONLY']}",
            "rdb_last_bgsave_status": "err" if "rdb_failed" in values else "ok",
            "aof_last_write_status": "err" if "aof_failed" in values else "ok",
            "master_link_status": "down" if "link_down" in values else "up",
        }
        info = RedisInfo({name: str(it) for name, it in fields.items()})
        yield from history.redis.findings(store, RedisReading(info, "misconf" in values), now_ms)


def _nonzero(promql: str) -> str:
    return formula("{} > 0", promql)
