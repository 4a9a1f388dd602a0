"""The inventory service. A reservation and its stock update are one transaction."""

import asyncio
from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import CallDeclined, CallFailed, ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.order import parse_item, parse_order
from chaos.fleet.shop.store import ConstraintViolation, ShopDatabaseClient
from chaos.fleet.wiring import Wiring

RELEASE_EVERY_S = 5.0

RESERVE = """
with placed as (
    insert into reservations (order_id, item) values ($1, $2)
    on conflict (order_id) do nothing returning item
)
update items set stock = stock - 1 where id = (select item from placed) returning stock
"""
RELEASE = """
with gone as (
    delete from reservations r using orders o
    where o.id = r.order_id and o.state = 'cancelled' returning r.item
)
update items i set stock = i.stock + g.n
from (select item, count(*) as n from gone group by item) g where i.id = g.item
returning i.id
"""


class InventoryService:
    """Handles ``POST /reservations`` and ``GET /stock/N``."""

    def __init__(self, store: ShopDatabaseClient, log: ShopServiceLog) -> None:
        self._store = store
        self._log = log

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (web.post("/reservations", self._reserve), web.get("/stock/{item}", self._stock))

    async def open(self) -> None:
        """Open the database connection pool."""
        await self._store.open()

    async def close(self) -> None:
        """Close the database connections."""
        await self._store.close()

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to ``database``. Use the standby network route if ``standby`` lists PostgreSQL."""
        await self._store.use(database, standby)

    async def _reserve(self, request: web.Request) -> web.Response:
        order = parse_order(await request.read())
        try:
            await self._store.row(RESERVE, order.order, order.item)
        except ConstraintViolation as error:
            # Stock cannot fall below zero, so for a sold-out item the reservation is rolled back
            # too.
            raise CallDeclined(f"not reserved: {error}") from None
        return web.json_response({"state": "reserved"})

    async def _stock(self, request: web.Request) -> web.Response:
        row = await self._store.row("select stock from items where id = $1", parse_item(request))
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"stock": row["stock"]})

    async def background(self) -> None:
        """Periodically release the stock that is reserved for cancelled orders."""
        while True:
            await asyncio.sleep(RELEASE_EVERY_S)
            try:
                for _ in await self._store.rows(RELEASE):
                    self._log.write("info", "reservations released")
            except CallFailed as error:
                self._log.write(
                    "warning", "releasing failed", callee=error.callee, reason=error.reason
                )


def open_part(wiring: Wiring, _: ShopServiceClient, log: ShopServiceLog) -> InventoryService:
    """Create the inventory service's business logic."""
    return InventoryService(ShopDatabaseClient("inventory", wiring), log)
