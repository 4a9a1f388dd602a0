"""Notification channel for Slack: one message edited in place, and thread replies to alert people."""

import re
from datetime import tzinfo

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.channels.chat import STAGE_EMOJIS, buttons_of
from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.engine_status import NotificationField
from engine.outputs.notify.http import ChannelHttpResponse, send_http_request
from engine.outputs.notify.message import NotificationMessage, text_lines
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import NotifyConfig

EVENT = "incident_message"
"""The metadata event type by which the notifier finds its messages again."""
MAX_TEXT = 3_000
"""Maximum length of a message's text. Slack can post longer messages but cannot edit them."""
MAX_HEADER = 150
MAX_VALUES = 100_000
"""Maximum number of JSON values in a response. A list of 1,000 channels has 60,000."""
PAGE_SIZE, MAX_PAGES = 100, 20
"""Page size and page limit when searching for a message whose receipt was lost.

Threads are listed oldest first, channels newest first.
"""
REMEDIES = {
    "not_in_channel": "invite your app in that channel: /invite @APP",
    "channel_not_found": "check the channel name; in a private channel, invite your app: /invite @APP",
    "is_archived": "choose another channel",
    "invalid_auth": "write a new token into the secret slack-bot-token",
    "not_authed": "write a new token into the secret slack-bot-token",
    "token_revoked": "write a new token into the secret slack-bot-token",
    "token_expired": "write a new token into the secret slack-bot-token",
    "account_inactive": "reinstall the app",
}
UNCERTAIN_ERRORS = frozenset(
    {"internal_error", "fatal_error", "service_unavailable", "request_timeout"}
)
"""Slack error codes after which the message may have been posted anyway."""
MAX_LOG_LINE = 600
CLOSED = frozenset({"edit_window_closed", "cant_update_message"})


def escape(text: str) -> str:
    """Escape ``text`` so that it cannot contain mentions or links."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def render_slack_message(
    message: NotificationMessage, zone: tzinfo | None, *, buttons: bool
) -> dict[str, object]:
    """Render ``message`` as Slack blocks, with a plain-text fallback."""
    headline = fallback = f"{STAGE_EMOJIS[message.stage]} {message.headline()}"
    lines = [
        f"*{escape(it.label)}* {_format_field_value(it, message)}"
        for it in phone_lines(message, zone)
    ]
    if len(headline) > MAX_HEADER:
        # A header would lose the cause and the next step.
        lines.insert(0, escape(message.headline()))
        headline = f"{STAGE_EMOJIS[message.stage]} {message.heading}"
    text = "\n".join(lines)
    while len(text) > MAX_TEXT:
        lines = [*lines[:-2], "…"]
        text = "\n".join(lines)
    header = {"type": "plain_text", "text": _cut(headline, MAX_HEADER), "emoji": True}
    blocks: list[dict[str, object]] = [{"type": "header", "text": header}]
    if text:
        # ``verbatim`` stops Slack from turning names into links or mentions.
        section = {"type": "mrkdwn", "text": text, "verbatim": True}
        blocks.append({"type": "section", "text": section})
    if buttons and (offered := buttons_of(message)):
        elements = [_button(it, words, message.name) for it, words in offered]
        blocks.append({"type": "actions", "elements": elements})
    return {"text": _cut(escape(fallback), MAX_TEXT), "blocks": blocks}


def _format_field_value(it: NotificationField, message: NotificationMessage) -> str:
    """Format a field's value for Slack.

    Only the link to the incident's web page stays clickable.
    """
    if it.is_quoted:
        # Slack cannot escape * and _, but ignores them in a code block. A backtick could end the
        # block.
        text = "\n".join(text_lines(it, MAX_LOG_LINE)).replace("`", "'")
        return f"```{escape(text)}```"
    if it.is_command and "`" not in it.words:
        return f"`{escape(it.words)}`"
    return f"<{message.url}>" if message.url and it.words == message.url else escape(it.words)


def _message_metadata(name: str) -> dict[str, object]:
    """Return the payload fields that identify a message and disable automatic links and mentions."""
    payload = {"event_type": EVENT, "event_payload": {"name": name}}
    return {"metadata": payload, "parse": "none"}


def _button(action: str, words: str, value: str) -> dict[str, object]:
    text = {"type": "plain_text", "text": words}
    return {"type": "button", "action_id": action, "text": text, "value": value}


def _cut(text: str, limit: int) -> str:
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


class SlackChannel:
    """Channel that posts and edits messages in one Slack channel."""

    def __init__(
        self,
        notify: NotifyConfig,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        zone: tzinfo | None = None,
        channel_id: str = "",
    ) -> None:
        """Prepare to post to the Slack channel named in the notification settings.

        ``channel_id`` is that channel's id, if known.
        """
        self._api = notify.addresses.slack
        self._channel = notify.slack
        self._id = channel_id
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Post or edit the Slack message for a notification, and return the message's ids.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: The token is missing.
        """
        if notification.act is DeliveryAction.REPLY:
            return await self._reply(notification)
        body = render_slack_message(
            notification.message, self._zone, buttons=self._secrets.is_configured("slack-app-token")
        )
        receipt = notification.receipt
        if notification.repeats and not receipt:
            receipt = await self._find(notification.message.name, "")
        if receipt:
            where = {name: receipt[name] for name in ("channel", "ts")}
            try:
                await self.call(
                    "chat.update", {**where, **body, **_message_metadata(notification.message.name)}
                )
            except _SlackApiError as error:
                if error.code in CLOSED:
                    return await self._below(notification, receipt)
                if error.code != "message_not_found" and not self._has_left(receipt, error):
                    raise
            else:
                return receipt
        return await self._post(notification.message.name, body)

    async def _reply(self, notification: Notification) -> dict[str, str]:
        """Post an update as a reply in the incident's Slack thread.

        Unless the incident is over, the reply is also shown in the channel.
        """
        if notification.repeats:
            found = await self._find(notification.id, notification.receipt["ts"])
            if found:
                return found
        return await self._below(notification, notification.receipt)

    async def _below(self, notification: Notification, receipt: dict[str, str]) -> dict[str, str]:
        message = notification.message
        text: dict[str, object] = {
            "text": escape(f"{STAGE_EMOJIS[message.stage]} {message.headline()}")
        }
        # The thread may be in a previously configured channel.
        thread = {
            "channel": receipt["channel"],
            "thread_ts": receipt["ts"],
            "reply_broadcast": not message.is_over
            if notification.act is DeliveryAction.REPLY
            else message.is_open_page,
        }
        try:
            reply_receipt = await self._post(notification.id, {**text, **thread})
        except _SlackApiError as error:
            if not self._has_left(receipt, error):
                raise
            reply_receipt = await self._post(notification.id, text)
        return reply_receipt if notification.act is DeliveryAction.REPLY else receipt

    def _has_left(self, receipt: dict[str, str], error: _SlackApiError) -> bool:
        """Check whether a Slack error concerns a channel that the settings no longer name.

        The app may have lost access to that channel.
        """
        is_former = receipt.get("named", self._channel) != self._channel
        return is_former and not error.may_have_arrived

    async def _post(self, name: str, body: dict[str, object]) -> dict[str, str]:
        extra = {**_message_metadata(name), "unfurl_links": False, "unfurl_media": False}
        channel = self._id or self._channel
        answer = await self.call("chat.postMessage", {"channel": channel, **body, **extra})
        found = str(answer.get("channel") or channel)
        if "thread_ts" not in body:
            self._id = found
        return {"channel": found, "ts": str(answer.get("ts", "")), "named": self._channel}

    async def _find(self, name: str, thread: str) -> dict[str, str]:
        """Search the Slack history for a message that may have been posted although no response arrived.

        Return its ids, or an empty dict if it is not found or the app may not read the history.
        """
        method = "conversations.replies" if thread else "conversations.history"
        try:
            channel = await self.channel_id()
            params = {"channel": channel, "limit": str(PAGE_SIZE), "include_all_metadata": "true"}
            cursor = ""
            for _ in range(MAX_PAGES):
                more = {"ts": thread, "cursor": cursor}
                answer = await self.call(method, {**params, **more}, ask_only=True)
                page = msgspec.convert(answer, _Page)
                if found := next((it.ts for it in page.messages if it.name == name), ""):
                    return {"channel": channel, "ts": found, "named": self._channel}
                cursor = page.response_metadata.next_cursor
                if not cursor:
                    break
        except _SlackApiError as error:
            if error.code in UNCERTAIN_ERRORS or error.code in REMEDIES:
                raise
        return {}

    async def channel_id(self) -> str:
        """Return the Slack channel's id, which the history API requires instead of the name.

        Raises:
            DeliveryError: The channel does not exist, or the app may not list it.
            Malformed: The token is missing.
        """
        if self._id or re.fullmatch(r"[CG][A-Z0-9]{6,}", self._channel):
            return self._id or self._channel
        for kind in ("public_channel", "private_channel"):
            cursor = ""
            while True:
                params = {
                    "types": kind,
                    "limit": "1000",
                    "exclude_archived": "true",
                    "cursor": cursor,
                }
                answer = await self.call("conversations.list", params, ask_only=True)
                listed = msgspec.convert(answer, _Channels)
                for channel in listed.channels:
                    if channel.name == self._channel.lstrip("#"):
                        self._id = channel.id
                        return channel.id
                cursor = listed.response_metadata.next_cursor
                if not cursor:
                    break
        raise DeliveryError("no such channel", REMEDIES["channel_not_found"])

    async def check(self, name: str) -> None:
        """Verify that the app can find its message ``name`` in the Slack channel's history.

        The notifier needs this to avoid posting a duplicate when Slack's response to a post is lost.

        Raises:
            DeliveryError: The message could not be found.
        """
        channel_id = await self.channel_id()
        params = {"channel": channel_id, "limit": "10", "include_all_metadata": "true"}
        answer = await self.call("conversations.history", params, ask_only=True)
        if name not in {
            it.name for it in msgspec.convert(answer.get("messages", []), list[_Posted])
        }:
            raise DeliveryError("the test message was not found in the channel history")

    async def call(
        self,
        method: str,
        body: dict[str, object] | dict[str, str],
        *,
        ask_only: bool = False,
        by: str = "slack-bot-token",
    ) -> dict[str, object]:
        """Call a Slack Web API method with the token from the named secret, and return the response.

        Raises:
            DeliveryError: The request was rejected or its outcome is unknown.
            Malformed: The token is missing.
        """
        headers = {"Authorization": f"Bearer {self._secrets.need(by)}"}
        url = f"{self._api.rstrip('/')}/{method}"
        if ask_only:
            query = {name: str(value) for name, value in body.items() if value}
            answer = await send_http_request(
                self._session, "GET", url, headers=headers, query=query
            )
        else:
            headers["Content-Type"] = "application/json; charset=utf-8"
            data = msgspec.json.encode(body)
            answer = await send_http_request(self._session, "POST", url, headers=headers, body=data)
        return _checked(answer)


class _Metadata(msgspec.Struct, frozen=True):
    event_payload: dict[str, object] = {}


class _Posted(msgspec.Struct, frozen=True):
    ts: str
    metadata: _Metadata = _Metadata()

    @property
    def name(self) -> object:
        """The notification name stored in the message's metadata."""
        return self.metadata.event_payload.get("name")


class SlackResponseMetadata(msgspec.Struct, frozen=True):
    """The ``response_metadata`` of a paginated Slack response. Slack also puts warnings there."""

    next_cursor: str = ""
    """The cursor of the next page, or empty on the last page."""


class _Page(msgspec.Struct, frozen=True):
    messages: list[_Posted] = []
    response_metadata: SlackResponseMetadata = SlackResponseMetadata()


class _Channel(msgspec.Struct, frozen=True):
    id: str
    name: str = ""


class _Channels(msgspec.Struct, frozen=True):
    channels: list[_Channel] = []
    response_metadata: SlackResponseMetadata = SlackResponseMetadata()


class _SlackApiError(DeliveryError):
    """An error response from the Slack API, with Slack's error code."""

    def __init__(self, code: str, needed: str) -> None:
        remedy = REMEDIES.get(code, "")
        if code == "missing_scope":
            remedy = (
                f"add the scope {needed} under “OAuth & Permissions” in your app's settings, "
                "and reinstall the app"
            )
        super().__init__(
            f"Slack returned error {code}",
            remedy,
            may_have_arrived=code in UNCERTAIN_ERRORS,
            only_this=not remedy,
        )
        self.code = code


def _checked(answer: ChannelHttpResponse) -> dict[str, object]:
    if answer.status == 429:
        raise DeliveryError("rate limited", again_s=answer.again_s)
    try:
        found = bounded_json.read(answer.body, dict[str, object], MAX_VALUES)
    except Malformed:
        found = {}
    if found.get("ok") is True:
        return found
    code = str(found.get("error", ""))
    if answer.status != 200 or not re.fullmatch(r"[a-z0-9_]{1,64}", code):
        raise DeliveryError(f"HTTP status {answer.status}", may_have_arrived=answer.status >= 500)
    needed = str(found.get("needed", ""))
    raise _SlackApiError(
        code, needed if re.fullmatch(r"[a-z:,._-]{1,100}", needed) else "that Slack requires"
    )
