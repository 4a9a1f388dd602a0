"""The collector for Redis and Valkey servers."""

import os
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import Any

from engine.integrations.redis.checks import SLOW_COMMANDS
from engine.integrations.redis.findings import (
    REDIS_CHECKS,
    RedisHistory,
    RedisInfo,
    RedisReading,
    SlowCommand,
)
from engine.integrations.redis.read.connection import RedisConnection, client_address
from engine.observe.checks.collector import CheckContext, CollectorResult
from engine.observe.checks.datastores.read.access import Login, StoreAccess, StoreError
from engine.observe.checks.datastores.read.base import PacedReading, StoreCollector
from engine.observe.checks.datastores.read.clients import ClientDirectory
from engine.observe.checks.datastores.sessions import Session
from engine.observe.checks.datastores.settings import DatastoreConfig, StoreType
from engine.observe.host import readings
from engine.observe.host.access import has_access
from engine.observe.host.processes import proc_link, proc_path
from engine.observe.host.users import process_user

MAX_SLOW_COMMANDS = 128
"""The default length of the slow log."""
MAX_LISTED_CLIENTS = 20_000
"""Above this number of clients, ``CLIENT LIST`` would block the server for too long."""


class RedisCollector(StoreCollector[RedisConnection]):
    """Reads the memory, persistence, role and clients of one Redis server."""

    type = StoreType.REDIS
    permission = "a Redis user that may run INFO, PING, SLOWLOG GET and CLIENT LIST"
    checks = tuple(it.id for it in REDIS_CHECKS)

    def __init__(self, service: str, config: DatastoreConfig, credentials_dir: Path | None) -> None:
        super().__init__(service, config, credentials_dir)
        self._history = RedisHistory()
        self._slow_log = PacedReading[tuple[SlowCommand, ...]]((), 30_000, 5_000)
        self._clients = PacedReading[tuple[Session, ...]]((), 30_000, 5_000)

    def open(self, access: StoreAccess, login: Login) -> RedisConnection:
        return RedisConnection(access, login)

    def read(
        self, connection: RedisConnection, access: StoreAccess, context: CheckContext
    ) -> CollectorResult:
        latency = self.latency(connection, access, context)
        try:
            info = connection.info()
        except StoreError as error:
            if error.code != "BUSY":
                raise
            busy = self._history.busy_findings(self.store, context.now_ms, once=context.once)
            others = [it for it in self.checks if it != SLOW_COMMANDS.id]
            return CollectorResult(tuple(busy), unavailable=self.unavailable(others, error))
        clients: tuple[Session, ...] = ()
        if info.number("maxclients") / 2 <= info.number("connected_clients") <= MAX_LISTED_CLIENTS:
            clients = self._clients.get(context, partial(_clients, connection, access, context))
        slow = self._slow_log.get(context, partial(_slow_commands, connection, info, context))
        unwritable = ""
        if access.server and info.text("rdb_last_bgsave_status") == "err":
            with suppress(readings.NotRecordedError):
                unwritable = _unwritable_directory(access.server.pid)
        reading = RedisReading(info, connection.rejects_writes, slow, clients, unwritable)
        findings = self._history.findings(self.store, reading, context.now_ms, once=context.once)
        return CollectorResult(
            (*findings, *latency.findings),
            unavailable=latency.unavailable
            + self.unavailable([SLOW_COMMANDS.id], self._slow_log.error, self.permission),
        )

    def retry_save(self) -> None:
        """Start a snapshot. Redis otherwise waits for its next one, which can take an hour."""
        if (opened := self._open) is None:
            return
        # The connection of the checks belongs to their thread.
        with closing(RedisConnection(opened[0], opened[1].login)) as connection:
            has_failed = connection.info("persistence").text("rdb_last_bgsave_status") == "err"
            if has_failed and connection.rejects_writes:
                connection.call("BGSAVE")


@readings.reading("redis.unwritable", is_optional=True)
def _unwritable_directory(pid: int, /) -> str:
    """Return the working directory, in which Redis saves, if the process cannot write there."""
    with suppress(OSError):
        if (user := process_user(pid)) and not has_access(
            user, ".", os.W_OK, proc_path(pid, "cwd")
        ):
            return proc_link(pid, "cwd")
    return ""


def _slow_commands(
    connection: RedisConnection, info: RedisInfo, context: CheckContext
) -> tuple[SlowCommand, ...]:
    now_ms = info.number("server_time_usec") // 1000 or context.now_ms
    entries = connection.call("SLOWLOG", "GET", MAX_SLOW_COMMANDS, scrub=_without_arguments)
    return tuple(
        SlowCommand(name.decode(errors="replace").upper(), us // 1000, now_ms - at * 1000)
        for at, us, name in entries
    )


def _without_arguments(entries: list[Any]) -> list[tuple[int, int, bytes]]:
    return [(at, us, words[0][:32]) for _, at, us, words, *_ in entries if words]


def _clients(
    connection: RedisConnection, access: StoreAccess, context: CheckContext
) -> tuple[Session, ...]:
    sessions = [
        Session(
            id=int(it.get("id", 0)),
            application=it.get("name", ""),
            address=client_address(it)[0],
            port=client_address(it)[1],
            is_active=it.get("idle") == "0",
        )
        for it in connection.clients()
    ]
    return tuple(
        ClientDirectory(context.services, access.server, access.port).name_sessions(sessions)
    )
