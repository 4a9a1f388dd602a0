"""The interface of a shop service's business logic, and the code that loads and runs it."""

import asyncio
import importlib
from collections.abc import Awaitable, Callable, Collection, Iterable
from typing import Protocol, cast

from aiohttp import web

from chaos.fleet.calls import ShopServiceClient
from chaos.fleet.service_log import ShopServiceLog
from chaos.fleet.wiring import Wiring

REQUEST_ID_KEY = "request_id"
"""The key under which a request object stores its request ID."""

Background = Callable[[], Awaitable[None]]


class ShopServiceLogic(Protocol):
    """The business logic of one shop service."""

    def routes(self) -> Iterable[web.RouteDef]:
        """Return the service's HTTP routes."""
        ...

    async def open(self) -> None:
        """Prepare the database client. This must work even if the database is down."""
        ...

    async def close(self) -> None:
        """Close the database connections."""
        ...

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch to ``database``, or to the default database if it is empty.

        A data store listed in ``standby`` is reached through its standby route.
        """
        ...

    @property
    def background(self) -> Background | None:
        """The service's background task, if any, which runs until the service stops."""
        ...


class ShopServiceHost:
    """Runs a service's business logic and its background task."""

    def __init__(self, part: ShopServiceLogic) -> None:
        self._part = part
        self._background: asyncio.Task[None] | None = None

    @classmethod
    def of(
        cls, name: str, wiring: Wiring, caller: ShopServiceClient, log: ShopServiceLog
    ) -> ShopServiceHost:
        """Load the business logic of the shop service ``name``, importing only that service's module."""
        module = importlib.import_module(f"chaos.fleet.shop.{name}")
        return cls(cast(ShopServiceLogic, module.open_part(wiring, caller, log)))

    async def open(self) -> list[web.RouteDef]:
        """Open the database client, start the background task and return the HTTP routes."""
        await self._part.open()
        if self._part.background is not None:
            self._background = asyncio.ensure_future(self._part.background())
        return list(self._part.routes())

    async def use(self, database: str, standby: Collection[str]) -> None:
        """Switch the service to ``database``, or to its default database if that is empty."""
        await self._part.use(database, standby)

    async def close(self) -> None:
        """Stop the background task and close the database client."""
        if self._background is not None:
            self._background.cancel()
            await asyncio.wait([self._background])
        await self._part.close()
