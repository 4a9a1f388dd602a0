"""The payments service: charges each order once, even if the request is repeated."""

from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import Caller
from chaos.fleet.service_log import Logbook
from chaos.fleet.shop.order import order_in
from chaos.fleet.shop.store import Store
from chaos.fleet.wiring import Wiring

CHARGE = "insert into charges (order_id, amount) values ($1, $2) on conflict do nothing"


class Payments:
    """Handles ``POST /charges`` and ``GET /charges/ORDER``."""

    background = None

    def __init__(self, store: Store) -> None:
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
        """Switch to ``database``, and to the route that ``standby`` selects."""
        await self._store.use(database, standby)

    async def _charge(self, request: web.Request) -> web.Response:
        order = order_in(await request.read())
        await self._store.row(CHARGE, order.order, order.price)
        return web.json_response({"state": "charged"})

    async def _show(self, request: web.Request) -> web.Response:
        name = request.match_info["order"]
        row = await self._store.row("select amount from charges where order_id = $1", name)
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"price": row["amount"]})


def open_part(wiring: Wiring, _: Caller, __: Logbook) -> Payments:
    """Create the payments service's business logic."""
    return Payments(Store("payments", wiring))
