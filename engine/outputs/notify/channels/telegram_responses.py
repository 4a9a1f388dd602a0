"""Long polling of Telegram for button clicks and notes, so that no open port is needed."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import structlog

from engine.outputs.notify.channel import DeliveryError
from engine.outputs.notify.channels.chat import ACKNOWLEDGE, NOTE
from engine.outputs.notify.channels.response_listener import ChatResponseListener
from engine.outputs.notify.channels.telegram import MAKE_ADMIN, TelegramApiError, TelegramChannel
from engine.outputs.notify.responses import NotificationResponse

LONG_POLL_TIMEOUT_S = 25
"""How long Telegram holds a poll request open while there are no updates."""
RETRIES, RETRY_DELAY_S, LOOKUP_TIMEOUT_S = 2, 0.5, 3.0
"""Retry limits for a membership lookup.

They are short because the user is waiting for the button to respond.
"""
UPDATE_TYPES = ["callback_query", "message", "channel_post"]
MEMBERS = ("creator", "administrator", "member")
ADMIN_STATUSES = ("creator", "administrator")
"""The member statuses that may respond in a channel, where any subscriber could otherwise click."""

log = structlog.get_logger()


class TelegramResponseListener(ChatResponseListener):
    """Listener for button clicks and replies on the notifier's Telegram messages."""

    name = "Telegram"

    def __init__(
        self,
        telegram: TelegramChannel,
        take: Callable[[NotificationResponse], None],
        message_at: Callable[[str], str],
    ) -> None:
        """Store the callback that receives each acknowledgement or note from Telegram.

        A second function maps a Telegram message id to the name of its notification.
        """
        super().__init__()
        self._telegram = telegram
        self._take = take
        self._message_at = message_at
        self._next = 0
        self.warning = ""
        """Why the last response was ignored although it may have been valid. Empty otherwise."""

    async def listen(self) -> None:
        """Fetch and handle the updates since the last poll."""
        params = {
            "offset": self._next,
            "timeout": LONG_POLL_TIMEOUT_S,
            "allowed_updates": UPDATE_TYPES,
        }
        found = await self._telegram.call("getUpdates", params, LONG_POLL_TIMEOUT_S + 10.0)
        self.why = ""
        for update in found["result"]:
            # Advance the offset first, so that an invalid update is not fetched forever.
            self._next = int(update["update_id"]) + 1
            try:
                if click := update.get("callback_query"):
                    await self._clicked(click)
                elif reply := update.get("message") or update.get("channel_post"):
                    await self._replied(reply)
            except LookupError, TypeError, AttributeError:
                log.info("answer_not_understood", channel=self.name)

    async def _clicked(self, click: dict[str, Any]) -> None:
        action, _, message = str(click["data"]).partition(":")
        is_allowed = await self._may_respond(click["from"], click["message"]["chat"])
        if is_allowed is None:
            feedback = (
                f"Not recorded: Telegram did not confirm your membership. Try again. {MAKE_ADMIN}"
            )
        elif not is_allowed:
            feedback = "Only members of the incident chat may respond."
        elif action == ACKNOWLEDGE:
            self._take(
                NotificationResponse(f"tg {click['id']}", message, _name(click["from"]), "telegram")
            )
            feedback = "Acknowledged."
        elif action == NOTE:
            feedback = "To add a note, reply to the message."
        else:
            feedback = ""
        try:
            is_alert = action == NOTE or is_allowed is None
            answer = {"callback_query_id": click["id"], "text": feedback, "show_alert": is_alert}
            await self._telegram.call("answerCallbackQuery", answer)
        except TelegramApiError:
            log.info(
                "click_too_old"
            )  # The click was made while the notifier was offline, and still counts.

    async def _replied(self, reply: dict[str, Any]) -> None:
        message = self._message_at(str(reply["reply_to_message"]["message_id"]))
        text, chat = str(reply.get("text", "")), reply["chat"]
        if not message or not text or not self._telegram.is_configured(chat):
            return
        # Only administrators can post in a channel, or in the name of a group. Such a post has no user.
        if chat["type"] == "channel" or reply.get("sender_chat", {}).get("id") == chat["id"]:
            person = str(reply.get("author_signature") or "an administrator")
        elif await self._may_respond(reply["from"], chat):
            person = _name(reply["from"])
        else:
            return
        self._take(
            NotificationResponse(
                f"tg note {reply['message_id']}", message, person, "telegram", text
            )
        )

    async def _may_respond(self, who: dict[str, Any], chat: dict[str, Any]) -> bool | None:
        """Check whether the user may respond in the configured chat.

        Return None if that is unknown.
        """
        if not self._telegram.is_configured(chat) or who.get("is_bot"):
            return False
        if chat["type"] == "private":
            return True
        try:
            found = await self._ask("getChatMember", {"chat_id": chat["id"], "user_id": who["id"]})
        except DeliveryError as error:
            return await self._may_without_lookup(who, chat, str(error))
        self.warning = ""
        if chat["type"] == "channel":
            return found["status"] in ADMIN_STATUSES
        return found["status"] in MEMBERS or bool(found.get("is_member"))

    async def _may_without_lookup(
        self, who: dict[str, Any], chat: dict[str, Any], why: str
    ) -> bool | None:
        """Check whether a user may respond in the chat, after the ``getChatMember`` lookup has failed.

        Telegram guarantees that lookup only to bots that are chat administrators. Return None if
        membership is still unknown.
        """
        if chat["type"] != "channel" and not chat.get("username"):
            return True  # Only members see the messages of a private group.
        with suppress(DeliveryError):
            found = await self._ask("getChatAdministrators", {"chat_id": chat["id"]})
            is_admin = any(it["user"]["id"] == who["id"] for it in found["result"])
            if is_admin or chat["type"] == "channel":
                return is_admin
        log.warning("member_not_known", why=why)
        self.warning = (
            "Telegram: a response was ignored because its sender's membership is unknown "
            f"({why}). {MAKE_ADMIN}"
        )
        return None

    async def _ask(self, method: str, body: dict[str, object]) -> dict[str, Any]:
        """Call ``method``, retrying after errors that may be temporary."""
        for _ in range(RETRIES):
            try:
                return await self._telegram.call(method, body, LOOKUP_TIMEOUT_S)
            except DeliveryError as error:
                if isinstance(error, TelegramApiError) and not error.may_have_arrived:
                    raise
            await asyncio.sleep(RETRY_DELAY_S)
        return await self._telegram.call(method, body, LOOKUP_TIMEOUT_S)


def _name(who: dict[str, Any]) -> str:
    full = f"{who.get('first_name', '')} {who.get('last_name', '')}".strip()
    return str(who.get("username") or full or who["id"])
