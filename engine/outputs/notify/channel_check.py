"""Testing of notification channels: sends a test incident and reports which steps failed."""

import secrets
from collections.abc import AsyncIterator, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.outputs.notify.channel import UNCONFIRMED_KEY, DeliveryError, Notification
from engine.outputs.notify.channel_setup import ConfiguredChannel
from engine.outputs.notify.channels.discord import DiscordChannel
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.channels.teams import UNCONFIRMED, TeamsChannel
from engine.outputs.notify.channels.telegram import TelegramChannel
from engine.outputs.notify.delivery import DeliveryAction, DeliveryMode
from engine.outputs.notify.engine_status import (
    EscalationAlarm,
    FieldLabel,
    NotificationField,
    NotificationStage,
)
from engine.outputs.notify.message import NotificationMessage, message_of

STEPS = {
    DeliveryAction.OPEN: "sent",
    DeliveryAction.CHANGE: "updated",
    DeliveryAction.ACKNOWLEDGE: "acknowledged",
    DeliveryAction.CLOSE: "resolved",
}


class ChannelCheckResult(NamedTuple):
    """The outcome of one step of a channel test."""

    channel: str
    message: str
    is_good: bool


def sample_notifications(
    mode: DeliveryMode, fleet: str, now_ms: int, name: str = ""
) -> Iterator[Notification]:
    """Yield test notifications that open, update and close an incident in the given delivery mode."""
    name = name or f"test-{secrets.token_hex(8)}"
    message = NotificationMessage(
        name=name,
        fleet=fleet,
        stage=NotificationStage.ASKS,
        title="Test notification",
        facts=(
            NotificationField(FieldLabel.DETAILS, "this is a delivery test; nothing is broken"),
        ),
        since_ms=now_ms,
        is_test=True,
    )
    if mode is DeliveryMode.ONCE:
        alarm = EscalationAlarm(name, "handed-over", f"TEST, ignore this: {message.title}")
        yield Notification(DeliveryAction.OPEN, message_of(alarm, fleet, "0" * 12), f"{name}-1")
        return
    over = replace(message, stage=NotificationStage.OVER, ended_ms=now_ms)
    yield Notification(DeliveryAction.OPEN, message, f"{name}-1")
    if mode is DeliveryMode.ALERT:
        yield Notification(
            DeliveryAction.ACKNOWLEDGE, replace(message, acknowledged="the test"), f"{name}-2"
        )
    else:
        yield Notification(
            DeliveryAction.CHANGE, replace(message, stage=NotificationStage.PEOPLE), f"{name}-2"
        )
    yield Notification(DeliveryAction.CLOSE, over, f"{name}-3")


async def check_channel(
    crew: ConfiguredChannel, fleet: str, now_ms: int
) -> AsyncIterator[ChannelCheckResult]:
    """Send the test notifications to a channel and yield each result, stopping at the first failure."""
    name, receipt = crew.member.name, dict[str, str]()
    for notification in sample_notifications(crew.member.delivery_mode, fleet, now_ms):
        try:
            receipt = await crew.channel.send(replace(notification, receipt=receipt))
            if isinstance(crew.channel, SlackChannel) and notification.act is DeliveryAction.OPEN:
                await crew.channel.check(notification.message.name)
        except (DeliveryError, Malformed) as error:
            yield ChannelCheckResult(name, f"NOT {STEPS[notification.act]}: {error}", is_good=False)
            return
        refused = f", but not to {receipt['refused']}" if "refused" in receipt else ""
        doubt = (
            f", but unconfirmed: {receipt[UNCONFIRMED_KEY]}" if UNCONFIRMED_KEY in receipt else ""
        )
        yield ChannelCheckResult(
            name, f"{STEPS[notification.act]}{refused}{doubt}", is_good=not refused
        )


async def check_channel_extras(crew: ConfiguredChannel) -> ChannelCheckResult | None:
    """Run channel-specific checks beyond message delivery, such as whether Discord mentions work.

    Return None if there is nothing to report.
    """
    name, channel = crew.member.name, crew.channel
    if isinstance(channel, TeamsChannel):
        advice = "Check that three cards are in the channel; if not, see the workflow's run history"
        return ChannelCheckResult(name, f"{UNCONFIRMED}. {advice}.", is_good=True)
    problem = ""
    try:
        if isinstance(channel, TelegramChannel):
            problem = await channel.answer_problem()
        elif isinstance(channel, DiscordChannel):
            problem = await channel.mention_problem(f"test-{secrets.token_hex(8)}")
    except (DeliveryError, Malformed) as error:
        problem = f"NOT checked: {error}"
    return ChannelCheckResult(name, problem, is_good=False) if problem else None
