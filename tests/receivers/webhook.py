"""A Standard Webhooks receiver, written from the specification and not from our sender."""

import base64
import hashlib
import hmac
import time
from collections.abc import Callable
from typing import Any

from aiohttp import web

from tests.receivers.faults import Faults

SECRET = "whsec_" + base64.b64encode(b"t" * 32).decode()


class Webhook:
    """The received events with a valid signature, deduplicated by ID."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.events: dict[str, dict[str, Any]] = {}
        self.repeats = 0
        self.faults = Faults()
        self.now_s: Callable[[], float] = time.time
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        app.router.add_post("/hook/{secret}", self._take)

    async def _take(self, request: web.Request) -> web.Response:
        if refused := self.faults.refused():
            return refused
        id_, stamp = request.headers["webhook-id"], request.headers["webhook-timestamp"]
        body = await request.read()
        key = base64.b64decode(SECRET.removeprefix("whsec_"))
        right = hmac.new(key, f"{id_}.{stamp}.".encode() + body, hashlib.sha256).digest()
        signed = request.headers["webhook-signature"].split()
        if f"v1,{base64.b64encode(right).decode()}" not in signed or "." in id_:
            return web.Response(status=401)
        if abs(self.now_s() - int(stamp)) > 300:
            return web.Response(status=400)
        self.repeats += id_ in self.events
        event = await request.json()
        self.events.setdefault(id_, event)
        self._on_change(f"{event['type']} {event['data']['headline']}")
        await self.faults.lose(request)
        return web.Response(status=204)
