"""Implementation of ``chaos.faults.internal_target.InternalFaultTarget`` for the demo shop."""

import asyncio
import time
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from chaos.fleet.direct_http import get_status
from chaos.fleet.service_manager import ShopServiceManager
from chaos.fleet.shop.order import ITEM_COUNT
from chaos.fleet.shop.tables import EXTERNAL_ROLE, ROLES
from chaos.fleet.stores import UNRESERVED_CONNECTIONS

FILLER_KEY_PREFIX = "export:"
"""Key prefix of the entries that fill the cache."""
FILLER_ENTRY_BYTES = 1 << 20
MAX_FILLER_ENTRIES = 1_024
LOCK_TIMEOUT_S = 5.0
MAX_TAKEN_CONNECTIONS = UNRESERVED_CONNECTIONS
MIN_TAKEN_CONNECTIONS = MAX_TAKEN_CONNECTIONS - 7
"""With this many connections taken, too few remain for the four services that need them."""
TAKING_ROUNDS = 3
REFUSAL_TIMEOUT_S = 3.0
OVERLOAD_CHECKS = 3


READ_ONLY_PATHS = {
    "gateway": f"/browse/{ITEM_COUNT}",
    "catalog": f"/items/{ITEM_COUNT}",
    "cart": "/carts/nobody",
    "orders": "/orders/none",
    "payments": "/charges/none",
    "inventory": f"/stock/{ITEM_COUNT}",
}
"""A request path without side effects for each service. A 404 response counts as success."""


async def _change_schema(connection: Any, table: str) -> None:  # noqa: ANN401 -- asyncpg has no types
    """Run a statement that needs an exclusive lock on ``table`` and changes nothing, then disconnect."""
    import asyncpg

    try:
        with suppress(OSError, asyncpg.PostgresError, asyncpg.InterfaceError):
            await connection.execute(f"alter table {table} drop column if exists legacy_note")
    finally:
        connection.terminate()


class ShopInternalFaultTarget:
    """Fault operations on the demo shop's configuration, database sessions and cache."""

    def __init__(self, floor: ShopServiceManager) -> None:
        """Store the manager of the demo shop's services, which the faults act on."""
        self._inside = floor
        self._sessions: dict[str, Any] = {}  # asyncpg has no types
        self._schema_changes: set[asyncio.Task[None]] = set()
        self._outsiders: list[Any] = []

    # --- settings -------------------------------------------------------------------------------

    def configuration(self, service: str) -> str:
        """Return the name of the service's live configuration."""
        return self._inside.tunings.of(service).settings

    async def configure(self, service: str, name: str) -> bool:
        """Load a configuration into the service. Return whether the service applied it."""
        return await self._inside.tunings.configure(service, name) is True

    async def burden(self, service: str, provider_ms: int) -> None:
        """Slow down the simulated third-party API that the service calls.

        The API then handles one request at a time and takes ``provider_ms`` for each.
        """
        await self._inside.provider.take(service, provider_ms)
        has_provider = provider_ms > 0
        if self._inside.tunings.of(service).has_provider != has_provider:
            await self._inside.tunings.change(
                service, lambda it: replace(it, has_provider=has_provider)
            )

    async def insist(self, caller: str, retries: int) -> None:
        """Set how many times ``caller`` retries a failed request to another service."""
        await self._inside.tunings.change(caller, lambda it: replace(it, retries=retries))

    async def answers_late(self, service: str) -> bool:
        """Check whether the service rejects test requests or delays them past its callers' timeout."""
        slot = self._inside.slot(service)
        if slot is None:
            return False
        for _ in range(OVERLOAD_CHECKS):
            try:
                if await get_status(slot.port, READ_ONLY_PATHS[service]) < 500:
                    return False
            except OSError:
                continue
        return True

    # --- sessions -------------------------------------------------------------------------------

    async def lock(self, table: str) -> bool:
        """Make all queries on a table wait behind a forgotten transaction. Return whether they do.

        A report reads the table and never commits. A schema change then waits for the report, and
        every later query waits for the schema change.
        """
        if not table.isidentifier():
            return False
        await self.unlock(table)
        self._sessions[table] = report = await self._inside.postgres.connect(user=EXTERNAL_ROLE)
        await report.execute("set application_name = 'sales-report'; begin")
        await report.execute(f"select count(*) from {table}", timeout=LOCK_TIMEOUT_S)  # noqa: S608
        migration = await self._inside.postgres.connect()
        pid = migration.get_server_pid()
        change = asyncio.create_task(_change_schema(migration, table))
        self._schema_changes.add(change)
        change.add_done_callback(self._schema_changes.discard)
        deadline = time.monotonic() + LOCK_TIMEOUT_S
        while not await self._inside.keeper.is_waiting(pid):
            if change.done() or time.monotonic() > deadline:
                return False
            await asyncio.sleep(0.05)
        return True

    async def locked(self, table: str) -> bool:
        """Check whether the session that locked ``table`` still exists."""
        connection = self._sessions.get(table)
        if connection is None or connection.is_closed():
            return False
        return await self._inside.keeper.runs_session(connection.get_server_pid())

    async def unlock(self, table: str) -> None:
        """End the session that locked ``table``."""
        connection = self._sessions.pop(table, None)
        if connection is not None:
            connection.terminate()

    async def take_connections(self) -> None:
        """Open as many sessions as the database allows, as a client outside the shop."""
        await self._take_all()
        # The services take the remaining connections, which can be slow on a busy machine. There is
        # no event for this, so poll.
        deadline = time.monotonic() + REFUSAL_TIMEOUT_S
        while not await self.turned_away() and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    async def _take_all(self) -> None:
        import asyncpg

        for role in ROLES * TAKING_ROUNDS:
            if len(self._outsiders) >= MIN_TAKEN_CONNECTIONS:
                return  # Stop here, so that ending these sessions fixes the fault for good.
            await self._inside.keeper.log_off(role)
            # Race the service for the connections that were just freed.
            while len(self._outsiders) < MAX_TAKEN_CONNECTIONS:
                try:
                    self._outsiders.append(await self._inside.postgres.connect(user=EXTERNAL_ROLE))
                except asyncpg.TooManyConnectionsError:
                    break

    async def turned_away(self) -> bool:
        """Check whether the database has no connections left for services."""
        import asyncpg

        try:
            connection = await self._inside.postgres.connect(user=ROLES[0])
        except asyncpg.TooManyConnectionsError:
            return True
        except OSError, asyncpg.PostgresError:
            return False
        connection.terminate()
        return False

    async def give_connections_back(self) -> None:
        """Close the sessions that ``take_connections`` opened."""
        for connection in self._outsiders:
            connection.terminate()
        self._outsiders.clear()

    # --- accounts -------------------------------------------------------------------------------

    async def expire(self, service: str) -> None:
        """Expire the service's database password and end its sessions."""
        await self._until(service, "2000-01-01")
        await self._inside.keeper.log_off(service)

    async def expired(self, service: str) -> bool:
        """Check whether the database rejects the service's password."""
        import asyncpg

        try:
            connection = await self._inside.postgres.connect(user=service)
        except asyncpg.InvalidAuthorizationSpecificationError:
            return True
        except OSError, asyncpg.PostgresError:
            return False
        connection.terminate()
        return False

    async def renew(self, service: str) -> None:
        """Make the service's expired password valid again."""
        await self._until(service, "infinity")

    async def _until(self, service: str, end: str) -> None:
        if service not in ROLES:
            return
        connection = await self._inside.postgres.connect()
        try:
            await connection.execute(f"alter role {service} valid until '{end}'")
        finally:
            connection.terminate()

    # --- the cache ------------------------------------------------------------------------------

    async def fill_cache(self) -> None:
        """Write to the cache until it is full."""
        for number in range(MAX_FILLER_ENTRIES):
            # SETRANGE is a short command, so Redis accepts it, but it allocates enough to exceed
            # the limit.
            words = ("SETRANGE", f"{FILLER_KEY_PREFIX}{number}", str(FILLER_ENTRY_BYTES), "x")
            if not (await self._inside.redis.send(*words) or b"-").startswith(b":"):
                break

    async def cache_refuses(self) -> bool:
        """Check whether the cache rejects writes."""
        answer = await self._inside.redis.send("SET", f"{FILLER_KEY_PREFIX}last", "x", "PX", "1")
        return answer is not None and answer.startswith(b"-OOM")

    async def empty_filling(self) -> None:
        """Delete the entries that ``fill_cache`` wrote."""
        for first in range(0, MAX_FILLER_ENTRIES, 512):
            names = [f"{FILLER_KEY_PREFIX}{number}" for number in range(first, first + 512)]
            await self._inside.redis.send("DEL", *names)
