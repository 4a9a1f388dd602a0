"""Monitors and administers the shop's PostgreSQL and Redis.

It reads the memory limit and usage from Redis. It reads and ends blocking sessions only for the
``rulebook`` responder, because the agents have the database checks and ``StopQuery`` for that.
"""

import asyncio
from datetime import datetime
from typing import Any

from chaos.fleet.stores import CACHE_MB, ShopPostgres, ShopRedis
from engine.core.types import RuntimeParameterKind
from engine.observe.fleet.runtime_parameters import (
    MAX_BLOCKERS,
    BlockingSession,
    RuntimeParameter,
)

EVERY_S = 1.0
QUERY_TIMEOUT_S = 2.0
MAX_END_CHECKS, END_CHECK_INTERVAL_S = 20, 0.1
"""Number and interval of the checks that a terminated session has ended."""
CACHE_FULL_RATIO = 0.97
"""Fraction of its memory limit at which Redis counts as full.

Redis rejects writes that would exceed the limit, and the last keys that fit are small.
"""
MAX_CACHE_MB = 4 * CACHE_MB
"""The largest cache size that the machine can provide."""
BLOCKERS = """
select b.pid, b.backend_start, b.xact_start, count(*) as waiting
from pg_stat_activity w
cross join lateral unnest(pg_blocking_pids(w.pid)) as blocking(pid)
join pg_stat_activity b on b.pid = blocking.pid
where w.wait_event_type = 'Lock' and b.xact_start < now() - interval '1 second'
and cardinality(pg_blocking_pids(b.pid)) = 0
group by 1, 2, 3 order by 4 desc limit $1
"""
"""Query for the root blockers of lock queues. No transaction of the shop itself lasts a second."""
END_SESSION = """
select pg_terminate_backend(pid) from pg_stat_activity
where pid = $1 and floor(extract(epoch from backend_start) * 1000)::bigint = $2
"""
SESSION_EXISTS = """
select 1 from pg_stat_activity
where pid = $1 and floor(extract(epoch from backend_start) * 1000)::bigint = $2
"""


class ShopStoreAdmin:
    """Polls PostgreSQL and Redis every second, and runs administrative actions on request."""

    def __init__(self, postgres: ShopPostgres, redis: ShopRedis) -> None:
        self._postgres = postgres
        self._redis = redis
        self._connection: Any = None  # asyncpg has no types
        self._request_lock = asyncio.Lock()
        self.blockers: tuple[BlockingSession, ...] = ()
        """The sessions at the head of lock queues."""
        self.reads_blockers = False
        self._cache_mb = CACHE_MB
        self._is_full = False

    @property
    def parameters(self) -> tuple[RuntimeParameter, ...]:
        """The cache's adjustable runtime parameter: its memory limit."""
        larger = min(2 * self._cache_mb, MAX_CACHE_MB)
        may_be = (str(larger),) if larger > self._cache_mb else ()
        return (
            RuntimeParameter(
                RuntimeParameterKind.CACHE_MB, str(self._cache_mb), may_be, is_full=self._is_full
            ),
        )

    async def watch(self) -> None:
        """Poll both data stores every second until cancelled."""
        while True:
            await asyncio.sleep(EVERY_S)
            await asyncio.gather(self.poll_blockers(), self.poll_cache())

    async def poll_blockers(self) -> None:
        """Query PostgreSQL for the sessions that block others, and store them in ``blockers``.

        The result is empty while PostgreSQL does not respond, or ``reads_blockers`` is false.
        """
        found = await self._ask(BLOCKERS, MAX_BLOCKERS) if self.reads_blockers else None
        self.blockers = tuple(
            BlockingSession(
                str(row["pid"]), _ms(row["backend_start"]), row["waiting"], _ms(row["xact_start"])
            )
            for row in found or ()
        )

    async def poll_cache(self) -> None:
        """Refresh the cache's memory limit and usage from Redis."""
        memory = await self._redis.memory()
        if memory is not None:
            used, max_bytes = memory
            self._cache_mb = max_bytes >> 20
            self._is_full = used >= CACHE_FULL_RATIO * max_bytes

    async def end_session(self, session: str, started_ms: int) -> bool | None:
        """Terminate the session with the process ID ``session``.

        Return True on success, None if the session no longer exists, and False if the outcome is unknown.
        """
        there = await self.has_session(session, started_ms)
        if there is None:
            return False
        if not there:
            return None
        await self._ask(END_SESSION, int(session), started_ms)
        for _ in range(MAX_END_CHECKS):
            there = await self.has_session(session, started_ms)
            if there is False:
                break
            await asyncio.sleep(END_CHECK_INTERVAL_S)
        await self.poll_blockers()
        return there is False

    async def has_session(self, session: str, started_ms: int) -> bool | None:
        """Check whether a session exists. Return None if PostgreSQL does not respond."""
        if not session.isdecimal():
            return False
        found = await self._ask(SESSION_EXISTS, int(session), started_ms)
        return None if found is None else bool(found)

    async def runs_session(self, process: int) -> bool:
        """Check whether a session with that process ID exists, regardless of its start time."""
        return bool(await self._ask("select 1 from pg_stat_activity where pid = $1", process))

    async def is_waiting(self, process: int) -> bool:
        """Check whether the session with that process ID waits for a lock."""
        return bool(
            await self._ask("select 1 from pg_locks where pid = $1 and not granted", process)
        )

    async def log_off(self, role: str) -> None:
        """Terminate all sessions of a database role."""
        await self._ask(
            "select pg_terminate_backend(pid) from pg_stat_activity where usename = $1", role
        )

    async def resize_cache(self, megabytes: str) -> bool | None:
        """Set the cache's memory limit. Return success, or None if the size is not allowed."""
        if not megabytes.isdecimal() or not CACHE_MB <= int(megabytes) <= MAX_CACHE_MB:
            return None
        done = await self._redis.resize(int(megabytes))
        await self.poll_cache()
        return done and self._cache_mb == int(megabytes)

    async def flush_cache(self) -> bool:
        """Empty the cache."""
        done = await self._redis.flush()
        await self.poll_cache()
        return done

    async def _ask(self, statement: str, *arguments: int | str) -> list[Any] | None:
        """Run a statement and return its rows, or None if it fails or times out."""
        import asyncpg  # Imported late, so that the orchestrator can start other processes first.

        async with self._request_lock:
            try:
                async with asyncio.timeout(QUERY_TIMEOUT_S):
                    if self._connection is None or self._connection.is_closed():
                        self._connection = await self._postgres.connect()
                    return list(await self._connection.fetch(statement, *arguments))
            except OSError, asyncpg.PostgresError, asyncpg.InterfaceError:
                self.close()
                return None

    def close(self) -> None:
        """Close the connection to PostgreSQL."""
        if self._connection is not None:
            self._connection.terminate()
            self._connection = None


def _ms(at: datetime) -> int:
    return int(at.timestamp() * 1_000)
