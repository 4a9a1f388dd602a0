"""Notification channel for ntfy, which pushes each page to the phones that subscribe to a topic.

The API is described at https://docs.ntfy.sh/publish/.
"""

from collections.abc import Sequence
from datetime import tzinfo

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.core.truncate import shorten_statement
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.http import ChannelHttpResponse, send_http_request
from engine.outputs.notify.message import (
    MAX_TEXT_CHARACTERS,
    NotificationMessage,
    as_text,
    shortened_field,
    to_plain_line,
)
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import split_ntfy_url

MAX_TEXT_BYTES = 3_000
"""Maximum size of the text as JSON.

ntfy turns a text of 4,096 bytes into an attachment, and rejects a request of more than 8,192 bytes.
"""
MAX_TITLE_CHARACTERS = 80
"""A phone cuts off a long title, so the cause and the next step then open the text instead."""
MAX_PRIORITY, HIGH_PRIORITY, DEFAULT_PRIORITY, LOW_PRIORITY = 5, 4, 3, 2
_PAGE_PRIORITIES = {3: HIGH_PRIORITY, 4: DEFAULT_PRIORITY}
"""The priority of a page, by severity. Any other page, also one without a severity, gets the maximum."""


def ntfy_priority(message: NotificationMessage) -> int:
    """Return the ntfy priority of ``message``. Only a page that needs a response makes a sound."""
    if not message.is_open_page:
        return LOW_PRIORITY
    return _PAGE_PRIORITIES.get(message.severity, MAX_PRIORITY)


def render_ntfy_message(
    message: NotificationMessage, topic: str, zone: tzinfo | None, *, again: bool = False
) -> bytes:
    """Render ``message`` as the body of ntfy's publish request. The text is never parsed as markup."""
    title, lines = message.headline(), ["This may be a duplicate."] if again else []
    if len(title) > MAX_TITLE_CHARACTERS and not message.announces_note:
        title = message.heading
        problem = shorten_statement(message.title, MAX_TEXT_CHARACTERS)
        lines[:0] = filter(None, map(to_plain_line, (problem, message.advice)))
    lines += [
        as_text(it) if it.has_lines else shortened_field(it.label, as_text(it), 400)
        for it in phone_lines(message, zone)
        if it.words != message.url
    ]
    while len(msgspec.json.encode("\n".join(lines))) > MAX_TEXT_BYTES:
        lines = [*lines[:-2], "…"]
    open_tag = "warning" if message.warnings else "rotating_light"
    body: dict[str, object] = {
        "topic": topic,
        "title": title,
        "message": "\n".join(lines) or message.state,
        "priority": ntfy_priority(message),
        "tags": ["white_check_mark" if message.is_over else open_tag],
    }
    if message.url:
        body["click"] = message.url
    return msgspec.json.encode(body)


class NtfyChannel:
    """Channel that publishes each notification to topics of one ntfy server."""

    def __init__(
        self,
        url: str,
        topics: Sequence[str],
        secrets: Secrets,
        session: aiohttp.ClientSession,
        zone: tzinfo | None = None,
    ) -> None:
        """Publish to the topic at ``url``, or at the secret ``ntfy-url`` if ``url`` is empty.

        If ``topics`` are given, publish to those topics of the same server instead.
        """
        self._url = url
        self._topics = topics
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Publish a notification to every topic, even if an earlier topic fails.

        Raises:
            DeliveryError: The delivery to a topic failed or its outcome is unknown.
            Malformed: The secret ``ntfy-url`` is missing or invalid.
        """
        try:
            server, own_topic = split_ntfy_url(
                "ntfy-url", self._url or self._secrets.need("ntfy-url")
            )
        except ValueError as error:
            raise Malformed(str(error)) from None
        headers = {"Content-Type": "application/json"}
        if token := self._secrets.find("ntfy-token"):
            headers["Authorization"] = f"Bearer {token}"
        topics, errors = self._topics or (own_topic,), list[DeliveryError]()
        for topic in topics:
            body = render_ntfy_message(
                notification.message, topic, self._zone, again=notification.repeats
            )
            try:
                _require_published(
                    await send_http_request(
                        self._session, "POST", server, headers=headers, body=body
                    )
                )
            except DeliveryError as error:
                errors.append(error)
        if errors:
            errors[0].may_have_arrived |= len(errors) < len(topics)
            raise errors[0]
        return {}


def _require_published(response: ChannelHttpResponse) -> None:
    """Raise ``DeliveryError`` unless ``response`` is ntfy's confirmation of a published message."""
    status, fields = response.status, response.json()
    if status == 200 and fields.get("event") == "message":
        return
    detail = to_plain_line(str(fields.get("error", "")), 120)
    why = f"HTTP status {status}" + (f" ({detail})" if detail else "")
    if status >= 500 or status == 429:
        raise DeliveryError(why, may_have_arrived=status >= 500, again_s=response.again_s)
    if status in (401, 403):
        raise DeliveryError(
            why, "write an access token that may publish to the topic into the secret ntfy-token"
        )
    raise DeliveryError(
        why, "check that the setting ntfy names an ntfy server", only_this=status == 413
    )
