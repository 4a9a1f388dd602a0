"""Delivery faults between sending a notification and its acknowledgement."""

import asyncio
from collections import deque

from aiohttp import web

LOST = "lost"
"""The request takes effect, but the response is lost."""


class Faults:
    """Faults for the next requests, in order. Later requests succeed."""

    def __init__(self) -> None:
        self.waiting: deque[int | str] = deque()
        self.is_down = False

    def refused(self) -> web.Response | None:
        """Return the error response for a rejected request, or None if it is accepted."""
        if self.is_down:
            return web.Response(status=503)
        if self.waiting and isinstance(self.waiting[0], int):
            status = int(self.waiting.popleft())
            return web.Response(
                status=status, headers={"Retry-After": "1"} if status == 429 else {}
            )
        return None

    async def lose(self, request: web.Request) -> None:
        """Close the connection if the response is to be lost."""
        if self.waiting and self.waiting[0] == LOST:
            self.waiting.popleft()
            assert request.transport is not None
            request.transport.abort()
            await asyncio.sleep(0.05)
