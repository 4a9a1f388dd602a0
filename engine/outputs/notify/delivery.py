"""Rules for what a channel must send next to bring a notification up to date. No I/O."""

from enum import Enum, StrEnum, auto

import msgspec

from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.grouping import REGROUP_WINDOW_MS
from engine.outputs.notify.message import NotificationMessage

STORM_UPDATE_INTERVAL_MS = 60_000
"""Minimum time between two notifications about new incidents during an alert storm."""
MINOR_SEVERITY = 3


class DeliveryMode(Enum):
    """How a channel presents a notification and its updates."""

    IN_PLACE = auto()
    """A single message that is edited in place."""
    ALERT = auto()
    """An alert that is triggered, acknowledged and resolved under one key."""
    POST = auto()
    """A new message, such as an email, for each update. Only important updates are sent."""
    ONCE = auto()
    """One message per alarm, with no updates and no resolution."""


class DeliveryAction(StrEnum):
    """The type of a delivery, such as opening, updating or closing a notification."""

    OPEN = "open"
    CHANGE = "change"
    ACKNOWLEDGE = "acknowledge"
    CLOSE = "close"
    AGAIN = "again"
    """Trigger an acknowledged alert again, because a mere update would not page anyone."""
    REPLY = "reply"
    """Post a thread reply, because editing a message in place does not alert anyone."""


class DeliveredState(msgspec.Struct, frozen=True, omit_defaults=True):
    """The state of a notification as it was last delivered to a channel."""

    stage: NotificationStage
    digest: str = ""
    size: int = 0
    """Number of open incidents in the delivered message."""
    acknowledged: str = ""
    at_ms: int = 0
    number: int = 0
    """Sequence number of the last delivery for this notification."""
    round: int = 0
    """The paging round at the time of the delivery."""
    receipt: dict[str, str] = {}
    """The channel's identifiers for the message."""
    approval_requests: int = msgspec.field(name="asked", default=0)
    """The message's number of approval requests at the time of the delivery."""
    revision: int = 0
    """The revision of the message that was sent."""
    severity: int = 0
    note_entry: int = 0
    """The ledger entry of the newest note that was sent."""

    @property
    def is_open(self) -> bool:
        """Whether the channel still shows the notification as open."""
        return self.stage is not NotificationStage.OVER


class DeliveryOptions(msgspec.Struct, frozen=True):
    """The options that determine which deliveries a channel gets for one notification."""

    delivery_mode: DeliveryMode = msgspec.field(name="habit")
    receives_all: bool = msgspec.field(name="hears_all", default=False)
    """Whether the channel also receives incidents that the swarm fixes without people."""
    is_called: bool = True
    """Whether it is this channel's turn to page.

    Resolutions of delivered notifications are sent regardless.
    """
    round: int = 0
    """The current paging round. Each new round notifies the channel again."""
    is_quiet: bool = False
    """Whether quiet hours are in effect, which postpones notifications about resolved incidents."""


def next_delivery_action(
    message: NotificationMessage,
    delivered: DeliveredState | None,
    listener: DeliveryOptions,
    now_ms: int,
    *,
    unsure: bool = False,
) -> DeliveryAction | None:
    """Return what a channel must do next for a notification, such as open, update or close it, or None.

    This depends on what the channel last received, and on whether the outcome of an earlier
    delivery is unknown.
    """
    if listener.delivery_mode is DeliveryMode.ONCE or message.is_notice:
        return DeliveryAction.OPEN if delivered is None else None
    if listener.delivery_mode is DeliveryMode.IN_PLACE:
        return _next_in_place_action(message, delivered, listener, now_ms, unsure=unsure)
    return _next_alerting_action(message, delivered, listener, now_ms, unsure=unsure)


def _next_alerting_action(
    message: NotificationMessage,
    delivered: DeliveredState | None,
    listener: DeliveryOptions,
    now_ms: int,
    *,
    unsure: bool,
) -> DeliveryAction | None:
    is_open = delivered is not None and delivered.is_open
    if not message.is_over and not is_open:
        if unsure and message.acknowledged and listener.delivery_mode is DeliveryMode.ALERT:
            return (
                DeliveryAction.ACKNOWLEDGE
            )  # If the alert did arrive, it would keep paging people.
        wanted = listener.receives_all or (listener.is_called and message.is_open_page)
        return DeliveryAction.OPEN if wanted else None
    if message.is_over and not is_open and not unsure:
        return None
    if message.is_over:
        makes_noise = listener.delivery_mode is DeliveryMode.POST
        if not message.settled or (makes_noise and listener.is_quiet):
            return None
        return DeliveryAction.CLOSE
    assert delivered is not None, "an open notification has a delivery record"
    if listener.delivery_mode is DeliveryMode.ALERT:
        if message.acknowledged and not delivered.acknowledged:
            return DeliveryAction.ACKNOWLEDGE
        return _alert_update(message, delivered, listener, now_ms)
    return (
        DeliveryAction.CHANGE if _needs_another_post(message, delivered, listener, now_ms) else None
    )


def _alert_update(
    message: NotificationMessage, delivered: DeliveredState, listener: DeliveryOptions, now_ms: int
) -> DeliveryAction | None:
    is_revised = _is_revised(message, delivered, now_ms)
    if not message.is_open_page:
        is_due = (is_revised and message.stage.is_urgent) or _is_more_severe(message, delivered)
        return DeliveryAction.CHANGE if is_due else None
    if listener.is_called and (
        listener.round > delivered.round or _has_become_major(message, delivered)
    ):
        return DeliveryAction.AGAIN
    if is_revised and listener.is_called:
        # An update of an open alert pages nobody and keeps the old title. That is enough only
        # for a storm whose alert is still paging.
        return (
            DeliveryAction.CHANGE
            if message.is_storm and not delivered.acknowledged
            else DeliveryAction.AGAIN
        )
    is_due = _needs_more_attention(message, delivered) or _is_more_severe(message, delivered)
    return DeliveryAction.CHANGE if is_due else None


def _is_more_severe(message: NotificationMessage, delivered: DeliveredState) -> bool:
    return 0 < message.severity < delivered.severity


def _has_become_major(message: NotificationMessage, delivered: DeliveredState) -> bool:
    """Check whether an incident that was sent as SEV3 or SEV4, and may have woken nobody, is now worse."""
    return 0 < message.severity < MINOR_SEVERITY <= delivered.severity


def _next_in_place_action(
    message: NotificationMessage,
    delivered: DeliveredState | None,
    listener: DeliveryOptions,
    now_ms: int,
    *,
    unsure: bool,
) -> DeliveryAction | None:
    if delivered is not None:
        return DeliveryAction.CHANGE if delivered.digest != message.digest else None
    if (
        not unsure
        and message.is_over
        and (listener.is_quiet or now_ms - message.ended_ms >= REGROUP_WINDOW_MS)
    ):
        return None
    return DeliveryAction.OPEN


def _needs_another_post(
    message: NotificationMessage, delivered: DeliveredState, listener: DeliveryOptions, now_ms: int
) -> bool:
    if listener.receives_all and message.acknowledged != delivered.acknowledged:
        return True
    if _is_revised(message, delivered, now_ms) and (
        listener.receives_all or message.stage.is_urgent
    ):
        return True
    if message.stage.is_urgent and _has_become_major(message, delivered):
        return True
    if message.acknowledged:
        return False
    return _needs_more_attention(message, delivered) or (
        listener.is_called and listener.round > delivered.round
    )


def _needs_more_attention(message: NotificationMessage, delivered: DeliveredState) -> bool:
    """Check whether a notification is more urgent than when last sent, or asks for a new approval."""
    return message.stage.rank > delivered.stage.rank or (
        message.stage.is_urgent and message.approval_requests > delivered.approval_requests
    )


def _is_revised(message: NotificationMessage, delivered: DeliveredState, now_ms: int) -> bool:
    """Check whether a notification has gained a new incident or cause since it was last sent.

    During an alert storm, such updates are rate-limited.
    """
    is_too_soon = message.is_storm and 0 <= now_ms - delivered.at_ms < STORM_UPDATE_INTERVAL_MS
    return message.revision > delivered.revision and not is_too_soon


def reply_due(
    message: NotificationMessage,
    root: DeliveredState | None,
    delivered: DeliveredState | None,
    listener: DeliveryOptions,
    now_ms: int = 0,
) -> bool:
    """Check whether a reply must be posted in the notification's chat thread.

    A reply is posted to page people, to report a new incident or cause, and to report the resolution.
    """
    if root is None:
        return False
    if message.is_over:
        return delivered is not None and delivered.is_open and message.settled
    if delivered is not None and _is_revised(message, delivered, now_ms):
        return True
    if not message.is_open_page:
        # Replies are sent before edits, so the root still has the revision that people saw.
        return delivered is None and message.revision > root.revision
    return (
        delivered is None
        or _needs_more_attention(message, delivered)
        or listener.round > delivered.round
    )


def is_note_due(
    message: NotificationMessage,
    delivered: DeliveredState | None,
    reply: DeliveredState | None = None,
) -> bool:
    """Check whether a channel that shows the open notification has yet to get its newest note."""
    if delivered is None or not delivered.is_open or message.is_over:
        return False
    return message.note_entry > max(
        delivered.note_entry, reply.note_entry if reply is not None else 0
    )


def delivered_state_after(
    message: NotificationMessage,
    listener: DeliveryOptions,
    number: int,
    now_ms: int,
    receipt: dict[str, str],
) -> DeliveredState:
    """Return the record of what a channel last received, once ``message`` has been delivered to it."""
    # No resolution follows such a warning, and the journal never deletes an open record.
    is_final = bool(message.warnings) and listener.delivery_mode is DeliveryMode.ONCE
    return DeliveredState(
        NotificationStage.OVER if is_final else message.stage,
        message.digest,
        len(message.keys),
        message.acknowledged,
        now_ms,
        number,
        listener.round,
        receipt,
        message.approval_requests,
        message.revision,
        message.severity,
        message.note_entry,
    )
