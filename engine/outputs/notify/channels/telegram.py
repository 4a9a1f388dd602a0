"""Notification channel for Telegram: one message edited in place, and replies to alert people."""

import re
from collections.abc import Iterable
from datetime import tzinfo
from typing import Any

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channels.chat import STAGE_EMOJIS, buttons_of
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationField
from engine.outputs.notify.http import REQUEST_TIMEOUT_S, send_http_request
from engine.outputs.notify.message import NotificationMessage, text_lines, to_plain_line
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig

MAX_TEXT = 4_096
"""Maximum length of a message in UTF-16 code units, which is how Telegram counts."""
MAX_ENTITIES = 100
MAX_LINE_CHARACTERS = 600
"""Maximum length of one line of a message."""
MAX_VALUES = 50_000
"""Maximum number of JSON values in a response. A list of 100 updates has a few thousand."""
LINK = "link"
"""Style for a URL that Telegram should turn into a link."""
DUPLICATE_NOTICE = "This may be a duplicate: Telegram did not confirm the first attempt."
_AUTO_LINKED = re.compile(r"(?<!\w)(?!#\d+\b)[@#$/]\w|\w@\w|\w\.[^\W\d_]|\+\d")
"""Matches text that Telegram would turn into a link, a command or a mention. ``#12`` is no hashtag."""
_TOKEN = re.compile(r"[0-9]+:[A-Za-z0-9_-]+")
_REMEDIES = (
    ("chat not found", "add the bot to the chat, and check the chat ID"),
    ("bot was kicked", "add the bot to the chat again"),
    ("bot is not a member", "add the bot to the chat"),
    ("bot was blocked", "unblock the bot in Telegram"),
    ("not enough rights", "give the bot permission to send messages in the chat"),
    ("have no rights", "give the bot permission to send messages in the chat"),
    ("unauthorized", "write a new token into the secret telegram-bot-token"),
    ("not found", "write a new token into the secret telegram-bot-token"),
    ("webhook is active", "create a separate bot for this fleet"),
    (
        "terminated by other",
        "create a separate bot for this fleet: another program is reading this bot's updates",
    ),
)
MAKE_ADMIN = "Make the bot an administrator of the chat."
SUPERGROUP_OFFSET = 10**12
"""The Bot API id of a supergroup or channel is the negative of this offset plus its own id."""
_GONE = ("message to edit not found", "message can't be edited", "message_id_invalid")


def render_telegram_message(
    message: NotificationMessage, zone: tzinfo | None, *, again: bool = False
) -> dict[str, object]:
    """Render ``message`` for Telegram. Text that would become a link or mention is set as code."""
    lines = [[(f"{STAGE_EMOJIS[message.stage]} ", ""), (message.headline(), "bold")]]
    lines += [
        [
            (f"{to_plain_line(it.label)}: ", "bold"),
            ("\n".join(text_lines(it, MAX_LINE_CHARACTERS)), _style(it, message)),
        ]
        for it in phone_lines(message, zone)
    ]
    if again:
        lines.insert(1, [(DUPLICATE_NOTICE, "")])
    text, entities = _text_and_entities(lines)
    while _utf16_length(text) > MAX_TEXT or len(entities) > MAX_ENTITIES:
        lines = [*lines[:-2], [("…", "")]]
        text, entities = _text_and_entities(lines)
    return {"text": text, "entities": entities, "reply_markup": _keyboard(message)}


def _style(it: NotificationField, message: NotificationMessage) -> str:
    """Return the style of a field's value.

    Only the link to the incident's web page stays clickable.
    """
    if it.is_quoted or it.is_command:
        return "code"
    return LINK if message.url and it.words == message.url else ""


def _text_and_entities(
    lines: Iterable[Iterable[tuple[str, str]]],
) -> tuple[str, list[dict[str, object]]]:
    text, entities = "", list[dict[str, object]]()
    for line in lines:
        text += "\n" if text else ""
        for words, style in line:
            kind = "code" if style != LINK and _AUTO_LINKED.search(words) else style
            if kind not in ("", LINK):
                span = {"offset": _utf16_length(text), "length": _utf16_length(words)}
                entities.append({"type": kind, **span})
            text += words
    return text, entities


def _utf16_length(text: str) -> int:
    return len(text.encode("utf-16-le")) // 2


def _keyboard(message: NotificationMessage) -> dict[str, object]:
    row = [
        {"text": words, "callback_data": f"{it}:{message.name}"}
        for it, words in buttons_of(message)
    ]
    return {"inline_keyboard": [row] if row else []}


class TelegramApiError(DeliveryError):
    """An error response from the Telegram Bot API, with Telegram's description."""

    def __init__(self, status: int, description: str) -> None:
        """Build the error message, with a suggested fix for known errors."""
        words = description.lower()
        remedy = next((it for sign, it in _REMEDIES if sign in words), "")
        unknown = status >= 500
        super().__init__(
            f"Telegram returned an error: {to_plain_line(description, 120)}"
            if description
            else f"HTTP status {status}",
            remedy,
            may_have_arrived=unknown,
            only_this=not remedy and not unknown,
        )
        self.words = words


class TelegramChannel:
    """Channel that posts and edits messages in one Telegram chat."""

    def __init__(
        self,
        notify: NotifyConfig,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        zone: tzinfo | None = None,
    ) -> None:
        """Prepare to post to the Telegram chat named in the notification settings."""
        self._api = notify.addresses.telegram.rstrip("/")
        self.chat = str(notify.telegram)
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Post or edit the Telegram message for a notification, and return the message's ids.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: The token is missing.
        """
        message = notification.message
        if notification.act is DeliveryAction.REPLY:
            line = [(f"{STAGE_EMOJIS[message.stage]} ", ""), (message.headline(), "")]
            text, entities = _text_and_entities([line])
            below: dict[str, object] = {"text": text, "entities": entities}
            # If the configured chat has changed, the same id belongs to a different message there.
            if notification.receipt["channel"] in (self.chat, _as_supergroup(self.chat)):
                root = int(notification.receipt["ts"])
                below["reply_parameters"] = {
                    "message_id": root,
                    "allow_sending_without_reply": True,
                }
            return await self._post(below, silent=not message.is_open_page)
        # Telegram bots cannot search for a message whose receipt was lost.
        again = notification.repeats and not notification.receipt
        body = render_telegram_message(message, self._zone, again=again)
        if notification.receipt:
            message_ref = {
                "chat_id": notification.receipt["channel"],
                "message_id": int(notification.receipt["ts"]),
            }
            try:
                await self.call("editMessageText", {**message_ref, **body, **_NO_PREVIEW})
            except TelegramApiError as error:
                if "message is not modified" in error.words:
                    return notification.receipt
                # The bot may have lost access to a previously configured chat.
                is_gone = any(it in error.words for it in _GONE) or not self.is_configured(
                    {"id": message_ref["chat_id"]}
                )
                if error.may_have_arrived or not is_gone:
                    raise
            else:
                return notification.receipt
        # Post silently; the reply to this message alerts people.
        return await self._post(body, silent=True)

    def is_configured(self, chat: dict[str, Any]) -> bool:
        """Check whether the Telegram chat object ``chat`` is the configured chat."""
        if str(chat["id"]) in (self.chat, _as_supergroup(self.chat)):
            return True
        return self.chat.lower() == f"@{chat.get('username', '')}".lower()

    async def answer_problem(self) -> str:
        """Return why chat members may be unable to acknowledge incidents in Telegram, or "" if they can.

        Raises:
            DeliveryError: Telegram did not respond.
            Malformed: The token is missing.
        """
        chat = await self.call("getChat", {"chat_id": self.chat})
        if chat.get("type") != "supergroup" or not chat.get("username"):
            return ""
        bot = await self.call("getMe", {})
        own = await self.call("getChatMember", {"chat_id": self.chat, "user_id": bot.get("id")})
        if own.get("status") == "administrator":
            return ""
        return f"the group is public, and the bot may be unable to check who clicks. {MAKE_ADMIN}"

    async def _post(self, body: dict[str, object], *, silent: bool) -> dict[str, str]:
        given = {"chat_id": self.chat, **body, **_NO_PREVIEW, "disable_notification": silent}
        posted = await self.call("sendMessage", given)
        return {"channel": self.chat, "ts": str(posted["message_id"])}

    async def call(
        self, method: str, body: dict[str, object], timeout_s: float = REQUEST_TIMEOUT_S
    ) -> dict[str, Any]:
        """Call a Telegram Bot API method and return its result as a dict.

        A result that is not a JSON object is wrapped as ``{"result": value}``.

        Raises:
            DeliveryError: The request was rejected or its outcome is unknown.
            Malformed: The token is missing or invalid.
        """
        token = self._secrets.need("telegram-bot-token")
        if not _TOKEN.fullmatch(token):
            raise Malformed(
                "telegram-bot-token: not a valid token; get one from @BotFather (it "
                "looks like 123456:ABC…)"
            )
        answer = await send_http_request(
            self._session,
            "POST",
            f"{self._api}/bot{token}/{method}",
            headers={"Content-Type": "application/json"},
            body=msgspec.json.encode(body),
            timeout_s=timeout_s,
        )
        try:
            api_response = bounded_json.read(answer.body, _ApiResponse, MAX_VALUES)
        except Malformed:
            api_response = _ApiResponse()
        if api_response.ok:
            return (
                api_response.result
                if isinstance(api_response.result, dict)
                else {"result": api_response.result}
            )
        if answer.status == 429:
            again_s = min(float(api_response.parameters.retry_after), 600.0) or answer.again_s
            raise DeliveryError("rate limited", again_s=again_s)
        moved = str(api_response.parameters.migrate_to_chat_id or "")
        if (
            "chat not found" in api_response.description.lower()
            and body.get("chat_id") == self.chat
        ):
            # Telegram Web K shows the id of a supergroup or channel without the prefix -100.
            full_id = _as_supergroup(self.chat)
            if full_id != self.chat:
                found = await self.call(method, {**body, "chat_id": full_id}, timeout_s)
                self.chat = full_id
                return found
        if moved and "chat_id" in body and moved != body["chat_id"]:
            # A group that was upgraded to a supergroup has a new id.
            self.chat = moved if body["chat_id"] == self.chat else self.chat
            return await self.call(method, {**body, "chat_id": moved}, timeout_s)
        raise TelegramApiError(answer.status, api_response.description)


def _as_supergroup(chat: str) -> str:
    """Add the ``-100`` supergroup prefix to a negative Telegram chat id that lacks it.

    Any other ``chat`` is returned unchanged.
    """
    is_short = re.fullmatch(r"-[0-9]{1,12}", chat)
    return str(int(chat) - SUPERGROUP_OFFSET) if is_short else chat


_NO_PREVIEW = {"link_preview_options": {"is_disabled": True}}


class _Parameters(msgspec.Struct, frozen=True):
    retry_after: int = 0
    migrate_to_chat_id: int = 0


class _ApiResponse(msgspec.Struct, frozen=True):
    ok: bool = False
    result: Any = None
    description: str = ""
    parameters: _Parameters = _Parameters()
