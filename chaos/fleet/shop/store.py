"""A shop service's PostgreSQL client, with timeouts and tolerance of database outages."""

import asyncio
from collections.abc import Collection
from typing import Any

import asyncpg

from chaos.fleet.calls import CallFailed
from chaos.fleet.wiring import DATABASE, LOOPBACK, Wiring

MAX_CONNECTIONS = 4
TIMEOUT_S = 1.0

Row = Any
"""An asyncpg row. asyncpg has no type hints."""


class ConstraintViolation(Exception):
    """The database rejected a statement because it violates an integrity constraint."""


class ShopDatabaseClient:
    """One service's small PostgreSQL connection pool, which goes through the link proxy."""

    def __init__(self, service: str, wiring: Wiring) -> None:
        """Use the link from ``service`` to PostgreSQL, without connecting yet."""
        self._wiring = wiring
        self._port = wiring.link(service, "postgres")
        self._password = wiring.postgres_password
        self._role = service
        self._database = DATABASE
        self._pool: Any = None  # asyncpg has no types

    async def open(self) -> None:
        """Create the pool, which connects on first use."""
        self._pool = await self._connected()

    async def use(self, database: str, standby: Collection[str] = ()) -> None:
        """Switch to ``database``, or to the shop's default database if it is empty.

        Connect through the standby network route if ``standby`` lists PostgreSQL.
        """
        target = (database or DATABASE, self._wiring.link(self._role, "postgres", standby))
        if target != (self._database, self._port):
            self._database, self._port = target
            former, self._pool = self._pool, await self._connected()
            try:
                async with asyncio.timeout(2 * TIMEOUT_S):
                    await former.close()  # Waits for running queries to finish.
            except TimeoutError:
                former.terminate()

    async def _connected(self) -> Any:  # noqa: ANN401 -- asyncpg has no types
        return await asyncpg.create_pool(
            host=LOOPBACK,
            port=self._port,
            user=self._role,
            database=self._database,
            password=self._password,
            ssl=False,
            min_size=0,
            max_size=MAX_CONNECTIONS,
            max_inactive_connection_lifetime=60,
            timeout=TIMEOUT_S,
            command_timeout=TIMEOUT_S,
        )

    async def row(self, statement: str, *arguments: object) -> Row | None:
        """Run one statement as one transaction and return its first row, if any.

        Raises:
            CallFailed: The database is unreachable, too slow or failing.
            ConstraintViolation: The statement violates an integrity constraint.
        """
        rows = await self.rows(statement, *arguments)
        return rows[0] if rows else None

    async def rows(self, statement: str, *arguments: object) -> list[Row]:
        """Run one statement and return all rows. Raises the same errors as ``row``."""
        try:
            async with self._pool.acquire(timeout=TIMEOUT_S) as connection:
                return list(await connection.fetch(statement, *arguments))
        except asyncpg.IntegrityConstraintViolationError as error:
            raise ConstraintViolation(type(error).__name__) from None
        except asyncpg.InvalidAuthorizationSpecificationError as error:
            raise CallFailed("postgres", "connection failed", str(error)) from None
        except TimeoutError:
            raise CallFailed("postgres", "timed out") from None
        except asyncpg.PostgresError, asyncpg.InterfaceError, OSError:
            raise CallFailed("postgres", "connection failed") from None

    async def close(self) -> None:
        """Close the connections without waiting for running queries."""
        if self._pool is not None:
            self._pool.terminate()
