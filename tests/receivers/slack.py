"""A fake Slack with one channel, the API's limits and errors, and the socket for clicks."""

import itertools
import json
import re
import time
from collections.abc import Callable
from typing import Any

from aiohttp import WSMsgType, web

from tests.receivers.faults import Faults

BOT, APP = "xoxb-test", "xapp-test"
TEAM, ITSELF = "T1", "U0"
CHANNEL, NAME = "C0123456", "incidents"
SCOPES = {
    "chat.postMessage": "chat:write",
    "chat.update": "chat:write",
    "conversations.history": "channels:history",
    "conversations.replies": "channels:history",
    "conversations.list": "channels:read",
    "conversations.members": "channels:read",
    "apps.connections.open": "connections:write",
    "views.open": "",
}


class Slack:
    """The fake's posted messages and clicks."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.messages: dict[str, dict[str, Any]] = {}
        self.faults = Faults()
        self.scopes = set(SCOPES.values())
        self.sockets: list[web.WebSocketResponse] = []
        self.acknowledged: list[str] = []
        self.views: list[dict[str, Any]] = []
        self.posts_a_second = 1000
        self.refusals: dict[str, str] = {}
        """The error to return, by API method."""
        self.opened_s: list[float] = []
        """The times at which a socket URL was requested."""
        self.pauses_s: list[int] = []
        """The retry delays returned to the next requests for a socket URL."""
        self.ends_sockets = ""
        """The reason with which every new socket is closed at once, or empty."""
        self.members = ["U7", "U8"]
        self.channels = {NAME: CHANNEL}
        self._newest: list[float] = []
        self._numbers = itertools.count(1)
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        app.router.add_route("*", "/api/{method}", self._call)
        app.router.add_get("/link", self._link)

    @property
    def roots(self) -> list[dict[str, Any]]:
        """Return the channel's top-level messages."""
        return [it for it in self.messages.values() if not it.get("thread_ts")]

    @property
    def replies(self) -> list[dict[str, Any]]:
        return [it for it in self.messages.values() if it.get("thread_ts")]

    async def _call(self, request: web.Request) -> web.StreamResponse:
        method = request.match_info["method"]
        given: dict[str, Any] = dict(request.query)
        if request.can_read_body:
            given |= await request.json()
        if refused := self.faults.refused() if method.startswith("chat.") else None:
            return refused
        wanted = APP if method == "apps.connections.open" else BOT
        if request.headers.get("Authorization") != f"Bearer {wanted}":
            return _error("invalid_auth")
        scope = SCOPES.get(method)
        if scope is None:
            return _error("unknown_method")
        if scope not in self.scopes:
            return web.json_response({"ok": False, "error": "missing_scope", "needed": scope})
        if code := self.refusals.get(method):
            return _error(code)
        answer = getattr(self, "_" + method.replace(".", "_"))(given, request)
        if method.startswith("chat."):
            await self.faults.lose(request)
        return answer

    def _chat_postMessage(self, given: dict[str, Any], _: web.Request) -> web.Response:  # noqa: N802 -- as Slack calls it
        name = given["channel"].lstrip("#")
        channel_id = self.channels.get(name, name)
        if channel_id not in self.channels.values():
            return _error("channel_not_found")
        now_s = time.monotonic()
        self._newest = [it for it in self._newest if now_s - it < 1.0]
        if len(self._newest) >= self.posts_a_second:
            return web.Response(status=429, headers={"Retry-After": "1"})
        self._newest.append(now_s)
        if objection := _objection(given, 40_000):
            return _error(objection)
        if given.get("thread_ts") and given["thread_ts"] not in self.messages:
            return _error("thread_not_found")
        stamp = f"1700000000.{next(self._numbers):06d}"
        self.messages[stamp] = {**given, "ts": stamp, "channel": channel_id}
        self._on_change(f"posted   {_as_seen(given)}")
        return web.json_response({"ok": True, "channel": channel_id, "ts": stamp})

    def _chat_update(self, given: dict[str, Any], _: web.Request) -> web.Response:
        if given["channel"] not in self.channels.values():
            return _error("channel_not_found")
        if self.messages.get(given["ts"], {}).get("channel") != given["channel"]:
            return _error("message_not_found")
        if objection := _objection(given, 4_000):
            return _error(objection)
        self.messages[given["ts"]] |= given
        self._on_change(f"changed  {_as_seen(given)}")
        return web.json_response({"ok": True, "channel": given["channel"], "ts": given["ts"]})

    def _page(self, given: dict[str, Any], found: list[dict[str, Any]]) -> web.Response:
        """Return the requested page of ``found``."""
        if given["channel"] != CHANNEL:
            return _error("channel_not_found")
        if given.get("include_all_metadata") != "true":
            found = [{key: it[key] for key in it if key != "metadata"} for it in found]
        at, limit = int(given.get("cursor") or 0), min(int(given.get("limit") or 100), 999)
        end = at + limit
        more = {"next_cursor": str(end)} if end < len(found) else {}
        answer = {"ok": True, "messages": found[at:end], "has_more": bool(more)}
        return web.json_response({**answer, **({"response_metadata": more} if more else {})})

    def _conversations_history(self, given: dict[str, Any], _: web.Request) -> web.Response:
        return self._page(given, self.roots[::-1])

    def _conversations_replies(self, given: dict[str, Any], _: web.Request) -> web.Response:
        below = [it for it in self.replies if it["thread_ts"] == given["ts"]]
        root = self.messages.get(given["ts"])
        # A thread starts with its parent message, followed by the oldest reply.
        return self._page(given, [root, *below]) if root else _error("thread_not_found")

    def _conversations_list(self, given: dict[str, Any], _: web.Request) -> web.Response:
        if given.get("types", "public_channel") != "public_channel":
            return web.json_response(
                {"ok": False, "error": "missing_scope", "needed": "groups:read"}
            )
        # Use two pages, as for a large workspace.
        if not given.get("cursor"):
            more = {"next_cursor": "2"}
            return web.json_response({"ok": True, "channels": [], "response_metadata": more})
        return web.json_response({"ok": True, "channels": [{"id": CHANNEL, "name": NAME}]})

    def _conversations_members(self, given: dict[str, Any], _: web.Request) -> web.Response:
        if given["channel"] != CHANNEL:
            return _error("channel_not_found")
        # Return one member per page, to paginate like a large channel.
        at = int(given.get("cursor") or 0)
        more = {"next_cursor": str(at + 1) if at + 1 < len(self.members) else ""}
        page = self.members[at : at + 1]
        return web.json_response({"ok": True, "members": page, "response_metadata": more})

    def _views_open(self, given: dict[str, Any], _: web.Request) -> web.Response:
        self.views.append(given["view"])
        return web.json_response({"ok": True})

    def _apps_connections_open(self, _given: dict[str, Any], request: web.Request) -> web.Response:
        self.opened_s.append(time.monotonic())
        if self.pauses_s:
            return web.Response(status=429, headers={"Retry-After": str(self.pauses_s.pop())})
        return web.json_response({"ok": True, "url": f"ws://{request.host}/link"})

    # --- clicks ---------------------------------------------------------------------------------

    async def _link(self, request: web.Request) -> web.StreamResponse:
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        if self.ends_sockets:
            await socket.send_json({"type": "disconnect", "reason": self.ends_sockets})
            await socket.close()
            return socket
        await socket.send_json({"type": "hello"})
        self.sockets.append(socket)
        async for message in socket:
            if message.type is WSMsgType.TEXT:
                self.acknowledged.append(json.loads(message.data)["envelope_id"])
        return socket

    async def click(self, envelope: str, action: str, value: str, person: str = "ana") -> None:
        """Click a button as ``person``."""
        payload = {
            "type": "block_actions",
            "trigger_id": "t",
            "user": {"id": "U7", "username": person},
            "actions": [{"action_id": action, "value": value}],
        }
        await self._send(envelope, payload)

    async def write(self, envelope: str, text: str, person: str = "ana") -> None:
        """Submit the most recently opened form as ``person``."""
        view = self.views[-1]
        block = view["blocks"][0]
        filled = {block["block_id"]: {block["element"]["action_id"]: {"value": text}}}
        payload = {
            "type": "view_submission",
            "user": {"id": "U7", "username": person},
            "view": {"private_metadata": view["private_metadata"], "state": {"values": filled}},
        }
        await self._send(envelope, payload)

    async def ask(self, text: str, person: str = "U7", thread: str = "", **more: Any) -> str:
        """Send a message to the app in the channel, and return its timestamp."""
        stamp = f"1700000000.{next(self._numbers):06d}"
        event = {
            "type": "app_mention",
            "user": person,
            "text": f"<@{ITSELF}> {text}",
            "ts": stamp,
            "channel": more.pop("channel", CHANNEL),
            **({"thread_ts": thread} if thread else {}),
            **more.pop("event", {}),
        }
        self.messages[stamp] = {"text": text, "ts": stamp, "thread_ts": thread, "by": person}
        payload = {
            "type": "event_callback",
            "event_id": f"Ev{stamp}",
            "team_id": TEAM,
            "event": event,
            **more,
        }
        await self.sockets[-1].send_json(
            {"type": "events_api", "envelope_id": f"a{stamp}", "payload": payload}
        )
        return stamp

    def below(self, stamp: str) -> list[dict[str, Any]]:
        """Return the app's replies to a message."""
        return [it for it in self.replies if it["thread_ts"] == stamp and "by" not in it]

    async def _send(self, envelope: str, payload: dict[str, Any]) -> None:
        await self.sockets[-1].send_json(
            {"type": "interactive", "envelope_id": envelope, "payload": payload}
        )

    async def refresh(self) -> None:
        """Renew the socket, as Slack does every few hours."""
        await self.sockets[-1].send_json({"type": "disconnect", "reason": "refresh_requested"})


def words_of(element: dict[str, Any]) -> str:
    """Convert rich text to plain text."""
    if element["type"] == "text":
        return str(element["text"])
    ends = "\n" if element["type"] == "rich_text_section" else ""
    return "".join(map(words_of, element["elements"])) + ends


def _as_seen(given: dict[str, Any]) -> str:
    """Return a message as plain text."""
    blocks = given.get("blocks", [])
    texts = [it["text"]["text"] for it in blocks if it["type"] == "section"]
    texts += [words_of(it) for it in blocks if it["type"] == "rich_text"]
    return "\n         ".join([given["text"], *"\n".join(texts).splitlines()])


def _error(code: str) -> web.Response:
    return web.json_response({"ok": False, "error": code})


def _objection(given: dict[str, Any], longest: int) -> str:
    """Return the error if a message violates Slack's limits."""
    if len(given["text"]) > longest:
        return "msg_too_long"
    if re.search(r"<[!@#]", given["text"]):
        raise AssertionError("somebody would be called")
    blocks = given.get("blocks", [])
    if len(blocks) > 50 or len(json.dumps(blocks)) > 13_000:
        return "msg_blocks_too_long"
    for block in blocks:
        text = block.get("text", {}).get("text", "")
        if not text and block["type"] in ("header", "section"):
            return "invalid_blocks"
        if len(text) > (150 if block["type"] == "header" else 3_000):
            return "invalid_blocks"
    return ""
