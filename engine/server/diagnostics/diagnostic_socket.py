"""The socket on which the actuator answers the diagnostic queries that need its credentials.

A client sends one query as a line of JSON and receives one line. The actuator only reads: it takes
a snapshot of its machine, lists objects of a monitored Kubernetes namespace, or returns the requests
and database sessions that its checks have read.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec
import structlog

from engine.config.loader import settings_of
from engine.core.integrations import ExtensionPoint
from engine.core.paths import DataPaths
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.process.socket_file import call_socket, serve_socket
from engine.core.redacted_fields import redact_fields
from engine.observe.checks.collector import CheckUnavailableError, Collector
from engine.server.delivery.evidence_recorder import EvidenceRecorder
from engine.stream.queries import (
    Diagnostics,
    HopQuery,
    InventoryQuery,
    KubernetesQuery,
    QueryFailed,
    RequestsQuery,
    SessionsQuery,
    SnapshotQuery,
    WalkQuery,
)

if TYPE_CHECKING:
    from engine.observe.checks.evidence.model import EvidenceSnapshot

TIMEOUT_S = 25.0
"""Time limit of one query, including its wait for a turn. The engine gives up after 30 s."""
SNAPSHOT_INTERVAL_S = 5.0
"""Minimum time between two snapshots. Stack tools can pause the monitored processes briefly."""
MAX_WAITING = 8
MAX_ANSWER_BYTES = 1 << 20
MAX_LINES = 400
MAX_LINE_CHARS = 600

ActuatorQuery = (
    SnapshotQuery
    | KubernetesQuery
    | RequestsQuery
    | SessionsQuery
    | WalkQuery
    | HopQuery
    | InventoryQuery
)

OBJECT_QUERIES = ExtensionPoint[Callable[[Any, Sequence[object]], Awaitable[Diagnostics]]](
    "object_query"
)
"""How a platform lists its own objects. The tag of its query is the name of its integration."""

log = structlog.get_logger()


class _Reply(msgspec.Struct, frozen=True):
    result: Diagnostics = Diagnostics()
    error: str = ""


class MachineReader:
    """Answers one query at a time, so that queries cannot load the machine or the cluster."""

    def __init__(self, paths: DataPaths, evidence: EvidenceRecorder) -> None:
        self._paths = paths
        self._evidence = evidence
        self._lock = asyncio.Lock()
        self._waiting = 0
        self._last: tuple[float, str, EvidenceSnapshot] | None = None
        """When the last snapshot was finished, its service, and the snapshot."""

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer the query of one client of the socket."""
        if self._waiting >= MAX_WAITING:
            return
        self._waiting += 1
        try:
            with suppress(OSError, EOFError, asyncio.LimitOverrunError):
                async with asyncio.timeout(TIMEOUT_S):
                    reply = await self._reply(await reader.readuntil())
                    writer.write(msgspec.json.encode(redact_fields(reply)) + b"\n")
                    await writer.drain()
        finally:
            self._waiting -= 1

    async def _reply(self, line: bytes) -> _Reply:
        try:
            return _Reply(await self.answer(msgspec.json.decode(line, type=ActuatorQuery)))
        except (QueryFailed, msgspec.DecodeError) as error:
            return _Reply(error=str(error))
        except Exception:
            # This process also executes fixes, which a query must not disturb.
            log.exception("diagnostic_query_failed")
            return _Reply(error="the query failed; the actuator's log has the details")

    async def answer(self, query: ActuatorQuery) -> Diagnostics:
        """Return the answer to ``query``, or raise ``QueryFailed``."""
        if isinstance(query, InventoryQuery) and query.rescans:
            return await self._evidence.changes.rescan(query.service)
        if isinstance(query, InventoryQuery):  # It reads only memory, so it needs no turn.
            return await self._evidence.changes.inventory(query.service)
        async with self._lock:
            if isinstance(query, SnapshotQuery):
                found = await self._snapshot(query)
            elif isinstance(query, KubernetesQuery):
                found = await _objects(self._paths, query)
            elif isinstance(query, RequestsQuery):
                found = await run_in_daemon_thread(_requests, self._collectors(), query)
            elif isinstance(query, WalkQuery | HopQuery):
                found = await run_in_daemon_thread(_walk, self._collectors(), query)
            else:
                found = await run_in_daemon_thread(_sessions, self._collectors(), query)
        lines = tuple(it[:MAX_LINE_CHARS] for it in found.lines[:MAX_LINES])
        return Diagnostics(lines, found.missing, found.walks)

    def _collectors(self) -> Sequence[Collector]:
        if found := self._evidence.cloud_collectors():
            return found
        if self._evidence.machine is None:
            raise QueryFailed("this cannot be read, because the host's checks are off")
        return self._evidence.machine.collectors()

    async def _snapshot(self, query: SnapshotQuery) -> Diagnostics:
        from engine.reports.incidents.diagnostics.machine import describe_snapshot

        if self._last is not None:
            wait_s = self._last[0] + SNAPSHOT_INTERVAL_S - time.monotonic()
            if wait_s > 0 and self._last[1] == query.service:
                return Diagnostics(describe_snapshot(self._last[2], query))
            await asyncio.sleep(wait_s)
        snapshot = await self._evidence.read_now([query.service] if query.service else [])
        if snapshot is None:
            raise QueryFailed("processes cannot be read, because the host's checks are off")
        self._last = (time.monotonic(), query.service, snapshot)
        return Diagnostics(describe_snapshot(snapshot, query))


def _requests(collectors: Sequence[Collector], query: RequestsQuery) -> Diagnostics:
    from engine.observe.checks.traffic.collectors import TrafficCollector
    from engine.reports.incidents.diagnostics.requests import describe_requests

    for it in collectors:
        if isinstance(it, TrafficCollector):
            return describe_requests(*it.requests(query.service, query.from_ms, query.to_ms), query)
    return describe_requests((), {}, query)


def _walk(collectors: Sequence[Collector], query: WalkQuery | HopQuery) -> Diagnostics:
    """Walk now. The query only selects among the sites and services of the map."""
    from engine.core.codec import Malformed
    from engine.observe.walk.cloud import CloudCollector
    from engine.observe.walk.model import Walk
    from engine.observe.walk.printing import walk_lines, without_quotes
    from engine.server.walks.walk_collector import WalkCollector

    walker = next((it for it in collectors if isinstance(it, WalkCollector)), None)
    clouds = [it for it in collectors if isinstance(it, CloudCollector)]
    if walker is None and (isinstance(query, HopQuery) or not clouds):
        raise QueryFailed("nothing can be walked, because the machine has no map")
    walks, errors = list[Walk](), list[str]()
    for it in (*clouds, *([walker] if walker else ())):
        try:
            if isinstance(query, WalkQuery):
                walks += it.walk_now(query.target)
            elif isinstance(it, WalkCollector):
                hop = it.walk_hop(query.service, query.is_failing, query.is_timeout)
                return Diagnostics(walks=msgspec.json.encode([hop]).decode())
        except (Malformed, CheckUnavailableError) as error:
            errors.append(str(error))
    if isinstance(query, HopQuery) or (errors and not walks):
        raise QueryFailed(errors[-1])
    lines = [line for it in walks for line in walk_lines(it)]
    shown = tuple(lines if query.log_lines else map(without_quotes, lines))
    shown = shown or ("No test of the engine's machine has failed.",)
    return Diagnostics(shown, walks=msgspec.json.encode(walks).decode())


def _sessions(collectors: Sequence[Collector], query: SessionsQuery) -> Diagnostics:
    """Describe the sessions that the checks read last. Nothing is sent to a database."""
    from engine.observe.checks.datastores.read.sql_collector import SqlCollector
    from engine.reports.incidents.diagnostics.sessions import describe_sessions

    readers = {it.service: it.last_sessions for it in collectors if isinstance(it, SqlCollector)}
    names = [it for it in readers if query.service in ("", it)]
    if not names:
        raise QueryFailed(
            "sessions are known only of the PostgreSQL, MySQL and MariaDB servers that the "
            f"machine checks: {', '.join(readers) or 'none'}"
        )
    lines, missing = list[str](), list[str]()
    for name in names:
        if (last := readers[name]()) is None:
            missing.append(f"{name} has not been read. The tool checks has the reason.")
        else:
            found = describe_sessions(name, last[1], last[0], time.time_ns() // 1_000_000)
            lines += found.lines
            missing += found.missing
    return Diagnostics(tuple(lines), tuple(missing))


async def _objects(paths: DataPaths, query: KubernetesQuery) -> Diagnostics:
    """Pass the query to its platform, with a binding for each monitored service and namespace."""
    settings, bindings = settings_of(paths), list[object]()
    if settings is not None:
        clusters = reversed(settings.kubernetes)
        bindings += [config.binding(it) for config in clusters for it in config.namespaces]
        bindings += settings.resources.values()
    return await OBJECT_QUERIES.all[str(query.__struct_config__.tag)](query, bindings)


def serve_diagnostic_socket(
    paths: DataPaths, evidence: EvidenceRecorder
) -> AbstractAsyncContextManager[None]:
    """Answer diagnostic queries on the instance's socket while the context is open."""
    return serve_socket(paths.diagnostics_socket, MachineReader(paths, evidence).serve, shared=True)


async def query_actuator(path: Path, query: ActuatorQuery) -> Diagnostics:
    """Send a query to the actuator's socket ``path`` and return the answer.

    Raises:
        QueryFailed: The actuator rejected the query or did not answer.
    """
    try:
        async with asyncio.timeout(TIMEOUT_S):
            reader, writer = await call_socket(path, MAX_ANSWER_BYTES)
            try:
                writer.write(msgspec.json.encode(query) + b"\n")
                reply = msgspec.json.decode(await reader.readuntil(), type=_Reply)
            finally:
                writer.close()
    except OSError, EOFError, ValueError, asyncio.LimitOverrunError:
        raise QueryFailed(
            "the actuator did not answer: it is busy, stopped or unreachable"
        ) from None
    if reply.error:
        raise QueryFailed(reply.error)
    return reply.result
