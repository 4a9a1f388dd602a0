"""Construction of the notification channels that the settings configure."""

from collections.abc import Callable, Iterator
from datetime import tzinfo
from typing import NamedTuple
from zoneinfo import ZoneInfo

import aiohttp

from engine.consensus.cluster.policy import Handover
from engine.core.clock import Clock
from engine.notify.channel import Way
from engine.notify.channels.apprise import Apprise
from engine.notify.channels.command import OwnCommand
from engine.notify.channels.discord import Discord
from engine.notify.channels.handover import handover_ways
from engine.notify.channels.mail import Mail
from engine.notify.channels.pagerduty import PagerDuty
from engine.notify.channels.slack import Slack
from engine.notify.channels.teams import Teams
from engine.notify.channels.telegram import Telegram
from engine.notify.channels.webhook import Webhook
from engine.notify.delivery import Habit
from engine.notify.dispatcher import Member
from engine.notify.secrets import Secrets
from engine.notify.settings import CHATS, PAGING, Step, Tell

SLACK_GAP_S = 1.2
"""Minimum time between two Slack messages. Slack accepts about one per second per channel."""
TELEGRAM_GAP_S = 3.0
"""Minimum time between two Telegram messages. Telegram accepts 20 per minute in a group."""
DISCORD_GAP_S = 1.2
"""Minimum time between two Discord messages. Discord accepts five in five seconds."""


class Crew(NamedTuple):
    """A notification channel with its routing properties and minimum time between messages."""

    member: Member
    way: Way
    gap_s: float = 0.0


def zone_of(tell: Tell) -> tzinfo | None:
    """Return the time zone for times in notifications, or None for local time."""
    return ZoneInfo(tell.zone) if tell.zone else None


def crew_of(
    tell: Tell,
    secrets: Secrets,
    session: aiohttp.ClientSession,
    clock: Clock,
    receipt_of: Callable[[str], dict[str, str]] = lambda _: {},
    handover: Handover | None = None,
) -> Iterator[Crew]:
    """Yield every configured channel. ``receipt_of`` returns a channel's newest receipt."""
    zone, steps = zone_of(tell), tell.steps
    turns = {
        way: tuple(n for n, it in enumerate(steps) if it.by == way)
        for way in (*CHATS, "webhook", "teams")
    }
    if tell.slack:
        newest = receipt_of("slack")
        # The settings may now name a different Slack channel.
        known = newest.get("named", tell.slack) == tell.slack
        channel_id = newest.get("channel", "") if known else ""
        slack = Slack(tell, secrets, session, zone, channel_id)
        yield Crew(Member("slack", Habit.IN_PLACE, True, turns["slack"]), slack, SLACK_GAP_S)
    if tell.webhook:
        url = tell.webhook if isinstance(tell.webhook, str) else ""
        webhook = Webhook(url, secrets, session, clock)
        yield Crew(Member("webhook", Habit.POST, True, turns["webhook"]), webhook)
    if tell.telegram:
        telegram = Telegram(tell, secrets, session, zone)
        member = Member("telegram", Habit.IN_PLACE, True, turns["telegram"])
        yield Crew(member, telegram, TELEGRAM_GAP_S)
    if tell.discord:
        discord = Discord(tell, secrets, session, zone)
        member = Member("discord", Habit.IN_PLACE, True, turns["discord"])
        yield Crew(member, discord, DISCORD_GAP_S)
    if tell.teams:
        teams = Teams(secrets, session, zone)
        yield Crew(Member("teams", Habit.POST, False, turns["teams"]), teams)
    called = {step.by for step in steps}
    for by in PAGING:
        if tell.has(by) and by not in called:
            # A configured channel that is not a paging step gets a copy of every page.
            yield _crew(by, Step(by), (), tell, secrets, session, clock)
    for number, step in enumerate(steps):
        if step.by in PAGING:
            alike = [n for n, it in enumerate(steps) if it.by == step.by]
            name = step.by if len(alike) == 1 else f"{step.by} {alike.index(number) + 1}"
            yield _crew(name, step, (number,), tell, secrets, session, clock)
    for name, way in handover_ways(handover or Handover(), clock).items():
        yield Crew(Member(name, Habit.ONCE, False), way)


def _crew(
    name: str,
    step: Step,
    turns: tuple[int, ...],
    tell: Tell,
    secrets: Secrets,
    session: aiohttp.ClientSession,
    clock: Clock,
) -> Crew:
    zone = zone_of(tell)
    to = (step.to,) if isinstance(step.to, str) else step.to
    if step.by == "pagerduty":
        pagerduty = PagerDuty(tell, secrets, session, zone)
        return Crew(Member(name, Habit.ALERT, False, turns), pagerduty)
    way: Way
    person = ""
    if step.by == "mail":
        everybody = (tell.mail,) if isinstance(tell.mail, str) else tell.mail
        readers = to or everybody
        way = Mail(tell.smtp, readers, secrets, zone)
        person = readers[0] if len(readers) == 1 else ""
    elif step.by == "command":
        way = OwnCommand((*tell.command, *to), clock)
    else:
        way = Apprise(secrets, zone)
    return Crew(Member(name, Habit.POST, False, turns, person, ", ".join(to)), way)
