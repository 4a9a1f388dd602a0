"""The checks that mysqld_exporter feeds. No I/O."""

from engine.observe.checks.datastores.settings import StoreType
from engine.observe.telemetry.promql.exporters.base import formula
from engine.observe.telemetry.promql.exporters.stores import SQL_CHECKS, SqlChecks, nonzero


class MysqlChecks(SqlChecks):
    """The checks of MySQL and MariaDB."""

    name = "mysqld_exporter"
    type = StoreType.MYSQL
    client = "mysql"
    anchors = ("mysql_up",)
    checks = SQL_CHECKS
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
            "read_only": nonzero(self._last(by, "mysql_global_variables_read_only")),
            "replica": formula("{} + 1", sql),
            "stopped": formula("{} + {} < bool 2", io, sql),
            "lag": nonzero(self._last(by, *behind)),
            "waiting": nonzero(self._last(by, "mysql_global_status_innodb_row_lock_current_waits")),
        }


STORE_EXPORTER = MysqlChecks
