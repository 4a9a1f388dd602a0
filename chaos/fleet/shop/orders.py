"""The orders service: confirms an order once it is reserved and paid, even across crashes.

The customer chooses the order ID, so a retry with the same ID never creates a second order. Each
step is one idempotent transaction. The reconciler resumes incomplete orders until they are
confirmed, or cancelled because the item is sold out.
"""

import asyncio
import secrets
from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import CallDeclined, CallFailed, ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.order import ShopOrder, parse_order
from chaos.fleet.shop.stage import REQUEST_ID_KEY
from chaos.fleet.shop.store import ConstraintViolation, ShopDatabaseClient
from chaos.fleet.wiring import Wiring

RECONCILE_EVERY_S = 1.0
ABANDONED_AFTER_S = 3
"""Age at which a pending order counts as abandoned. It exceeds every request timeout."""
RECONCILE_BATCH = 20

OPEN = """
insert into orders (id, item, state) values ($1, $2, 'pending')
on conflict (id) do update set id = excluded.id returning item, state
"""
CONFIRM = """
update orders set state = 'confirmed' where id = $1 and state = 'pending'
and exists (select 1 from reservations where order_id = $1)
and exists (select 1 from charges where order_id = $1)
returning state
"""
CANCEL = """
update orders set state = 'cancelled' where id = $1 and state = 'pending'
and not exists (select 1 from reservations where order_id = $1)
"""
ABANDONED = """
select o.id, o.item, i.price from orders o join items i on i.id = o.item
where o.state = 'pending' and o.created_at < now() - $1 * interval '1 second'
order by o.created_at limit $2
"""


class OrdersService:
    """Handles ``POST /orders`` and ``GET /orders/ID``."""

    def __init__(
        self, store: ShopDatabaseClient, caller: ShopServiceClient, log: ShopServiceLog
    ) -> None:
        """Store the database client for orders, and the HTTP client for calling inventory and payments."""
        self._store = store
        self._caller = caller
        self._log = log

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (web.post("/orders", self._place_order), web.get("/orders/{id}", self._show))

    async def open(self) -> None:
        """Open the database connection pool."""
        await self._store.open()

    async def close(self) -> None:
        """Close the database connections."""
        await self._store.close()

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to ``database``. Use the standby network route if ``standby`` lists PostgreSQL."""
        await self._store.use(database, standby)

    async def _show(self, request: web.Request) -> web.Response:
        name = request.match_info["id"]
        row = await self._store.row("select state from orders where id = $1", name)
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"state": row["state"]})

    async def _place_order(self, request: web.Request) -> web.Response:
        order = parse_order(await request.read())
        try:
            row = await self._store.row(OPEN, order.order, order.item)
        except ConstraintViolation as error:
            raise CallDeclined(f"no such item: {error}") from None
        if row is None or row["item"] != order.item:
            raise CallDeclined("this id belongs to another order")
        state = row["state"]
        if state == "pending":
            state = await self._advance(order, request[REQUEST_ID_KEY])
        if state == "cancelled":
            raise CallDeclined("cancelled")
        return web.json_response({"state": state})

    async def _advance(self, order: ShopOrder, request_id: str) -> str:
        """Reserve, charge and confirm a pending order. Return its resulting state."""
        try:
            await self._caller.post("inventory", "/reservations", request_id, order)
        except CallDeclined:
            await self._store.row(CANCEL, order.order)
            return await self._state(order.order)
        await self._caller.post("payments", "/charges", request_id, order)
        if await self._store.row(CONFIRM, order.order) is not None:
            return "confirmed"
        return await self._state(order.order)

    async def _state(self, name: str) -> str:
        row = await self._store.row("select state from orders where id = $1", name)
        state = "pending" if row is None else str(row["state"])
        if state == "pending":
            raise CallFailed("orders", "still pending")
        return state

    async def background(self) -> None:
        """Periodically finish the orders that were left pending, for example by a crash."""
        while True:
            await asyncio.sleep(RECONCILE_EVERY_S)
            try:
                for row in await self._store.rows(ABANDONED, ABANDONED_AFTER_S, RECONCILE_BATCH):
                    order = ShopOrder(row["id"], row["item"], "", row["price"])
                    state = await self._advance(order, secrets.token_hex(8))
                    self._log.write("info", "order reconciled", state=state)
            except CallFailed as error:
                self._log.write(
                    "warning", "reconciling failed", callee=error.callee, reason=error.reason
                )
            except CallDeclined:
                self._log.write("warning", "reconciling declined")


def open_part(wiring: Wiring, caller: ShopServiceClient, log: ShopServiceLog) -> OrdersService:
    """Create the orders service's business logic."""
    return OrdersService(ShopDatabaseClient("orders", wiring), caller, log)
