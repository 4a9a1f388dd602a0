"""Notification channel for Microsoft Teams, which posts Adaptive Cards to a workflow's webhook."""

import re
from datetime import tzinfo

import aiohttp
import msgspec

from engine.core.codec import Malformed
from engine.outputs.notify.channel import DeliveryError, Notification
from engine.outputs.notify.http import send_http_request
from engine.outputs.notify.message import NotificationMessage, text_lines, to_plain_line
from engine.outputs.notify.pages import phone_lines
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import check_url

MAX_BYTES = 24_000
"""Maximum size of a card. Teams accepts about 28 KB, including data that it adds itself."""
MAX_LINE_CHARACTERS = 600
CARD = "application/vnd.microsoft.card.adaptive"
UNCONFIRMED = (
    "Teams accepts a card before its workflow runs, and does not report whether it was posted"
)
_CONNECTOR_FAILURE = re.compile(rb"endpoint returned HTTP error (\d{3})")
"""Matches the error text of an Office 365 connector, which reports failures with status 200."""


def render_teams_card(
    message: NotificationMessage, zone: tzinfo | None, *, again: bool = False
) -> bytes:
    """Render ``message`` as an Adaptive Card, using text runs so that nothing is parsed as markup."""
    lines = [_line((message.headline(), True), size="Medium")]
    if again:
        lines.append(_line(("This may be a duplicate.", False)))
    for it in phone_lines(message, zone):
        if it.words != message.url:
            first, *more = text_lines(it, MAX_LINE_CHARACTERS) or [""]
            lines.append(_line((f"{to_plain_line(it.label)}: ", True), (first, False)))
            lines += [_line((text, False)) for text in more]
    body = _card(lines, message.url)
    while len(body) > MAX_BYTES:
        lines = [*lines[:-2], _line(("…", False))]
        body = _card(lines, message.url)
    return body


def _line(*runs: tuple[str, bool], size: str = "Default") -> dict[str, object]:
    inlines = [
        {"type": "TextRun", "text": text, "size": size, **({"weight": "Bolder"} if bold else {})}
        for text, bold in runs
    ]
    return {"type": "RichTextBlock", "spacing": "Small", "inlines": inlines}


def _card(lines: list[dict[str, object]], url: str) -> bytes:
    card: dict[str, object] = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.4",
        "msteams": {"width": "Full"},
        "body": lines,
    }
    if url:
        card["actions"] = [{"type": "Action.OpenUrl", "title": "Open incident page", "url": url}]
    attachment = {"contentType": CARD, "contentUrl": None, "content": card}
    return msgspec.json.encode({"type": "message", "attachments": [attachment]})


class TeamsChannel:
    """Channel that posts each notification to one Teams workflow."""

    def __init__(
        self, secrets: Secrets, session: aiohttp.ClientSession, zone: tzinfo | None = None
    ) -> None:
        """Post to the URL in the secret ``teams-webhook-url``."""
        self._secrets = secrets
        self._session = session
        self._zone = zone

    async def send(self, notification: Notification) -> dict[str, str]:
        """Post a notification to the Teams workflow's webhook.

        Success means only that Teams accepted it. A later step of the workflow may still fail.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            Malformed: The webhook URL is missing or invalid.
        """
        url = self._secrets.need("teams-webhook-url")
        try:
            check_url("teams-webhook-url", url)
        except ValueError as error:
            raise Malformed(str(error)) from None
        body = render_teams_card(notification.message, self._zone, again=notification.repeats)
        headers = {"Content-Type": "application/json"}
        answer = await send_http_request(self._session, "POST", url, headers=headers, body=body)
        if 200 <= answer.status < 300:
            failure = _CONNECTOR_FAILURE.search(answer.body[:1_024])
            if failure is not None:
                raise DeliveryError(f"the Teams connector reports HTTP error {failure[1].decode()}")
            return {}
        why = f"HTTP status {answer.status}"
        if answer.status >= 500 or answer.status == 429:
            raise DeliveryError(why, may_have_arrived=answer.status >= 500, again_s=answer.again_s)
        remedy = "check the workflow in Teams, and write its URL into the secret teams-webhook-url"
        raise DeliveryError(why, remedy, only_this=answer.status == 413)
