"""The payments service: charges each order once, even if the request is repeated."""

from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.order import parse_order
from chaos.fleet.shop.store import ShopDatabaseClient
from chaos.fleet.wiring import Wiring

CHARGE = "insert into charges (order_id, amount) values ($1, $2) on conflict do nothing"


class PaymentsService:
    """Handles ``POST /charges`` and ``GET /charges/ORDER``."""

    background = None

    def __init__(self, store: ShopDatabaseClient) -> None:
        self._store = store

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (web.post("/charges", self._charge), web.get("/charges/{order}", self._show))

    async def open(self) -> None:
        """Open the database connection pool."""
        await self._store.open()

    async def close(self) -> None:
        """Close the database connections."""
        await self._store.close()

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to ``database``. Use the standby network route if ``standby`` lists PostgreSQL."""
        await self._store.use(database, standby)

    async def _charge(self, request: web.Request) -> web.Response:
        order = parse_order(await request.read())
        await self._store.row(CHARGE, order.order, order.price)
        return web.json_response({"state": "charged"})

    async def _show(self, request: web.Request) -> web.Response:
        name = request.match_info["order"]
        row = await self._store.row("select amount from charges where order_id = $1", name)
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"price": row["amount"]})


def open_part(wiring: Wiring, _: ShopServiceClient, __: ShopServiceLog) -> PaymentsService:
    """Create the payments service's business logic."""
    return PaymentsService(ShopDatabaseClient("payments", wiring))
