"""The checks that postgres_exporter feeds. No I/O."""

from engine.integrations.postgres import retention
from engine.observe.checks.datastores import sessions
from engine.observe.checks.datastores.settings import StoreType
from engine.observe.checks.datastores.store import Store
from engine.observe.checks.model import CheckFinding
from engine.observe.telemetry.promql.exporters.base import ObjectReading, formula
from engine.observe.telemetry.promql.exporters.stores import SQL_CHECKS, SqlChecks, nonzero


class PostgresChecks(SqlChecks):
    """The checks of PostgreSQL."""

    name = "postgres_exporter"
    type = StoreType.POSTGRES
    client = "psql"
    anchors = ("pg_up", "pg_stat_activity_count", "pg_settings_max_connections")
    checks = (*SQL_CHECKS, sessions.LONG_TRANSACTION, retention.SLOT, retention.WRAPAROUND)
    session_metric = "pg_stat_activity_count"
    further_labels = ("application_name", "usename", "datname")
    connection_metrics = ("pg_stat_database_numbackends", "pg_stat_activity_count")
    transaction_metric = "pg_stat_activity_max_tx_duration"
    read_only_setting = "default_transaction_read_only"

    def signals(self) -> dict[str, str]:
        """Return the signals of all servers."""
        by, by_slot = self.server_labels(), self.server_labels("slot_name")
        age = self.transaction_metric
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
            "read_only": nonzero(self._last(by, "pg_settings_default_transaction_read_only")),
            "replica": nonzero(self._last(by, "pg_replication_is_replica")),
            "lag": nonzero(self._last(by, "pg_replication_lag_seconds", "pg_replication_lag")),
            "waiting": nonzero(
                self._last(by, self.anchors[1], where='wait_event_type="Lock"', combine="sum")
            ),
            "idle_s": nonzero(self._last(by, age, where='state=~"idle in transaction.*"')),
            "open_s": self._last(by, age),
            "slot": formula("topk by {} (1, {})", by, unused),
            "age": formula("topk by {} (1, {} >= {})", by, oldest, str(retention.WARNING_AGE)),
        }

    def _own_findings(self, store: Store, reading: ObjectReading) -> list[CheckFinding]:
        database, age = reading.labels.get("datname", ""), int(reading.values.get("age", 0))
        return retention.wraparound_findings(store, database, age)


STORE_EXPORTER = PostgresChecks
