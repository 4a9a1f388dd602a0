"""The interface that every notification channel implements, and its error type. No I/O."""

from typing import Protocol

import msgspec

from engine.outputs.notify.delivery import DeliveryAction
from engine.outputs.notify.message import NotificationMessage

PERMANENT_ERROR_RETRY_S = 3_600.0
"""Retry delay after an error that only a person can fix."""
UNCONFIRMED_KEY = "unconfirmed"
"""The key in a receipt by which a channel reports that the notification may reach nobody."""


class Notification(msgspec.Struct, frozen=True):
    """One delivery to a channel: a message and what to do with it, such as open, update or close."""

    act: DeliveryAction
    message: NotificationMessage
    id: str
    """The delivery id, which stays the same on retries."""
    repeats: bool = False
    """Whether an earlier attempt may already have arrived."""
    receipt: dict[str, str] = {}
    """The channel's identifiers for the message that this delivery updates."""
    due_ms: int = 0
    """Time of the first attempt, or 0 for now."""

    @property
    def happened_ms(self) -> int:
        """When the reported event happened, in Unix milliseconds, or 0 for the current time.

        A delayed delivery does not change this time.
        """
        known_ms = {
            DeliveryAction.OPEN: self.message.since_ms,
            DeliveryAction.CLOSE: self.message.ended_ms,
        }
        return known_ms.get(self.act, 0) or self.due_ms

    @property
    def event(self) -> str:
        """The event type for webhooks and commands, such as ``incident.opened``."""
        event = "fleet.changed" if self.message.is_notice else _EVENTS[self.act]
        return event.replace("incident.", "warning.") if self.message.warnings else event


_EVENTS = {
    DeliveryAction.OPEN: "incident.opened",
    DeliveryAction.CHANGE: "incident.changed",
    DeliveryAction.ACKNOWLEDGE: "incident.acknowledged",
    DeliveryAction.CLOSE: "incident.closed",
    DeliveryAction.AGAIN: "incident.changed",
    DeliveryAction.REPLY: "incident.changed",
}


class DeliveryError(Exception):
    """A notification could not be delivered. The message has the reason but no URL or secret."""

    def __init__(
        self,
        why: str,
        remedy: str = "",
        *,
        may_have_arrived: bool = False,
        only_this: bool = False,
        again_s: float = 0.0,
    ) -> None:
        """Describe the failure and its fix.

        Args:
            why: A short reason.
            remedy: What a person must do, or empty if a retry may succeed.
            may_have_arrived: Whether the notification may have been delivered anyway.
            only_this: Whether the failure affects only this notification rather than the whole channel.
            again_s: Seconds to wait before a retry, if the service asked for that or an earlier
                retry is pointless.
        """
        super().__init__(f"{why}; {remedy}" if remedy else why)
        self.may_have_arrived = may_have_arrived
        self.only_this = only_this
        self.again_s = again_s


class NoRecipientError(DeliveryError):
    """The channel has accepted a notification, but has nobody to forward it to."""


class Channel(Protocol):
    """A notification channel, such as Slack or email. Notifications are sent to it sequentially."""

    async def send(self, notification: Notification) -> dict[str, str]:
        """Deliver a notification, and return the channel's ids for the sent message.

        Raises:
            DeliveryError: The delivery failed or its outcome is unknown.
            engine.core.codec.Malformed: A secret is missing. The message says where to put it.
        """
        ...
