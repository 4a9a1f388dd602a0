"""The collector for PgBouncer, which sends only ``SHOW`` commands to the admin console."""

from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from engine.integrations.postgres.read.connection import PostgresConnection
from engine.observe.checks.collector import CheckContext, CheckUnavailableError, CollectorResult
from engine.observe.checks.datastores.connections import POOL_EXHAUSTED
from engine.observe.checks.datastores.pooling import (
    Pool,
    PooledClient,
    PoolerReading,
    PoolerSource,
    PoolHistory,
    pool_findings,
)
from engine.observe.checks.datastores.read.access import (
    AccessDeniedError,
    Login,
    StoreAccess,
    StoreError,
)
from engine.observe.checks.datastores.read.base import StoreCollector
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.read.processes import find_server
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.checks.store_roles import Role, StoreRole

CONSOLE = "pgbouncer"
"""The database of the admin console, and the user as which PgBouncer's own Unix user logs in."""
_Row = dict[str, Any]
_REJECTIONS = ("not allowed", "authentication failed", "no such user", "login rejected")
"""PgBouncer uses one error code for everything, so only the message shows a rejected login."""


class Console(PostgresConnection):
    """A connection to the admin console, which knows neither SQL nor transactions."""

    def show(self, subject: str) -> list[_Row]:
        """Return the rows of a ``SHOW`` command by column name, since the columns vary by version."""
        names, rows = self._exchange(f"SHOW {subject}", {}, None)
        return [dict(zip(names, it, strict=False)) for it in rows]

    def ping(self) -> None:
        self.show("VERSION")


class PgbouncerCollector(StoreCollector[Console]):
    """Reads the pools of one PgBouncer, and the clients that hold their connections."""

    type = StoreType.PGBOUNCER
    permission = POOL_EXHAUSTED.permission
    checks = (POOL_EXHAUSTED.id,)

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        self._history = PoolHistory()
        self.lists_all_clients = False
        """Whether to read the clients even if no pool is full. There can be thousands."""
        self.pools: list[Pool] = []
        self.exhausted: list[Pool] = []

    def open(self, access: StoreAccess, login: Login) -> Console:
        try:
            return Console(access, login, CONSOLE)
        except AccessDeniedError:
            raise
        except StoreError as error:
            if any(it in str(error) for it in _REJECTIONS):
                raise AccessDeniedError(str(error), error.code) from None
            raise

    def read(
        self, connection: Console, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        try:
            self.pools = self._read_pools(connection, access, context)
        except (KeyError, TypeError, ValueError) as error:
            raise StoreError(f"its console has an unknown format ({error!r})") from None
        self.exhausted = self._history.exhausted(self.pools, context.now_ms)
        findings = pool_findings(self.store, self.pools, self.exhausted)
        return CollectorResult(tuple(findings), role=StoreRole(self.service, Role.POOLER))

    def _read_pools(
        self, console: Console, access: StoreAccess, context: CheckContext
    ) -> list[Pool]:
        rows = [it for it in console.show("POOLS") if it["database"] != CONSOLE]
        databases = {it["name"]: it for it in console.show("DATABASES")}
        exhausted = {it.name for it in self.exhausted}
        busy = [it for it in rows if it["sv_active"] and it["database"] in databases]
        full = [_is_full(it, busy, databases, was_exhausted=_name(it) in exhausted) for it in rows]
        holders: Mapping[tuple[str, str], list[PooledClient]] = {}
        if self.lists_all_clients or any(full):
            directory = ClientDirectory(context.services, access.server, access.port)
            holders = _read_holders(console, directory)
        return [
            Pool(
                pooler=self.service,
                name=_name(it),
                is_full=is_full,
                holders=tuple(holders.get((it["database"], it["user"]), ())),
                waiting=int(it["cl_waiting"]),
                wait_ms=1_000 * int(it["maxwait"]) + int(it.get("maxwait_us", 0)) // 1_000,
            )
            for it, is_full in zip(rows, full, strict=True)
        ]


def _name(pool: _Row) -> str:
    return f"{pool['database']}/{pool['user']}"


def _is_full(
    pool: _Row, busy: list[_Row], databases: Mapping[str, _Row], *, was_exhausted: bool
) -> bool:
    """Check whether a pool gets no further connection, whichever limit is the reason.

    Clients also wait for a paused or dead server, so some pool must be ``busy`` on the same server.
    """
    database = databases.get(pool["database"])
    if database is None or database["paused"] or pool["sv_idle"]:
        return False
    if pool["sv_active"] and (was_exhausted or 0 < database["pool_size"] <= pool["sv_active"]):
        return True
    sharing = (
        databases[it["database"]]
        for it in busy
        if it["database"] == pool["database"] or it["user"] == pool["user"]
    )
    is_served = any(
        (it["host"], it["port"]) == (database["host"], database["port"]) for it in sharing
    )
    return is_served and bool(pool["cl_waiting"]) and not pool["sv_login"]


def _read_holders(
    console: Console, directory: ClientDirectory
) -> dict[tuple[str, str], list[PooledClient]]:
    """Return the clients that hold a server connection, by database and user."""
    servers = {it["ptr"]: it for it in console.show("SERVERS")}
    clients = console.show("CLIENTS")
    # The newest request is this one, so it gives the pooler's time in the pooler's time zone.
    now = max(map(_request_time, clients))
    holders: defaultdict[tuple[str, str], list[PooledClient]] = defaultdict(list)
    for it in clients:
        server = servers.get(it["link"])
        if server is None or server["link"] != it["ptr"]:
            continue
        address, port = _tcp_address(it["addr"], it["port"])
        holders[server["database"], server["user"]].append(
            PooledClient(
                application=it.get("application_name") or "",
                address=address,
                port=port,
                service=directory.service_at(address, port) if address else "",
                request_ms=int((now - _request_time(it)).total_seconds() * 1_000),
                backend=int(server["remote_pid"]),
                server_port=_tcp_address(server["local_addr"], server["local_port"])[1],
            )
        )
    return holders


def _tcp_address(address: str, port: int) -> tuple[str, int]:
    return ("", 0) if address.startswith("unix") else (address, int(port))


def _request_time(row: _Row) -> datetime:
    return datetime.fromisoformat(row["request_time"][:19])


class Poolers(PoolerSource):
    """A database collector's own connections to the poolers, so that both readings show one moment."""

    def __init__(
        self, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> None:
        self._settings = settings
        self._credentials_dir = credentials_dir
        self._collectors: dict[str, PgbouncerCollector] = {}

    def read(self, context: CheckContext) -> PoolerReading:
        """Read every pooler that runs as a service or that the settings name."""
        names = {name for name, it in self._settings.items() if it.type is StoreType.PGBOUNCER}
        for service in context.services:
            server = find_server(service, context.services)
            if server is not None and server.type is StoreType.PGBOUNCER:
                names.add(service.name)
        for name in self._collectors.keys() - names:
            self._collectors.pop(name).close()
        pools: list[Pool] = []
        exhausted: list[Pool] = []
        unreadable: list[str] = []
        for name in sorted(names):
            config = self._settings.get(name, DatastoreConfig())
            if not config.enabled or not config.may_be_pooler:
                continue
            if name not in self._collectors:
                self._collectors[name] = PgbouncerCollector(name, config, self._credentials_dir)
            collector = self._collectors[name]
            collector.lists_all_clients = True
            try:
                collector.collect(context)
            except CheckUnavailableError:
                unreadable.append(name)
                continue
            pools += collector.pools
            exhausted += collector.exhausted
        return PoolerReading(tuple(pools), tuple(exhausted), tuple(unreadable))

    def close(self) -> None:
        for it in self._collectors.values():
            it.close()
