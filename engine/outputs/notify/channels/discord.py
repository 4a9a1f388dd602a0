"""Notification channel for Discord: one message edited in place, and replies to alert people."""

import hashlib
import re
from datetime import tzinfo
from typing import Any

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channels.chat import NOTE, STAGE_EMOJIS, buttons_of
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationField
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.message import NotificationMessage, text_lines
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig

MAX_TEXT = 2_000
MAX_LINE_CHARACTERS = 600
"""Maximum length of one line of a message."""
MAX_VALUES = 100_000
"""Maximum number of JSON values in a response. A list of 100 messages has about 10,000."""
USER_AGENT = "DiscordBot (incident-commander, 1)"
"""Discord rejects clients whose User-Agent does not have this format."""
NO_PREVIEWS, SILENT = 1 << 2, 1 << 12
UNKNOWN_MESSAGE = 10_008
MAX_NONCE = 25
REMEDIES = {
    10_003: "check the channel ID",
    50_001: "give the bot permission to view the channel",
    50_013: "give the bot permission to send messages in the channel and to read its history",
    0: "write a new token into the secret discord-bot-token",
}
MENTION_IGNORED = (
    "Discord ignored the mention of {}, so a page may be silent. Check discord_mention, and make "
    "the role mentionable or give the bot the permission “Mention @everyone, @here, and All Roles”."
)
_MARKUP = re.compile(r"([\\*_~`|<>\[\]@#])|:(?=//)|(?i:(?<=discord)|(?<=discordapp))\.")


def escape(text: str) -> str:
    """Escape ``text`` so that it cannot contain mentions, links or formatting."""
    return _MARKUP.sub(lambda it: f"\\{it[0]}", text)


def render_discord_message(message: NotificationMessage, zone: tzinfo | None) -> dict[str, object]:
    """Render ``message`` as a Discord message payload."""
    lines = [_headline_text(message, bold=True)]
    lines += [
        # Only the link to the incident's web page stays clickable.
        f"**{escape(it.label)}** " + (it.words if it.words == message.url else _escaped_lines(it))
        for it in phone_lines(message, zone)
    ]
    while len("\n".join(lines)) > MAX_TEXT:
        lines = [*lines[:-2], "…"]
    buttons = [
        {"type": 2, "style": 2, "label": words, "custom_id": f"{it}:{message.name}"}
        for it, words in buttons_of(message)
    ]
    row = [{"type": 1, "components": buttons}] if buttons else []
    return {"content": "\n".join(lines), "components": row, "allowed_mentions": {"parse": []}}


def _escaped_lines(fact: NotificationField) -> str:
    lines = [escape(it) for it in text_lines(fact, MAX_LINE_CHARACTERS)]
    return "".join(f"\n> {it}" for it in lines) if len(lines) > 1 else "".join(lines)


def _headline_text(message: NotificationMessage, *, bold: bool) -> str:
    words = escape(message.headline())
    return f"{STAGE_EMOJIS[message.stage]} {f'**{words}**' if bold else words}"


class DiscordApiError(DeliveryError):
    """An error response from the Discord API, with Discord's error code."""

    def __init__(self, status: int, code: int) -> None:
        """Build the error message, with a suggested fix for known error codes."""
        remedy = REMEDIES.get(code, "") if status in (401, 403, 404) else ""
        unknown = status >= 500
        why = f"Discord returned error {code}" if code else f"HTTP status {status}"
        super().__init__(
            why, remedy, may_have_arrived=unknown, only_this=not remedy and not unknown
        )
        self.code = code


class DiscordChannel:
    """Channel that posts and edits messages in one Discord channel."""

    def __init__(
        self,
        notify: NotifyConfig,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        zone: tzinfo | None = None,
    ) -> None:
        """Prepare to post to the Discord channel named in the notification settings."""
        self._api = notify.addresses.discord.rstrip("/")
        self.channel = str(notify.discord)
        self._mention = str(notify.discord_mention)
        self.warning = ""
        """Why the last page did not notify the configured mention; empty if it did."""
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Post or edit the Discord message for a notification, and return the message's ids.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: The token is missing.
        """
        message, message_id = notification.message, notification.receipt.get("ts", "")
        if notification.act is DeliveryAction.REPLY:
            below: dict[str, object] = {
                "content": _headline_text(message, bold=False),
                "allowed_mentions": {"parse": []},
                "message_reference": {"message_id": message_id, "fail_if_not_exists": False},
            }
            if message.is_open_page:
                return await self._page(notification.id, below)
            return await self._post(notification.id, below, silent=True)
        body = render_discord_message(message, self._zone)
        if notification.repeats and not message_id:
            message_id = await self._find(message.name)
        if message_id:
            channel = notification.receipt.get("channel", self.channel)
            try:
                return await self._change(channel, message_id, body)
            except DiscordApiError as error:
                # The bot may have lost access to a previously configured channel.
                is_gone = error.code == UNKNOWN_MESSAGE or channel != self.channel
                if error.may_have_arrived or not is_gone:
                    raise
        # Use a different nonce when reposting a message that someone deleted.
        posted = await self._post(f"{message.name} {message_id}", body, silent=True)
        # If a receipt was lost, Discord may return the earlier message with its old content.
        if notification.repeats:
            return await self._change(self.channel, posted["ts"], body)
        return posted

    async def mention_problem(self, name: str) -> str:
        """Test whether the configured Discord mention works, by posting a test message that uses it.

        ``name`` is a unique id for that message. Return why the mention failed, or "" if it worked.

        Raises:
            DeliveryError: Discord did not accept the message.
            Malformed: The token is missing.
        """
        if self._mention:
            await self._page(name, {"content": "TEST, ignore this: a page mentions you like this."})
        return self.warning

    async def _page(self, name: str, body: dict[str, object]) -> dict[str, str]:
        """Post a message that pages people by mentioning the configured role, ``@here`` or ``@everyone``.

        The mention is needed because a Discord server may notify its members only of mentions.
        """
        mention = self._mention
        if not mention:
            return await self._post(name, body, silent=False)
        is_role = mention.isdecimal()
        allowed = {"parse": [], "roles": [mention]} if is_role else {"parse": ["everyone"]}
        content = f"{f'<@&{mention}>' if is_role else mention} {body['content']}"
        given = {**body, "content": content, "allowed_mentions": allowed}
        posted = await self._create(name, given, silent=False)
        # Discord accepts a mention that the bot may not make, and notifies nobody.
        roles = posted.get("mention_roles") or ()
        has_worked = mention in roles if is_role else posted.get("mention_everyone")
        self.warning = "" if has_worked else MENTION_IGNORED.format(mention)
        return {"channel": self.channel, "ts": str(posted["id"])}

    async def _post(self, name: str, body: dict[str, object], *, silent: bool) -> dict[str, str]:
        posted = await self._create(name, body, silent=silent)
        return {"channel": self.channel, "ts": str(posted["id"])}

    async def _create(self, name: str, body: dict[str, object], *, silent: bool) -> dict[str, Any]:
        """Post a message with a nonce, so that Discord ignores repeats within a few minutes."""
        nonce = hashlib.sha256(name.encode()).hexdigest()[:MAX_NONCE]
        flags = NO_PREVIEWS | (SILENT if silent else 0)
        given = {**body, "flags": flags, "nonce": nonce, "enforce_nonce": True}
        return await self.call("POST", f"channels/{self.channel}/messages", given)

    async def _change(
        self, channel: str, message_id: str, body: dict[str, object]
    ) -> dict[str, str]:
        await self.call("PATCH", f"channels/{channel}/messages/{message_id}", body)
        return {"channel": channel, "ts": message_id}

    async def _find(self, name: str) -> str:
        """Return the Discord id of the message already posted for the notification ``name``, or "".

        This is used when Discord's response to the post was lost. The channel's last 100 messages
        are searched, and the message is recognized by its buttons.
        """
        found = await self.call("GET", f"channels/{self.channel}/messages?limit=100")
        ours = f"{NOTE}:{name}"
        for it in msgspec.convert(found["list"], list[_Posted]):
            if any(button.custom_id == ours for row in it.components for button in row.components):
                return it.id
        return ""

    async def call(
        self, method: str, path: str, body: dict[str, object] | None = None
    ) -> dict[str, Any]:
        """Call the Discord API and return the response. A JSON array is returned under ``list``.

        Raises:
            DeliveryError: The request was rejected or its outcome is unknown.
            Malformed: The token is missing.
        """
        headers = {
            "Authorization": f"Bot {self._secrets.need('discord-bot-token')}",
            "Content-Type": "application/json",
            "User-Agent": USER_AGENT,
        }
        data = None if body is None else msgspec.json.encode(body)
        url = f"{self._api}/{path}"
        answer = await send_http_request(self._session, method, url, headers=headers, body=data)
        try:
            payload = bounded_json.read(answer.body, object, MAX_VALUES)
        except Malformed:
            payload = {}  # A successful request may have an empty body.
        found: dict[str, Any] = payload if isinstance(payload, dict) else {"list": payload}
        if 200 <= answer.status < 300:
            return found
        if answer.status == 429:
            wants_s = found.get("retry_after", 0)
            again_s = min(float(wants_s), 600.0) if isinstance(wants_s, int | float) else 0.0
            # Edits of old messages have a separate rate limit.
            only_this = bool(found.get("code"))
            raise DeliveryError(
                "rate limited", again_s=again_s or answer.again_s, only_this=only_this
            )
        code = found.get("code", 0)
        raise DiscordApiError(answer.status, code if isinstance(code, int) else 0)


class _Button(msgspec.Struct, frozen=True):
    custom_id: str = ""


class _Row(msgspec.Struct, frozen=True):
    components: list[_Button] = []


class _Posted(msgspec.Struct, frozen=True):
    id: str
    components: list[_Row] = []
