"""A fake Discord with one channel, the API's limits and errors, and the gateway for clicks."""

import itertools
import re
from collections.abc import Callable
from typing import Any

from aiohttp import WSMsgType, web

from tests.receivers.faults import Faults

TOKEN, CHANNEL = "discord-test", "424242424242424242"
LIVE = re.compile(r"(?<!\\)(<[@#:t]|@everyone|@here|\[[^]]*\]\()|https?://")


class Discord:
    """The fake's posted messages and clicks."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.messages: dict[str, dict[str, Any]] = {}
        self.faults = Faults()
        self.link = ""
        """The only link allowed in a message."""
        self.sockets: list[web.WebSocketResponse] = []
        self.callbacks: list[dict[str, Any]] = []
        self.beats = 0
        self.beats_every_ms = 41_250
        self.connections_left = 1_000
        self.takes_connections = True
        self.not_taken = 0
        self.may_read = True
        self.mention = ""
        """The only mention that a message may begin with."""
        self.may_mention = True
        """Whether the bot may mention users. If not, a mention is accepted and ignored."""
        self._nonces: dict[str, str] = {}
        self._numbers = itertools.count(1)
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        route = "/discord/channels/{channel}/messages"
        app.router.add_post(route, self._post)
        app.router.add_get(route, self._list)
        app.router.add_patch(route + "/{id}", self._change)
        app.router.add_get("/discord/gateway/bot", self._gateway)
        app.router.add_post("/discord/interactions/{id}/{token}/callback", self._callback)
        app.router.add_get("/discord-link/", self._link)

    @property
    def roots(self) -> list[dict[str, Any]]:
        return [it for it in self.messages.values() if "message_reference" not in it]

    @property
    def replies(self) -> list[dict[str, Any]]:
        return [it for it in self.messages.values() if "message_reference" in it]

    def _refused(self, request: web.Request) -> web.Response | None:
        if request.headers.get("Authorization") != f"Bot {TOKEN}":
            return _error(401, 0)
        if not request.headers.get("User-Agent", "").startswith("DiscordBot ("):
            return web.Response(status=403, text="error code: 1010")
        if request.match_info["channel"] != CHANNEL:
            return _error(404, 10_003)
        refused = self.faults.refused() if request.method != "GET" else None
        if refused is not None and refused.status == 429:
            error_body = {
                "message": "You are being rate limited.",
                "retry_after": 1.337,
                "global": False,
            }
            return web.json_response(error_body, status=429, headers={"Retry-After": "2"})
        return refused

    async def _post(self, request: web.Request) -> web.Response:
        if refused := self._refused(request):
            return refused
        given = await request.json()
        if objection := _objection(given, self.link, self.mention):
            return objection
        nonce = given.get("nonce", "")
        assert len(nonce) <= 25, "too long a nonce"
        if given.get("enforce_nonce") and nonce in self._nonces:
            before = self._nonces[nonce]
            return web.json_response({**self.messages.get(before, {}), "id": before})
        number = str(10**18 + next(self._numbers))
        self._nonces[nonce] = number
        self.messages[number] = {**given, "id": number, **self._mentioned(given)}
        self._on_change(f"discord  {given['content']}")
        await self.faults.lose(request)
        return web.json_response(self.messages[number])

    def _mentioned(self, given: dict[str, Any]) -> dict[str, object]:
        """Return the fields in which Discord reports whom a message notifies."""
        allowed = given["allowed_mentions"] if self.may_mention else {}
        roles = [it for it in allowed.get("roles", []) if f"<@&{it}>" in given["content"]]
        has_everyone = re.search(r"(?<!\\)@(here|everyone)", given["content"]) is not None
        is_everyone = has_everyone and "everyone" in allowed.get("parse", [])
        return {"mention_roles": roles, "mention_everyone": is_everyone}

    def forget_nonces(self) -> None:
        """Expire all nonces. Discord keeps them for a few minutes."""
        self._nonces.clear()

    async def _list(self, request: web.Request) -> web.Response:
        if refused := self._refused(request):
            return refused
        assert 1 <= int(request.query.get("limit", 50)) <= 100
        newest = list(self.messages.values())[::-1][: int(request.query.get("limit", 50))]
        return web.json_response(newest if self.may_read else [])

    async def _change(self, request: web.Request) -> web.Response:
        if refused := self._refused(request):
            return refused
        message, given = self.messages.get(request.match_info["id"]), await request.json()
        if message is None:
            return _error(404, 10_008)
        if objection := _objection(given, self.link):
            return objection
        message |= given
        self._on_change(f"discord  changed: {given['content']}")
        await self.faults.lose(request)
        return web.json_response(message)

    # --- clicks ---------------------------------------------------------------------------------

    async def _gateway(self, request: web.Request) -> web.Response:
        limit = {"total": 1000, "remaining": self.connections_left, "reset_after": 60_000}
        url = f"ws://{request.host}/discord-link"
        return web.json_response({"url": url, "shards": 1, "session_start_limit": limit})

    async def _link(self, request: web.Request) -> web.StreamResponse:
        assert request.query["v"] == "10"
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        await socket.send_json({"op": 10, "d": {"heartbeat_interval": self.beats_every_ms}})
        async for message in socket:
            assert message.type is WSMsgType.TEXT
            payload = message.json()
            if payload["op"] == 1:
                self.beats += 1
                await socket.send_json({"op": 11})
            elif payload["op"] == 2:
                if payload["d"]["token"] != TOKEN:
                    await socket.close(code=4004, message=b"Authentication failed.")
                    break
                if not self.takes_connections:
                    self.not_taken += 1
                    await socket.send_json({"op": 9, "d": False})
                    continue
                await socket.send_json({"op": 0, "s": 1, "t": "READY", "d": {"v": 10}})
                self.sockets.append(socket)
        return socket

    async def _callback(self, request: web.Request) -> web.Response:
        self.callbacks.append(await request.json())
        return web.Response(status=204)

    async def click(self, action: str, channel: str = CHANNEL, text: str = "") -> None:
        """Click the button that starts with ``action``, or submit its form with ``text``."""
        (row,) = self.roots[-1]["components"]
        (custom,) = [
            it["custom_id"] for it in row["components"] if it["custom_id"].startswith(action)
        ]
        field = {"type": 4, "custom_id": "note", "value": text}
        filled = {"components": [{"type": 1, "components": [field]}]} if text else {}
        happened = {
            "id": str(next(self._numbers)),
            "token": "t",
            "type": 5 if text else 3,
            "channel_id": channel,
            "member": {"user": {"id": "7", "username": "ana"}},
            "data": {"custom_id": custom, **filled},
        }
        payload = {"op": 0, "s": 2, "t": "INTERACTION_CREATE", "d": happened}
        await self.sockets[-1].send_json(payload)


def _error(status: int, code: int) -> web.Response:
    return web.json_response({"message": "no", "code": code}, status=status)


def _objection(given: dict[str, Any], link: str, mention: str = "") -> web.Response | None:
    """Return the error response if a message violates Discord's limits."""
    if not 0 < len(given["content"]) <= 2_000:
        return _error(400, 50_035)
    allowed, content = given["allowed_mentions"], given["content"]
    if "roles" in allowed and "roles" in allowed["parse"]:
        return _error(400, 50_035)
    if mention and content.startswith(mention):
        content = content.removeprefix(mention)
    else:
        assert allowed == {"parse": []}, "somebody could be called"
    if found := LIVE.search(content.replace(link or "\0", "")):
        raise AssertionError(f"{found[0]} would come to life")
    for row in given.get("components", []):
        if len(row["components"]) > 5:
            return _error(400, 50_035)
        for button in row["components"]:
            if len(button["custom_id"]) > 100 or len(button["label"]) > 80:
                return _error(400, 50_035)
    return None
