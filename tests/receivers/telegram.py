"""A fake Telegram with one group, the Bot API's limits and errors, and simulated users."""

import asyncio
import itertools
import re
from collections.abc import Callable
from typing import Any

from aiohttp import web

from tests.receivers.faults import Faults

TOKEN, CHAT, GROWN = "123:telegram-test", -1001234, -1009999
BOT = 123
LIVE = re.compile(r"(?<!\w)@\w+|(?<!\w)/\w+|https?://\S+|\w+\.(com|py|example)\b")


class Telegram:
    """The fake's posted messages and the users' responses."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.chat: int | str = CHAT
        self.messages: dict[int, dict[str, Any]] = {}
        self.members = {7: "member"}
        self.is_admin = True
        """Whether the bot is an administrator. If not, it cannot see the members."""
        self.is_public = False
        self.lookup_failures = 0
        """How many membership lookups fail with 502."""
        self._allowed: list[str] = []
        self.updates: list[dict[str, Any]] = []
        self.answered: list[dict[str, Any]] = []
        self.faults = Faults()
        self.link = ""
        """The only link allowed in a message."""
        self._numbers = itertools.count(1)
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        app.router.add_post("/bot{token}/{method}", self._call)

    @property
    def roots(self) -> list[dict[str, Any]]:
        return [it for it in self.messages.values() if "reply_parameters" not in it]

    @property
    def replies(self) -> list[dict[str, Any]]:
        return [it for it in self.messages.values() if "reply_parameters" in it]

    async def _call(self, request: web.Request) -> web.StreamResponse:
        method, given = request.match_info["method"], await request.json()
        if request.match_info["token"] != TOKEN:
            return _error(401, "Unauthorized")
        posts = method in ("sendMessage", "editMessageText")
        if posts and (refused := self.faults.refused()):
            if refused.status == 429:
                return _error(429, "Too Many Requests: retry after 7", retry_after=7)
            return refused
        # A chat with a name also has a numeric ID.
        number = CHAT if str(self.chat).startswith("@") else self.chat
        if "chat_id" in given and given["chat_id"] not in (self.chat, str(self.chat), number):
            if self.chat == GROWN and str(given["chat_id"]) == str(CHAT):
                description = "Bad Request: group chat was upgraded to a supergroup chat"
                return _error(400, description, migrate_to_chat_id=GROWN)
            return _error(400, "Bad Request: chat not found")
        answer = await getattr(self, f"_{method}")(given)
        if posts:
            await self.faults.lose(request)
        return answer

    async def _sendMessage(self, given: dict[str, Any]) -> web.Response:  # noqa: N802 -- as Telegram calls it
        if objection := _objection(given, self.link):
            return _error(400, f"Bad Request: {objection}")
        number = next(self._numbers)
        self.messages[number] = {**given, "message_id": number}
        self._on_change(f"telegram {given['text']}")
        return _good({"message_id": number, "chat": {"id": self.chat}})

    async def _editMessageText(self, given: dict[str, Any]) -> web.Response:  # noqa: N802
        before = self.messages.get(given["message_id"])
        if before is None:
            return _error(400, "Bad Request: message to edit not found")
        if objection := _objection(given, self.link):
            return _error(400, f"Bad Request: {objection}")
        same = all(before.get(it) == given.get(it) for it in ("text", "entities", "reply_markup"))
        if same:
            description = "message is not modified: specified new message content is the same"
            return _error(400, f"Bad Request: {description}")
        before |= given
        self._on_change(f"telegram changed: {given['text']}")
        return _good({"message_id": given["message_id"]})

    async def _getChatMember(self, given: dict[str, Any]) -> web.Response:  # noqa: N802
        if self.lookup_failures:
            self.lookup_failures -= 1
            return web.Response(status=502, text="Bad Gateway")
        if given["user_id"] == BOT:
            status = "administrator" if self.is_admin else "member"
        elif self.is_admin:
            status = self.members.get(given["user_id"], "left")
        else:
            return _error(400, "Bad Request: CHAT_ADMIN_REQUIRED")
        return _good({"status": status, "user": {"id": given["user_id"]}})

    async def _getChatAdministrators(self, _given: dict[str, Any]) -> web.Response:  # noqa: N802
        admins = {it: s for it, s in self.members.items() if s in ("creator", "administrator")}
        return _good([{"status": status, "user": {"id": it}} for it, status in admins.items()])

    async def _getChat(self, _given: dict[str, Any]) -> web.Response:  # noqa: N802
        name = {"username": "incidents"} if self.is_public else {}
        return _good({"id": self.chat, "type": "supergroup", **name})

    async def _getMe(self, _given: dict[str, Any]) -> web.Response:  # noqa: N802
        return _good({"id": BOT, "is_bot": True, "first_name": "incidents"})

    async def _answerCallbackQuery(self, given: dict[str, Any]) -> web.Response:  # noqa: N802
        if len(given.get("text", "")) > 200:
            return _error(400, "Bad Request: MESSAGE_TOO_LONG")
        if given["callback_query_id"].startswith("old"):
            return _error(400, "Bad Request: query is too old and response timeout expired")
        self.answered.append(given)
        return _good(True)

    async def _getUpdates(self, given: dict[str, Any]) -> web.Response:  # noqa: N802
        # Requesting an offset confirms all earlier updates.
        self.updates = [it for it in self.updates if it["update_id"] >= given.get("offset", 0)]
        for _ in range(int(given.get("timeout", 0) * 20)):
            if self.updates:
                break
            await asyncio.sleep(0.05)
        self._allowed = given.get("allowed_updates", self._allowed)
        if self._allowed:
            self.updates = [it for it in self.updates if it.keys() & self._allowed]
        return _good(self.updates[:100])

    # --- users ------------------------------------------------------------------------------------

    def click(self, number: int, action: str, person: int = 7, id_: str = "", **chat: Any) -> None:
        """Click the message's button that starts with ``action``."""
        (row,) = self.messages[number]["reply_markup"]["inline_keyboard"]
        (data,) = [it["callback_data"] for it in row if it["callback_data"].startswith(action)]
        update = next(self._numbers)
        source_message = {
            "message_id": number,
            "chat": {"id": self.chat, "type": "supergroup", **chat},
        }
        query = {
            "id": id_ or f"q{update}",
            "from": _person(person),
            "message": source_message,
            "data": data,
        }
        self.updates.append({"update_id": update, "callback_query": query})

    def reply(self, number: int, text: str, person: int = 7) -> None:
        """Reply to a message as ``person``."""
        update = next(self._numbers)
        message = {
            "message_id": update,
            "from": _person(person),
            "chat": {"id": self.chat, "type": "supergroup"},
            "text": text,
            "reply_to_message": {"message_id": number},
        }
        self.updates.append({"update_id": update, "message": message})

    def post_in_channel(self, number: int, text: str, signature: str) -> None:
        """Reply in a channel as an administrator. Such a post has no user."""
        update, chat = next(self._numbers), {"id": self.chat, "type": "channel"}
        post = {"message_id": update, "chat": chat, "sender_chat": chat, "text": text}
        post |= {"author_signature": signature, "reply_to_message": {"message_id": number}}
        self.updates.append({"update_id": update, "channel_post": post})


def _person(number: int) -> dict[str, Any]:
    return {"id": number, "is_bot": False, "first_name": "Ana", "username": f"ana{number}"}


def _good(result: object) -> web.Response:
    return web.json_response({"ok": True, "result": result})


def _error(status: int, description: str, **parameters: int) -> web.Response:
    answer = {
        "ok": False,
        "error_code": status,
        "description": description,
        "parameters": parameters,
    }
    return web.json_response(answer, status=status)


def _objection(given: dict[str, Any], link: str) -> str:
    """Return the error if a message violates Telegram's limits."""
    wide = given["text"].encode("utf-16-le")
    if not given["text"].strip():
        return "message text is empty"
    if len(wide) > 2 * 4_096:
        return "message is too long"
    plain = wide
    for it in given.get("entities", []):
        begins, ends = 2 * it["offset"], 2 * (it["offset"] + it["length"])
        assert 0 <= begins < ends <= len(wide), "an entity outside of its text"
        if it["type"] == "code":
            plain = plain[:begins] + " ".encode("utf-16-le") * it["length"] + plain[ends:]
    assert len(given.get("entities", [])) <= 100, "the rest would lose its form"
    assert "parse_mode" not in given, "text would be markup"
    if found := LIVE.search(plain.decode("utf-16-le").replace(link or "\0", "")):
        raise AssertionError(f"{found[0]} would come to life")
    for row in given.get("reply_markup", {}).get("inline_keyboard", []):
        for button in row:
            if not 1 <= len(button["callback_data"].encode()) <= 64:
                return "BUTTON_DATA_INVALID"
    return ""
