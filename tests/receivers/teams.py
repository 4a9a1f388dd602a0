"""A fake Microsoft Teams workflow that posts each Adaptive Card that it receives."""

from collections.abc import Callable
from typing import Any

from aiohttp import web

from tests.receivers.faults import Faults

MAX_BYTES = 28 << 10


class Teams:
    """The fake's posted cards."""

    def __init__(self, on_change: Callable[[str], None] = lambda _: None) -> None:
        self.cards: list[dict[str, Any]] = []
        self.faults = Faults()
        self.posts = True
        """Whether the workflow's posting step works. The request is accepted either way."""
        self.connector_error = 0
        """The HTTP error that an Office 365 connector reports in a response with status 200."""
        self._on_change = on_change

    def add_routes(self, app: web.Application) -> None:
        app.router.add_post("/workflows/hidden", self._take)

    @property
    def texts(self) -> list[str]:
        """Return the cards as plain text."""
        return ["\n".join(map(_words, card["body"])) for card in self.cards]

    async def _take(self, request: web.Request) -> web.Response:
        if refused := self.faults.refused():
            return refused
        data = await request.read()
        if len(data) > MAX_BYTES:
            return web.Response(status=413)
        if self.connector_error:
            why = f"Microsoft Teams endpoint returned HTTP error {self.connector_error}"
            return web.Response(text=f"Webhook message delivery failed with error: {why}")
        payload = await request.json()
        (attachment,) = payload["attachments"]
        card = attachment["content"]
        good = payload["type"] == "message" and card["type"] == "AdaptiveCard"
        good = good and attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
        if not (good and self.posts) or card["version"] not in ("1.0", "1.2", "1.4", "1.5"):
            return web.Response(status=202)  # The workflow fails later and silently.
        # All other card elements are parsed as markup.
        assert {it["type"] for it in card["body"]} == {"RichTextBlock"}
        self.cards.append(card)
        self._on_change(f"teams    {self.texts[-1]}")
        await self.faults.lose(request)
        return web.Response(status=202)


def _words(block: dict[str, Any]) -> str:
    return "".join(run["text"] for run in block["inlines"])
