"""The checks that redis_exporter feeds. No I/O."""

from collections import defaultdict
from collections.abc import Iterator
from weakref import WeakKeyDictionary

from engine.integrations.redis.checks import EVICTIONS, MEMORY, SAVES
from engine.integrations.redis.findings import RedisHistory, RedisInfo, RedisReading
from engine.observe.checks.datastores import connections, replication
from engine.observe.checks.datastores.read_only import READ_ONLY
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.host.services import SERVICE_DOWN
from engine.observe.checks.model import CheckFinding
from engine.observe.telemetry.promql.exporters.base import FleetView, ObjectReading, formula
from engine.observe.telemetry.promql.exporters.stores import (
    ServerHistory,
    StoreChecks,
    nonzero,
)


class RedisChecks(StoreChecks):
    """The checks of Redis and Valkey."""

    name = "redis_exporter"
    type = StoreType.REDIS
    client = "redis-cli"
    anchors = ("redis_up",)
    checks = (
        SERVICE_DOWN, connections.CONNECTIONS, READ_ONLY, replication.REPLICATION, MEMORY,
        EVICTIONS, SAVES,
    )  # fmt: skip
    connection_metrics = ("redis_connected_clients",)

    def __init__(self, fleet: FleetView) -> None:
        super().__init__(fleet)
        self._earlier = WeakKeyDictionary[ServerHistory, RedisHistory]()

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
            "not_counted": nonzero(self._last(by, "redis_mem_not_counted_for_eviction_bytes")),
            "keys": self._last(by, "redis_db_keys", combine="sum"),
            "expires": self._last(by, "redis_db_keys_expiring", combine="sum"),
            "evicted": self._last(by, "redis_evicted_keys_total"),
            "rdb_failed": formula("{} == 0", self._last(by, "redis_rdb_last_bgsave_status")),
            "aof_failed": formula("{} == 0", self._last(by, "redis_aof_last_write_status")),
            "link_down": formula("{} == 0", self._last(by, "redis_master_link_up")),
            "misconf": nonzero(self._rate(by, "redis_errors_total", where='err="MISCONF"')),
        }

    def _findings(
        self, store: Store, reading: ObjectReading, history: ServerHistory, now_ms: int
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
        own = self._earlier.setdefault(history, RedisHistory())
        yield from own.findings(store, RedisReading(info, "misconf" in values), now_ms)


STORE_EXPORTER = RedisChecks
