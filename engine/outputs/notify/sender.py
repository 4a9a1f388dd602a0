"""The task that sends and updates the notifications of one channel.

Channels never block each other or the dispatcher. Each channel sends sequentially, so a delayed
update cannot arrive after the incident's resolution.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.process.scheduler import next_tick
from engine.outputs.notify.channel import (
    PERMANENT_ERROR_RETRY_S,
    UNCONFIRMED_KEY,
    Channel,
    DeliveryError,
    Notification,
)
from engine.outputs.notify.delivery import (
    DeliveredState,
    DeliveryAction,
    DeliveryMode,
    DeliveryOptions,
    delivered_state_after,
    is_note_due,
    next_delivery_action,
    reply_due,
)
from engine.outputs.notify.escalation import PageState
from engine.outputs.notify.journal import DeliveryIntent, DeliveryJournal
from engine.outputs.notify.message import NotificationMessage, to_plain_line
from engine.outputs.notify.page_text import for_page

FIRST_BACKOFF_S = 1.0
MAX_BACKOFF_S = 60.0
MAX_PAGE_BACKOFF_S = 5.0
"""Maximum delay between attempts to deliver a page, so that it arrives within ten seconds after the channel recovers."""
POLL_INTERVAL_S = 0.5
REPLIES = "/replies"
"""Suffix of the journal slot for a notification's thread replies."""

log = structlog.get_logger()


class DesiredNotification(NamedTuple):
    """A notification that a channel should show, with the channel's delivery options."""

    message: NotificationMessage
    listener: DeliveryOptions


class DueDelivery(NamedTuple):
    """A delivery that is due now."""

    act: DeliveryAction
    slot: str
    wanted: DesiredNotification

    @property
    def message(self) -> NotificationMessage:
        """The message to deliver."""
        return self.wanted.message


class DeliveryBackoff(NamedTuple):
    """The retry state after failed deliveries, timed on a monotonic clock."""

    began_ms: int
    failures: int
    retry_after_s: float
    """The retry delay that the error specified, or 0 for exponential backoff."""

    def is_over(self, now_ms: int, *, is_page: bool) -> bool:
        """Check whether the retry delay has passed."""
        max_backoff_s = MAX_PAGE_BACKOFF_S if is_page else MAX_BACKOFF_S
        backoff_s = self.retry_after_s or min(
            max_backoff_s, FIRST_BACKOFF_S * 2 ** min(self.failures - 1, 10)
        )
        return now_ms - self.began_ms >= int(1_000 * min(backoff_s, PERMANENT_ERROR_RETRY_S))


class Sender:
    """Task that delivers the notifications of one channel, with retries."""

    def __init__(
        self,
        name: str,
        channel: Channel,
        journal: DeliveryJournal,
        clock: Clock,
        gap_s: float = 0.0,
        called: Callable[[str, NotificationMessage], None] = lambda _channel, _message: None,
    ) -> None:
        """Set up the sender for one notification channel.

        ``gap_s`` is the channel's minimum time between messages. The given callback is invoked each
        time a delivery has paged someone.
        """
        self.name = name
        self._channel = channel
        self._journal = journal
        self._clock = clock
        self._gap_s = gap_s
        self._called = called
        self._wanted: Sequence[DesiredNotification] = ()
        self._pauses: dict[str, DeliveryBackoff] = {}
        """The backoff state by slot. The empty key applies to the whole channel."""
        self.why = ""
        """The reason why the last delivery failed, or empty if it succeeded."""
        self.stuck_ms = 0
        """Time since which deliveries have been failing, or 0 if none is."""

    def want(self, wanted: Sequence[DesiredNotification]) -> None:
        """Replace the set of notifications that the channel should show."""
        self._wanted = wanted

    def has(self, message: NotificationMessage) -> bool:
        """Check whether this channel has paged someone about ``message``.

        Pages from before the paging escalation last restarted do not count.
        """
        delivered, _ = self._journal.delivery_state(self.name, message.name)
        rounds = [it.listener.round for it in self._wanted if it.message.name == message.name]
        has_it = delivered is not None and delivered.is_open and delivered.stage.is_urgent
        return has_it and delivered is not None and delivered.round >= max(rounds, default=0)

    def page_state(self, message: NotificationMessage) -> PageState:
        """Return how far this channel has got with the page about ``message``."""
        delivered, _ = self._journal.delivery_state(self.name, message.name)
        if delivered is None or not self.has(message):
            return PageState.UNDELIVERED
        return (
            PageState.UNCONFIRMED if UNCONFIRMED_KEY in delivered.receipt else PageState.DELIVERED
        )

    @property
    def is_page_stuck(self) -> bool:
        """Whether this channel is failing to deliver while an urgent notification is unacknowledged."""
        return bool(self.stuck_ms) and any(it.message.is_open_page for it in self._wanted)

    async def run(self) -> None:
        """Send due deliveries until cancelled."""
        while True:
            sent = await self.send_next()
            await (asyncio.sleep(self._gap_s) if sent else next_tick(POLL_INTERVAL_S))

    async def send_next(self) -> bool:
        """Send the most urgent due delivery. Return False if none is due or it failed."""
        now_ms = self._clock.unix_ms()
        due = [it for wanted in self._wanted for it in self._due(wanted, now_ms)]
        if not due:
            self.why, self.stuck_ms = "", 0
            return False
        ready = [it for it in due if not self._pauses_now(it)]
        if not ready:
            return False
        return await self._send(max(ready, key=self._urgency), now_ms)

    def _urgency(self, due: DueDelivery) -> tuple[int, int]:
        """Return a sort key by urgency. At equal urgency, deliveries that keep failing go last."""
        backoff = self._pauses.get(due.slot)
        return due.message.stage.rank, -backoff.failures if backoff else 0

    def _pauses_now(self, due: DueDelivery) -> bool:
        now_ms = self._clock.monotonic_ns() // 1_000_000
        # Retry ``[handover]`` slowly, because its receiver may page someone on each failed attempt.
        is_page = (
            due.message.is_open_page and due.wanted.listener.delivery_mode is not DeliveryMode.ONCE
        )
        pauses = [self._pauses[it] for it in ("", due.slot) if it in self._pauses]
        return not all(it.is_over(now_ms, is_page=is_page) for it in pauses)

    def _due(self, wanted: DesiredNotification, now_ms: int) -> list[DueDelivery]:
        message, listener = wanted
        delivered, intent = self._journal.delivery_state(self.name, message.name)
        unsure = intent is not None and intent.may_have_arrived
        if listener.delivery_mode is DeliveryMode.IN_PLACE:
            # Send the reply first: in a storm the message is edited constantly, and edits alert
            # nobody.
            slot = message.name + REPLIES
            reply, _ = self._journal.delivery_state(self.name, slot)
            if reply_due(message, delivered, reply, listener, now_ms):
                return [DueDelivery(DeliveryAction.REPLY, slot, wanted)]
            if is_note_due(message, delivered, reply):
                return [DueDelivery(DeliveryAction.REPLY, slot, _as_note(wanted))]
        act = next_delivery_action(message, delivered, listener, now_ms, unsure=unsure)
        # An alert gets no event for a note, which would reopen it if somebody had resolved it.
        if (
            act is None
            and listener.delivery_mode is DeliveryMode.POST
            and is_note_due(message, delivered)
        ):
            return [DueDelivery(DeliveryAction.CHANGE, message.name, _as_note(wanted))]
        return [] if act is None else [DueDelivery(act, message.name, wanted)]

    async def _send(self, due: DueDelivery, now_ms: int) -> bool:
        delivered, before = self._journal.delivery_state(self.name, due.slot)
        number = delivered.number if delivered is not None else 0
        repeats = False
        if before is not None:
            # Changed content needs a new id, or the receiver would discard it as a duplicate.
            repeats = (before.act, before.digest) == (due.act, due.message.digest)
            number = before.number - 1 if repeats else before.number
        maybe = before is not None and before.may_have_arrived
        due_ms = before.due_ms if before is not None and repeats else now_ms
        intent = DeliveryIntent(due.act, number + 1, due.message.digest, due_ms=due_ms)
        self._journal.intend(self.name, due.slot, intent)
        notification = Notification(
            due.act,
            for_page(due.message),
            f"{due.slot.replace('/', '-')}-{intent.number}",
            repeats=maybe and (repeats or due.act is DeliveryAction.OPEN),
            receipt=self._receipt(due, delivered),
            due_ms=due_ms,
        )
        try:
            receipt = await self._channel.send(notification)
        except (DeliveryError, Malformed) as error:
            self._failed(due, intent, maybe=maybe, error=error, now_ms=now_ms)
            return False
        except Exception as error:
            # A bug in one channel must not stop the others.
            log.exception("channel_broken", channel=self.name)
            why = DeliveryError(f"internal error: {type(error).__name__}", may_have_arrived=True)
            self._failed(due, intent, maybe=maybe, error=why, now_ms=now_ms)
            return False
        # Record the page before the receipt. After the receipt it is not resent, so a crash would
        # lose the record.
        is_silent = (
            due.wanted.listener.delivery_mode is DeliveryMode.IN_PLACE
            and due.act is not DeliveryAction.REPLY
        )
        if due.message.is_open_page and not is_silent and not due.message.announces_note:
            self._called(self.name, due.message)
        taken = delivered_state_after(
            due.message, due.wanted.listener, intent.number, now_ms, receipt
        )
        if due.message.announces_note and delivered is not None:
            # The note's headline replaces the usual one, so nothing else counts as delivered.
            taken = msgspec.structs.replace(
                delivered, number=taken.number, receipt=receipt, note_entry=taken.note_entry
            )
        self._journal.receive(self.name, due.slot, taken)
        self._pauses.pop(due.slot, None)
        self._pauses.pop("", None)
        self.why, self.stuck_ms = "", 0
        log.info("notification_sent", channel=self.name, act=due.act, message=due.message.name)
        return True

    def _receipt(self, due: DueDelivery, delivered: DeliveredState | None) -> dict[str, str]:
        """Return the channel's ids for the message, or for the thread's root if this is a reply."""
        if due.act is DeliveryAction.REPLY:
            delivered, _ = self._journal.delivery_state(self.name, due.message.name)
        return delivered.receipt if delivered is not None else {}

    def _failed(
        self,
        due: DueDelivery,
        intent: DeliveryIntent,
        *,
        maybe: bool,
        error: DeliveryError | Malformed,
        now_ms: int,
    ) -> None:
        if isinstance(error, DeliveryError):
            maybe, retry_after_s = maybe or error.may_have_arrived, error.again_s
            scope = due.slot if error.only_this else ""
        else:
            retry_after_s, scope = 0.0, ""
        tried = msgspec.structs.replace(intent, may_have_arrived=maybe)
        self._journal.intend(self.name, due.slot, tried)
        failures = self._pauses[scope].failures if scope in self._pauses else 0
        began_ms = self._clock.monotonic_ns() // 1_000_000
        self._pauses[scope] = DeliveryBackoff(began_ms, failures + 1, retry_after_s)
        self.why, self.stuck_ms = to_plain_line(str(error)), self.stuck_ms or now_ms
        log.warning(
            "notification_failed",
            channel=self.name,
            act=due.act,
            message=due.message.name,
            why=self.why,
        )


def _as_note(wanted: DesiredNotification) -> DesiredNotification:
    return wanted._replace(message=msgspec.structs.replace(wanted.message, announces_note=True))
