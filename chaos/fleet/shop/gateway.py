"""The gateway service: the shop's entry point for customers."""

from collections.abc import Collection, Iterable

import msgspec
from aiohttp import web

from chaos.fleet.calls import ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.shop.order import ShopOrder, parse_item, parse_order
from chaos.fleet.shop.stage import REQUEST_ID_KEY
from chaos.fleet.wiring import Wiring


class CartEntry(msgspec.Struct, frozen=True):
    """The entry that the gateway sends to the cart service."""

    item: int


class GatewayService:
    """Handles ``GET /browse/N`` and ``POST /checkout``."""

    background = None

    def __init__(self, caller: ShopServiceClient) -> None:
        """Store the HTTP client with which the gateway calls the other services."""
        self._caller = caller

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (web.get("/browse/{item}", self._browse), web.post("/checkout", self._checkout))

    async def open(self) -> None:
        """Do nothing, because the gateway has no database."""

    async def close(self) -> None:
        """Do nothing, because the gateway has no database."""

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Do nothing, because the gateway has no database."""

    async def _browse(self, request: web.Request) -> web.Response:
        item = parse_item(request)
        found = await self._caller.get("catalog", f"/items/{item}", request[REQUEST_ID_KEY])
        return web.json_response({"item": item, "price": found.price})

    async def _checkout(self, request: web.Request) -> web.Response:
        order = parse_order(await request.read())
        request_id = request[REQUEST_ID_KEY]
        found = await self._caller.get("catalog", f"/items/{order.item}", request_id)
        basket = CartEntry(order.item)
        await self._caller.post("cart", f"/carts/{order.customer}", request_id, basket)
        priced = ShopOrder(order.order, order.item, order.customer, found.price)
        done = await self._caller.post("orders", "/orders", request_id, priced)
        return web.json_response({"order": order.order, "state": done.state})


def open_part(_: Wiring, caller: ShopServiceClient, __: ShopServiceLog) -> GatewayService:
    """Create the gateway service's business logic."""
    return GatewayService(caller)
