"""Receives Discord button clicks over an outbound gateway connection; no open port is needed."""

import asyncio
import random
from collections.abc import Callable
from typing import Any

import aiohttp
import structlog

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.types import MAX_TEXT
from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channels.chat import ACKNOWLEDGE, NOTE
from engine.outputs.notify.channels.discord import DiscordChannel
from engine.outputs.notify.channels.response_listener import ChatResponseListener
from engine.outputs.notify.http import proxy_of
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.notify.secrets import Secrets

OP_HEARTBEAT, OP_IDENTIFY = 1, 2
CLICK, FORM = 3, 5
"""Discord's interaction types for a button click and a submitted form."""
RESPOND_WITH_MESSAGE, RESPOND_SILENTLY, RESPOND_WITH_MODAL = 4, 6, 9
"""Discord's interaction response types: a message, a silent acknowledgement and a modal form."""
EPHEMERAL_FLAG = 1 << 6
MAX_MESSAGE_BYTES, MAX_VALUES = 4 << 20, 200_000
WRONG_TOKEN = 4_004

log = structlog.get_logger()


class DiscordClicks(ChatResponseListener):
    """Listener for button clicks and notes on the notifier's Discord messages."""

    name = "Discord"

    def __init__(
        self,
        discord: DiscordChannel,
        secrets: Secrets,
        session: aiohttp.ClientSession,
        take: Callable[[NotificationResponse], None],
    ) -> None:
        """Store the callback that receives each acknowledgement or note from Discord."""
        super().__init__()
        self._discord = discord
        self._secrets = secrets
        self._session = session
        self._take = take

    async def listen(self) -> None:
        """Connect to the gateway and handle events until Discord asks for a reconnect."""
        found = await self._discord.call("GET", "gateway/bot")
        limit = found.get("session_start_limit", {})
        if not limit.get("remaining", 1):
            # Connecting beyond the daily limit makes Discord revoke the token.
            again_s = limit.get("reset_after", 0) / 1_000
            raise DeliveryError("Discord's daily connection limit is reached", again_s=again_s)
        url = f"{str(found['url']).rstrip('/')}/?v=10&encoding=json"
        async with self._session.ws_connect(
            url, max_msg_size=MAX_MESSAGE_BYTES, proxy=proxy_of(url)
        ) as socket:
            await self._listen(socket)

    async def _listen(self, socket: aiohttp.ClientWebSocketResponse) -> None:
        now = asyncio.get_running_loop().time
        every_s, beat_at, newest, is_heartbeat_acked = 45.0, now() + 45.0, None, True
        while True:
            try:
                envelope = await socket.receive(max(0.01, beat_at - now()))
            except TimeoutError:
                if not is_heartbeat_acked:
                    raise DeliveryError("the connection timed out") from None
                await socket.send_json({"op": OP_HEARTBEAT, "d": newest})
                beat_at, is_heartbeat_acked = now() + every_s, False
                continue
            if envelope.type is not aiohttp.WSMsgType.TEXT:
                raise _close_error(socket.close_code)
            payload = bounded_json.read(envelope.data, dict[str, Any], MAX_VALUES)
            newest = payload.get("s") or newest
            match payload.get("op"), payload.get("t"):
                case 10, _:  # Hello
                    every_s = payload["d"]["heartbeat_interval"] / 1_000
                    beat_at = now() + every_s * random.random()
                    await socket.send_json({"op": OP_IDENTIFY, "d": self._who()})
                case 11, _:  # Heartbeat acknowledged
                    is_heartbeat_acked = True
                case 1, _:  # Heartbeat requested
                    beat_at = now()
                case 7, _:  # Reconnect
                    return
                case 9, _:  # Invalid session. Each retry counts toward the daily connection limit.
                    raise DeliveryError("Discord rejected the session")
                case 0, "READY":
                    self.why = ""
                case 0, "INTERACTION_CREATE":
                    await self._handle_interaction(payload["d"])
                case _:
                    pass

    def _who(self) -> dict[str, object]:
        # Interactions arrive without any intents, so none are requested.
        names = {"os": "linux", "browser": "incident-commander", "device": "incident-commander"}
        return {"token": self._secrets.need("discord-bot-token"), "intents": 0, "properties": names}

    async def _handle_interaction(self, it: dict[str, Any]) -> None:
        try:
            action, _, message = str(it["data"]["custom_id"]).partition(":")
            # Anyone who can see the channel may respond; the channel's permissions control access.
            user = it.get("member", {}).get("user", {})
            if str(it["channel_id"]) != self._discord.channel or not user or user.get("bot"):
                words = "Please respond in the incident channel."
                await self._reply(
                    it, RESPOND_WITH_MESSAGE, {"content": words, "flags": EPHEMERAL_FLAG}
                )
                return
            person = str(user.get("username") or user["id"])
            name = f"dc {it['id']}"
            if it["type"] == CLICK and action == NOTE:
                await self._reply(it, RESPOND_WITH_MODAL, _note_modal(message))
                return
            if it["type"] == CLICK and action == ACKNOWLEDGE:
                self._take(NotificationResponse(name, message, person, "discord"))
            text = _modal_text(it["data"]) if it["type"] == FORM else ""
            if text:
                self._take(NotificationResponse(name, message, person, "discord", text))
            await self._reply(it, RESPOND_SILENTLY)
        except LookupError, TypeError, AttributeError:
            log.info("answer_not_understood", channel=self.name)
        except DeliveryError as error:
            log.warning("click_not_answered", channel=self.name, why=str(error))

    async def _reply(
        self, it: dict[str, Any], kind: int, data: dict[str, object] | None = None
    ) -> None:
        """Respond to an interaction.

        The user sees an error unless this happens within three seconds.
        """
        body: dict[str, object] = {"type": kind, **({"data": data} if data else {})}
        await self._discord.call("POST", f"interactions/{it['id']}/{it['token']}/callback", body)


def _close_error(code: int | None) -> DeliveryError | Malformed:
    """Return the exception for the gateway's close ``code``."""
    if code == WRONG_TOKEN:
        return Malformed("discord-bot-token: Discord rejected the token; replace it with a new one")
    return DeliveryError(f"Discord closed the connection ({code})")


def _modal_text(data: dict[str, Any]) -> str:
    """Return the text that the user entered in the note form."""
    return str(data["components"][0]["components"][0]["value"])


def _note_modal(message: str) -> dict[str, object]:
    """Return the modal form for writing a note."""
    field = {
        "type": 4,
        "custom_id": NOTE,
        "style": 2,
        "label": "Added to the timeline; triggers no action",
        "min_length": 1,
        "max_length": MAX_TEXT,
    }
    row = {"type": 1, "components": [field]}
    return {"custom_id": f"{NOTE}:{message}", "title": "Note", "components": [row]}
