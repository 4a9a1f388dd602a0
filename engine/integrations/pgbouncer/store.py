"""PgBouncer as a data store: the access to its console, and its collector."""

from collections.abc import Mapping
from pathlib import Path

from engine.integrations.pgbouncer.read.collector import (
    CONSOLE,
    Console,
    PgbouncerCollector,
    Poolers,
)
from engine.observe.checks.collector import Collector
from engine.observe.checks.datastores.pooling import PoolerSource
from engine.observe.checks.datastores.profile import Admission, ClientTarget, ServerProcess
from engine.observe.checks.datastores.read.access import Login, StoreAccess
from engine.observe.checks.datastores.read.driver import StoreDriver
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType


class PgbouncerDriver(StoreDriver):
    """PgBouncer. Its users are in its configuration files, so no account is created."""

    type = StoreType.PGBOUNCER
    negotiates_tls = True
    access_hint = "a user in PgBouncer's stats_users"
    identifies_owner = True

    def collectors(
        self, service: str, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> list[Collector]:
        config = settings.get(service, DatastoreConfig())
        return [PgbouncerCollector(service, config, credentials_dir)]

    def open(self, access: StoreAccess, login: Login) -> Console:
        return Console(access, login, CONSOLE)

    def poolers(
        self, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> PoolerSource:
        return Poolers(settings, credentials_dir)

    def administrator(self, server: ServerProcess) -> str:
        return CONSOLE

    def admission(self, server: ServerProcess, user: str, database: str) -> Admission:
        return Admission.PEER  # Its own operating-system user is always admitted to the console.

    def client(self, target: ClientTarget) -> list[str]:
        host = target.host or str(Path(target.socket).parent)
        port = str(target.port or Path(target.socket).suffix[1:])
        return ["psql", "-h", host, "-p", port, "-U", target.config.user or CONSOLE, CONSOLE]


STORE = PgbouncerDriver()
