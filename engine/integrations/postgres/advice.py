"""The commands and permissions of PostgreSQL in the checks that several stores share. No I/O."""

from collections.abc import Mapping, Sequence
from typing import ClassVar

from engine.observe.checks.datastores.advice import Arguments, StoreAdvice, StoreReading, StoreView


class PostgresAdvice(StoreAdvice):
    """The commands are for psql."""

    rank = 10
    permissions: ClassVar[Mapping[StoreReading, tuple[str, ...]]] = {
        StoreReading.SESSIONS: ("the role pg_monitor in PostgreSQL",),
        StoreReading.KEYS: ("the SELECT privilege on the sequences in PostgreSQL",),
        StoreReading.REPLICATION: ("the role pg_monitor in PostgreSQL",),
    }
    views: ClassVar[Mapping[StoreView, Arguments]] = {
        StoreView.CLIENTS: (
            "-c",
            "SELECT usename, application_name, client_addr, state, count(*) FROM pg_stat_activity GROUP BY 1, 2, 3, 4 ORDER BY 5 DESC",
        ),
        StoreView.SESSIONS: ("-c", "SELECT * FROM pg_stat_activity ORDER BY xact_start"),
        StoreView.OPEN_TRANSACTIONS: (
            "-c",
            "SELECT * FROM pg_stat_activity WHERE xact_start IS NOT NULL",
        ),
        StoreView.PREPARED_TRANSACTIONS: ("-c", "SELECT * FROM pg_prepared_xacts"),
        StoreView.LOCKS: ("-c", "SELECT * FROM pg_locks"),
        StoreView.ROLE: ("-c", "SELECT pg_is_in_recovery()"),
        StoreView.UPSTREAM: ("-c", "SELECT * FROM pg_stat_wal_receiver"),
        StoreView.REPLICAS: ("-c", "SELECT * FROM pg_stat_replication"),
    }

    def session(self, number: int) -> Arguments:
        return "-c", f"SELECT * FROM pg_stat_activity WHERE pid = {number:d}"  # noqa: S608 - A number.

    def keys(self, database: str) -> Arguments:
        # psql takes a name that contains "=" or is a URL for a connection string.
        name = database.replace("\\", "\\\\").replace("'", "\\'")
        statement = "SELECT * FROM pg_sequences ORDER BY last_value DESC NULLS LAST LIMIT 10"
        return "-d", name if name.isidentifier() else f"dbname='{name}'", "-c", statement

    def read_only(self, setting: str, *, is_global: bool) -> Arguments:
        return "-c", f"SHOW {setting}" if is_global else "\\drds"

    def ending_statement(self, sessions: Sequence[int], *, is_rds: bool) -> str:
        ids = ",".join(f"{it:d}" for it in sessions)
        source = f"(pid) FROM unnest(ARRAY[{ids}]) pid" if sessions[1:] else f"({ids})"
        return f"SELECT pg_terminate_backend{source};"


ADVICE = PostgresAdvice()
