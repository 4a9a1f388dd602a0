"""The observer of the schemas of SQL databases, on this machine or in containers."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from engine.core.types import ChangeKind
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.checks.collector import CheckContext, CheckUnavailableError
from engine.observe.checks.datastores.collectors import store_types
from engine.observe.checks.datastores.read.access import (
    AccessDeniedError,
    StoreError,
    locate,
)
from engine.observe.checks.datastores.read.base import REST_FACTOR
from engine.observe.checks.datastores.read.driver import Schemas, driver_of
from engine.observe.checks.datastores.read.rejections import RETRY_DENIED_MS
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host import clock

INTERVAL_MS = 15_000
"""Time between readings of a server. Each logs in again, so that no idle session blocks DROP DATABASE."""
MAX_INTERVAL_MS = 60_000
RESTART_INTERVAL_MS = 3_000
"""The schemas are read again this soon after a restart, as in a deployment, and during an outage."""
DEEP_SPEEDUP = 10
"""During an outage, readings may take a tenth of the time instead of a hundredth."""


@dataclass
class _Server(Schemas):
    """The last reading of one database server."""

    read_ms: int = 0
    rest_ms: int = 0
    pids: object = None
    """The processes of all services at the last reading."""
    denied_logins: object = None
    remedy: str = ""
    """What the user can do about ``problem``."""


class SchemaObserver(Observer):
    """Lists the tables, columns, indexes and constraints of a database after its fingerprint has changed."""

    name = "database schemas"

    def __init__(
        self, settings: Mapping[str, DatastoreConfig], credentials_dir: Path | None
    ) -> None:
        self._settings, self._credentials_dir = settings, credentials_dir
        self._servers: dict[str, _Server] = {}
        self._types: dict[str, StoreType | None] = {}
        self._typed: tuple[object, int] = (None, 0)

    def read(
        self, context: CheckContext, known: Mapping[tuple[str, ChangeKind, str], Part]
    ) -> PartsReading:
        pids = [it.pids for it in context.services if not it.is_job]
        if self._typed[0] != pids or not 0 <= context.now_ms - self._typed[1] < INTERVAL_MS:
            self._types = store_types(context.services, self._settings, self._credentials_dir)
            self._typed = (pids, context.now_ms)
        parts: list[Part] = []
        problems: dict[str, str] = {}
        for name, kind in self._types.items():
            if kind and driver_of(kind).is_sql:
                server = self._servers.setdefault(name, _Server())
                is_routine = server.pids == pids
                is_urgent = context.deep and not server.problem
                interval_ms = RESTART_INTERVAL_MS if is_urgent else INTERVAL_MS
                rest_ms = min(server.rest_ms // (DEEP_SPEEDUP if is_urgent else 1), MAX_INTERVAL_MS)
                wait_ms = max(interval_ms, rest_ms) if is_routine else RESTART_INTERVAL_MS
                if not 0 <= context.now_ms - server.read_ms < wait_ms:
                    server.pids = pids
                    self._refresh(name, kind, server, context)
                parts += (
                    Part(service=name, kind=ChangeKind.SCHEMA, name=f"database {db}", content=it)
                    for db, it in server.listings.items()
                )
                parts += _altered_settings(context, name, server)
                if server.problem:
                    problems[server.problem] = server.remedy
        return PartsReading(parts=tuple(parts), unreadable=tuple(problems), remedies=problems)

    def _refresh(self, name: str, kind: StoreType, server: _Server, context: CheckContext) -> None:
        config = self._settings.get(name, DatastoreConfig())
        try:
            access = locate(
                name, kind, config, context.services, self._credentials_dir, context.now_ms
            )
            logins = access.account_logins() + access.administrator_logins()
        except CheckUnavailableError:
            return  # The server is down, which the checks report.
        # Each rejected login writes an error to the server's log.
        if (
            server.denied_logins == logins
            and 0 <= context.now_ms - server.read_ms < RETRY_DENIED_MS
        ):
            return
        server.read_ms, server.denied_logins, server.problem = context.now_ms, None, ""
        server.remedy = ""
        started, earlier = clock.monotonic_s(), dict(server.fingerprints)
        try:
            driver_of(kind).read_schemas(access, server)
        except AccessDeniedError as error:
            server.denied_logins = access.account_logins() + access.administrator_logins()
            server.problem = f"The schema of {name} cannot be read: {error}."
            server.remedy = access.how_to_grant()
        except StoreError as error:
            server.problem = f"The schema of {name} cannot be read at the moment: {error}."
        elapsed_ms = int((clock.monotonic_s() - started) * 1000)
        # Migrations come in series, so only a reading that found nothing new lengthens the wait.
        is_idle = server.fingerprints == earlier
        server.rest_ms = REST_FACTOR * elapsed_ms // 2 if is_idle else 0


def _altered_settings(context: CheckContext, service: str, server: _Server) -> Iterator[Part]:
    """Yield the settings of ALTER SYSTEM for a server in a container, whose own file is not observed."""
    target = context.service(service)
    if (stored := server.settings) is not None and target is not None and target.containers:
        yield Part(
            service=service,
            kind=ChangeKind.CONFIG,
            name=stored.file,
            content=stored.text.encode(),
            changed_ms=stored.loaded_ms,
        )
