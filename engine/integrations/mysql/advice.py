"""The commands and permissions of MySQL in the checks that several stores share. No I/O."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from engine.observe.checks.datastores.advice import Arguments, StoreAdvice, StoreReading, StoreView


class MysqlAdvice(StoreAdvice):
    """The commands are for the clients mysql and mariadb."""

    permissions: ClassVar[Mapping[StoreReading, tuple[str, ...]]] = {
        StoreReading.SESSIONS: (
            "the privileges PROCESS and SELECT on performance_schema in MySQL",
        ),
        StoreReading.KEYS: ("the REFERENCES privilege on the tables in MySQL",),
        StoreReading.REPLICATION: (
            "the privilege REPLICATION CLIENT in MySQL",
            "the privilege SLAVE MONITOR in MariaDB",
        ),
    }
    views: ClassVar[Mapping[StoreView, Arguments]] = {
        StoreView.CLIENTS: ("-e", "SHOW PROCESSLIST"),
        StoreView.SESSIONS: ("-e", "SHOW PROCESSLIST"),
        StoreView.PREPARED_TRANSACTIONS: ("-e", "XA RECOVER"),
        StoreView.LOCKS: ("-e", "SHOW FULL PROCESSLIST"),
        StoreView.ROLE: ("-e", "SHOW REPLICA STATUS"),
        StoreView.UPSTREAM: ("-e", "SHOW REPLICA STATUS"),
        StoreView.REPLICAS: ("-e", "SHOW STATUS LIKE 'Rpl_semi_sync%'"),
    }

    def session(self, number: int) -> Arguments:
        return "-e", f"SELECT * FROM information_schema.PROCESSLIST WHERE ID = {number:d}"  # noqa: S608

    def keys(self, database: str) -> Arguments:
        return "-e", (
            "SELECT TABLE_SCHEMA, TABLE_NAME, AUTO_INCREMENT FROM information_schema.TABLES "
            "ORDER BY 3 DESC LIMIT 10"
        )

    def read_only(self, setting: str, *, is_global: bool) -> Arguments:
        return "-e", "SHOW GLOBAL VARIABLES LIKE '%read_only'"

    def ending_statement(self, sessions: Sequence[int], *, is_rds: bool) -> str:
        return " ".join(
            f"CALL mysql.rds_kill({it:d});" if is_rds else f"KILL {it:d};" for it in sessions
        )


ADVICE = MysqlAdvice()
