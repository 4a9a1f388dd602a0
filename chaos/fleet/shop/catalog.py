"""The catalog service: the shop's items and their prices."""

from collections.abc import Collection, Iterable

from aiohttp import web

from chaos.fleet.calls import Caller
from chaos.fleet.service_log import Logbook
from chaos.fleet.shop.order import item_of
from chaos.fleet.shop.store import Store
from chaos.fleet.wiring import Wiring


class Catalog:
    """Handles ``GET /items/N``."""

    background = None

    def __init__(self, store: Store) -> None:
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
        """Switch to ``database``, and to the route that ``standby`` selects."""
        await self._store.use(database, standby)

    async def _item(self, request: web.Request) -> web.Response:
        item = item_of(request)
        row = await self._store.row("select name, price from items where id = $1", item)
        if row is None:
            raise web.HTTPNotFound
        return web.json_response({"item": item, "name": row["name"], "price": row["price"]})


def open_part(wiring: Wiring, _: Caller, __: Logbook) -> Catalog:
    """Create the catalog service's business logic."""
    return Catalog(Store("catalog", wiring))
