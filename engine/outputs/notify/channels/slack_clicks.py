"""Receives Slack button clicks and questions over Socket Mode, so that no open port is needed."""

import asyncio
from collections.abc import Callable
from typing import Any

import aiohttp
import structlog

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.types import MAX_TEXT
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channels.chat import ACKNOWLEDGE, NOTE
from engine.outputs.notify.channels.response_listener import MIN_CONNECTION_S, ChatResponseListener
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.http import proxy_of
from engine.outputs.notify.message import to_plain_line
from engine.outputs.notify.responses import NotificationResponse

RECONNECT_REASONS = frozenset({"warning", "refresh_requested"})
"""Disconnect reasons after which the socket should be reopened immediately."""
DISCONNECT_REMEDIES = {
    "too_many_websockets": "this app already has ten open connections; create a separate Slack app for this fleet",
    "link_disabled": "enable Socket Mode in your app's settings",
}
SILENT_S = 90.0
"""A socket that is silent for this long is dead, since Slack pings every few seconds."""
MAX_MESSAGE_BYTES, MAX_VALUES = 1 << 20, 20_000
"""Size limits for one Slack event. A click event includes the whole message that was clicked."""

log = structlog.get_logger()

ResponseCallback = Callable[[NotificationResponse], None]


class SlackClicks(ChatResponseListener):
    """Listener for button clicks and notes on the notifier's Slack messages."""

    name = "Slack"

    def __init__(
        self,
        slack: SlackChannel,
        session: aiohttp.ClientSession,
        take: ResponseCallback,
        ask: Callable[[dict[str, Any]], None] = lambda _: None,
    ) -> None:
        """Store two callbacks: one for acknowledgements and notes, and one for other Slack events.

        An example of such an event is a question that mentions the app.
        """
        super().__init__()
        self._slack = slack
        self._session = session
        self._take = take
        self._ask = ask

    async def listen(self) -> None:
        """Connect and handle events until Slack asks for a reconnect, which it does every few hours."""
        opened = await self._slack.call("apps.connections.open", {}, by="slack-app-token")
        now = asyncio.get_running_loop().time
        began = now()
        ended = await self._listen(str(opened.get("url", "")))
        if ended not in RECONNECT_REASONS and (ended or now() - began < MIN_CONNECTION_S):
            why = f"Slack closed the connection ({ended or 'no reason given'})"
            raise DeliveryError(why, DISCONNECT_REMEDIES.get(ended, ""))

    async def _listen(self, url: str) -> str:
        """Handle events until the socket closes.

        Return Slack's disconnect reason, or "" if none.
        """
        async with self._session.ws_connect(
            url,
            heartbeat=10.0,
            max_msg_size=MAX_MESSAGE_BYTES,
            proxy=proxy_of(url),
            # Close quickly, because clicks are not received until the old socket is closed.
            timeout=aiohttp.ClientWSTimeout(ws_close=1.0),  # pyright: ignore[reportCallIssue]
        ) as socket:
            while True:
                envelope = await socket.receive(SILENT_S)
                if envelope.type is not aiohttp.WSMsgType.TEXT:
                    return ""
                frame = bounded_json.read(envelope.data, dict[str, Any], MAX_VALUES)
                if frame.get("type") == "disconnect":
                    return to_plain_line(str(frame.get("reason", "")), 40)
                self.why = ""
                if id_ := frame.get("envelope_id"):
                    # Acknowledge within three seconds, or Slack resends the event and shows the
                    # user an error.
                    await socket.send_json({"envelope_id": id_})
                    payload = frame.get("payload") or {}
                    if frame.get("type") == "events_api":
                        self._ask(payload)
                    else:
                        await self._handle_interaction(str(id_), payload)

    async def _handle_interaction(self, id_: str, payload: dict[str, Any]) -> None:
        try:
            user = payload["user"]
            person = str(user.get("username") or user.get("name") or user["id"])
            if payload["type"] == "view_submission":
                view = payload["view"]
                text = str(view["state"]["values"][NOTE][NOTE]["value"] or "")
                if text:
                    self._take(
                        NotificationResponse(
                            id_, str(view["private_metadata"]), person, "slack", text
                        )
                    )
                return
            action = payload["actions"][0]
            if action["action_id"] == ACKNOWLEDGE:
                self._take(NotificationResponse(id_, str(action["value"]), person, "slack"))
            elif action["action_id"] == NOTE:
                view = _note_modal(str(action["value"]))
                await self._slack.call(
                    "views.open", {"trigger_id": payload["trigger_id"], "view": view}
                )
        except LookupError, TypeError, AttributeError:
            log.info("click_not_understood")
        except (DeliveryError, Malformed) as error:
            log.warning("no_form_for_a_note", why=str(error))


def _note_modal(message: str) -> dict[str, object]:
    """Return the modal form for writing a note."""
    field = {
        "type": "plain_text_input",
        "action_id": NOTE,
        "multiline": True,
        "max_length": MAX_TEXT,
    }
    label = {"type": "plain_text", "text": "Added to the timeline; triggers no action"}
    return {
        "type": "modal",
        "private_metadata": message,
        "title": {"type": "plain_text", "text": "Note"},
        "submit": {"type": "plain_text", "text": "Add"},
        "blocks": [{"type": "input", "block_id": NOTE, "element": field, "label": label}],
    }
