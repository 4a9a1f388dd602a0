"""The catalog service: the shop's items and their prices."""

from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.order import parse_item
from chaos.fleet.shop.store import ShopDatabaseClient
from chaos.fleet.wiring import Wiring


class CatalogService:
    """Handles ``GET /items/N``."""

    background = None

    def __init__(self, store: ShopDatabaseClient) -> None:
        self._store = store

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (web.get("/items/{item}", self._item),)

    async def open(self) -> None:
        """Open the database connection pool."""
        await self._store.open()

    async def close(self) -> None:
        """Close the database connections."""
        await self._store.close()

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to ``database``. Use the standby network route if ``standby`` lists PostgreSQL."""
        await self._store.use(database, standby)

    async def _item(self, request: web.Request) -> web.Response:
        item = parse_item(request)
        row = await self._store.row("select name, price from items where id = $1", item)
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"item": item, "name": row["name"], "price": row["price"]})


def open_part(wiring: Wiring, _: ShopServiceClient, __: ShopServiceLog) -> CatalogService:
    """Create the catalog service's business logic."""
    return CatalogService(ShopDatabaseClient("catalog", wiring))
