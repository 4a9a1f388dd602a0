"""The cart service: stores each customer's recent items in Redis, with an expiry."""

from collections.abc import Collection, Iterable

import redis.asyncio
from aiohttp import web
from redis.exceptions import RedisError

from chaos.fleet.calls import CallFailed, ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.wiring import LOOPBACK, Wiring

MAX_ENTRIES = 20
CART_TTL_S = 600
MAX_CONNECTIONS = 8
MAX_BODY_BYTES = 1_024
DEFAULT_DATABASE = "0"


class CartService:
    """Handles ``GET`` and ``POST /carts/CUSTOMER``."""

    background = None

    def __init__(self, wiring: Wiring) -> None:
        """Prepare a Redis client that connects through the proxy between the cart service and Redis."""
        self._wiring = wiring
        self._database = DEFAULT_DATABASE
        self._port = wiring.link("cart", "redis")
        self._redis = self._connected()

    def _connected(self) -> redis.asyncio.Redis:
        return redis.asyncio.Redis(
            host=LOOPBACK,
            port=self._port,
            db=int(self._database),
            password=self._wiring.redis_password,
            socket_timeout=1.0,
            socket_connect_timeout=1.0,
            max_connections=MAX_CONNECTIONS,
        )

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        return (
            web.get("/carts/{customer:[a-z0-9-]{1,40}}", self._show),
            web.post("/carts/{customer:[a-z0-9-]{1,40}}", self._add),
        )

    async def open(self) -> None:
        """Do nothing, because the Redis client connects on first use."""

    async def close(self) -> None:
        """Close the Redis connections."""
        await self._redis.aclose()

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to the Redis database with the given number.

        Connect through the backup network route if Redis is listed in ``standby``.
        """
        target = (database or DEFAULT_DATABASE, self._wiring.link("cart", "redis", standby))
        if target != (self._database, self._port):
            self._database, self._port = target
            former, self._redis = self._redis, self._connected()
            await former.aclose()

    async def _show(self, request: web.Request) -> web.Response:
        name = f"cart:{request.match_info['customer']}"
        try:
            length = await self._redis.llen(name)
        except TimeoutError:
            raise CallFailed("redis", "timed out") from None
        except RedisError, OSError:
            raise CallFailed("redis", "connection failed") from None
        return web.json_response({"entries": length})

    async def _add(self, request: web.Request) -> web.Response:
        entry = await request.read()
        if len(entry) > MAX_BODY_BYTES:
            raise web.HTTPRequestEntityTooLarge(MAX_BODY_BYTES, len(entry))
        name = f"cart:{request.match_info['customer']}"
        try:
            async with self._redis.pipeline(transaction=False) as pipeline:
                pipeline.lpush(name, entry)
                pipeline.ltrim(name, 0, MAX_ENTRIES - 1)
                pipeline.expire(name, CART_TTL_S)
                await pipeline.execute()
        except TimeoutError:
            raise CallFailed("redis", "timed out") from None
        except RedisError, OSError:
            raise CallFailed("redis", "connection failed") from None
        return web.json_response({"state": "kept"})


def open_part(wiring: Wiring, _: ShopServiceClient, __: ShopServiceLog) -> CartService:
    """Create the cart service's business logic."""
    return CartService(wiring)
