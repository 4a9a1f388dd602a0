"""Construction of the notification channels that the settings configure."""

from collections.abc import Callable, Iterator
from datetime import tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo

import aiohttp

from engine.consensus.cluster.policy import EscalationConfig
from engine.core.clock import Clock
from engine.outputs.notify.channel import Channel
from engine.outputs.notify.channels.apprise import AppriseChannel
from engine.outputs.notify.channels.command import CommandChannel
from engine.outputs.notify.channels.discord import DiscordChannel
from engine.outputs.notify.channels.handover import handover_channels
from engine.outputs.notify.channels.mail import EmailChannel
from engine.outputs.notify.channels.ntfy import NtfyChannel
from engine.outputs.notify.channels.pagerduty import PagerDutyChannel
from engine.outputs.notify.channels.slack import SlackChannel
from engine.outputs.notify.channels.sns import SnsChannel
from engine.outputs.notify.channels.teams import TeamsChannel
from engine.outputs.notify.channels.telegram import TelegramChannel
from engine.outputs.notify.channels.webhook import WebhookChannel
from engine.outputs.notify.delivery import DeliveryMode
from engine.outputs.notify.dispatcher import ChannelProfile
from engine.outputs.notify.secrets import Secrets
from engine.outputs.notify.settings import CHAT_CHANNELS, PAGING_CHANNELS, NotifyConfig, PagingStep

SLACK_GAP_S = 1.2
"""Minimum time between two Slack messages. Slack accepts about one per second per channel."""
TELEGRAM_GAP_S = 3.0
"""Minimum time between two Telegram messages. Telegram accepts 20 per minute in a group."""
DISCORD_GAP_S = 1.2
"""Minimum time between two Discord messages. Discord accepts five in five seconds."""


class ConfiguredChannel(NamedTuple):
    """A notification channel with its routing properties and minimum time between messages."""

    member: ChannelProfile
    channel: Channel
    gap_s: float = 0.0


def zone_of(notify: NotifyConfig) -> tzinfo | None:
    """Return the time zone for times in notifications, or None for local time."""
    return ZoneInfo(notify.zone) if notify.zone else None


def build_channels(
    notify: NotifyConfig,
    secrets: Secrets,
    session: aiohttp.ClientSession,
    clock: Clock,
    receipt_of: Callable[[str], dict[str, str]] = lambda _: {},
    handover: EscalationConfig | None = None,
) -> Iterator[ConfiguredChannel]:
    """Create and yield every notification channel that the settings configure.

    The given callback takes a channel's name and returns the ids of the last message sent there.
    """
    zone, steps = zone_of(notify), notify.steps
    turns = {
        channel: tuple(n for n, it in enumerate(steps) if it.by == channel)
        for channel in (*CHAT_CHANNELS, "webhook", "teams")
    }
    if notify.slack:
        newest = receipt_of("slack")
        # The settings may now name a different Slack channel.
        known = newest.get("named", notify.slack) == notify.slack
        channel_id = newest.get("channel", "") if known else ""
        slack = SlackChannel(notify, secrets, session, zone, channel_id)
        yield ConfiguredChannel(
            ChannelProfile("slack", DeliveryMode.IN_PLACE, True, turns["slack"]), slack, SLACK_GAP_S
        )
    if notify.webhook:
        url = notify.webhook if isinstance(notify.webhook, str) else ""
        webhook = WebhookChannel(url, secrets, session, clock)
        yield ConfiguredChannel(
            ChannelProfile("webhook", DeliveryMode.POST, True, turns["webhook"]), webhook
        )
    if notify.telegram:
        telegram = TelegramChannel(notify, secrets, session, zone)
        member = ChannelProfile("telegram", DeliveryMode.IN_PLACE, True, turns["telegram"])
        yield ConfiguredChannel(member, telegram, TELEGRAM_GAP_S)
    if notify.discord:
        discord = DiscordChannel(notify, secrets, session, zone)
        member = ChannelProfile("discord", DeliveryMode.IN_PLACE, True, turns["discord"])
        yield ConfiguredChannel(member, discord, DISCORD_GAP_S)
    if notify.teams:
        teams = TeamsChannel(secrets, session, zone)
        yield ConfiguredChannel(
            ChannelProfile("teams", DeliveryMode.POST, False, turns["teams"]), teams
        )
    called = {step.by for step in steps}
    for by in PAGING_CHANNELS:
        if notify.has(by) and by not in called:
            # A configured channel that is not a paging step gets a copy of every page.
            yield _build_paging_channel(by, PagingStep(by), (), notify, secrets, session, clock)
    for number, step in enumerate(steps):
        if step.by in PAGING_CHANNELS:
            alike = [n for n, it in enumerate(steps) if it.by == step.by]
            name = step.by if len(alike) == 1 else f"{step.by} {alike.index(number) + 1}"
            yield _build_paging_channel(name, step, (number,), notify, secrets, session, clock)
    for name, channel in handover_channels(handover or EscalationConfig(), clock).items():
        yield ConfiguredChannel(ChannelProfile(name, DeliveryMode.ONCE, False), channel)


def _build_paging_channel(
    name: str,
    step: PagingStep,
    turns: tuple[int, ...],
    notify: NotifyConfig,
    secrets: Secrets,
    session: aiohttp.ClientSession,
    clock: Clock,
) -> ConfiguredChannel:
    zone = zone_of(notify)
    to = (step.to,) if isinstance(step.to, str) else step.to
    if step.by == "pagerduty":
        pagerduty = PagerDutyChannel(notify, secrets, session, zone)
        return ConfiguredChannel(ChannelProfile(name, DeliveryMode.ALERT, False, turns), pagerduty)
    channel: Channel
    person = ""
    if step.by == "mail":
        everybody = (notify.mail,) if isinstance(notify.mail, str) else notify.mail
        readers = to or everybody
        channel = EmailChannel(notify.smtp, readers, secrets, zone)
        person = readers[0] if len(readers) == 1 else ""
    elif step.by == "ntfy":
        url = notify.ntfy if isinstance(notify.ntfy, str) else ""
        channel = NtfyChannel(url, to, secrets, session, zone)
        to = ()  # The recipients are displayed, but the name of a topic is like a password.
    elif step.by == "sns":
        channel = SnsChannel(notify.sns, zone, secrets.aws_profile)
    elif step.by == "command":
        channel = CommandChannel((*notify.command, *to), clock)
    else:
        channel = AppriseChannel(secrets, zone)
    return ConfiguredChannel(
        ChannelProfile(name, DeliveryMode.POST, False, turns, person, ", ".join(to)), channel
    )
