"""Testing of notification channels: sends a marked test incident and reports what is missing."""

import secrets
from collections.abc import AsyncIterator, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.notify.channel import Letter, NotTaken
from engine.notify.channel_setup import Crew
from engine.notify.channels.discord import Discord
from engine.notify.channels.slack import Slack
from engine.notify.channels.teams import UNCONFIRMED, Teams
from engine.notify.channels.telegram import Telegram
from engine.notify.delivery import Act, Habit
from engine.notify.engine_status import Alarm, Fact, Stage
from engine.notify.message import Message, message_of

STEPS = {
    Act.OPEN: "sent",
    Act.CHANGE: "changed",
    Act.ACKNOWLEDGE: "acknowledged",
    Act.CLOSE: "ended",
}


class Result(NamedTuple):
    """The outcome of one step of a channel test."""

    way: str
    said: str
    is_good: bool


def letters(habit: Habit, fleet: str, now_ms: int) -> Iterator[Letter]:
    """Yield test notifications that open, update and close an incident in the given delivery mode."""
    name = f"test-{secrets.token_hex(8)}"
    message = Message(
        name=name,
        fleet=fleet,
        stage=Stage.ASKS,
        title="a test of the messages",
        facts=(Fact("What", "somebody tries whether messages arrive; nothing is broken"),),
        since_ms=now_ms,
        is_test=True,
    )
    if habit is Habit.ONCE:
        alarm = Alarm(name, "handed-over", f"TEST, ignore this: {message.title}")
        yield Letter(Act.OPEN, message_of(alarm, fleet, "0" * 12), f"{name}-1")
        return
    over = replace(message, stage=Stage.OVER, ended_ms=now_ms)
    yield Letter(Act.OPEN, message, f"{name}-1")
    if habit is Habit.ALERT:
        yield Letter(Act.ACKNOWLEDGE, replace(message, acknowledged="the test"), f"{name}-2")
    else:
        yield Letter(Act.CHANGE, replace(message, stage=Stage.PEOPLE), f"{name}-2")
    yield Letter(Act.CLOSE, over, f"{name}-3")


async def try_way(crew: Crew, fleet: str, now_ms: int) -> AsyncIterator[Result]:
    """Send the test notifications to a channel and yield each result, stopping at the first failure."""
    name, receipt = crew.member.name, dict[str, str]()
    for letter in letters(crew.member.habit, fleet, now_ms):
        try:
            receipt = await crew.way.send(replace(letter, receipt=receipt))
            if isinstance(crew.way, Slack) and letter.act is Act.OPEN:
                await crew.way.check(letter.message.name)
        except (NotTaken, Malformed) as error:
            yield Result(name, f"NOT {STEPS[letter.act]}: {error}", is_good=False)
            return
        refused = f", but not to {receipt['refused']}" if "refused" in receipt else ""
        yield Result(name, f"{STEPS[letter.act]}{refused}", is_good=not refused)


async def check_reach(crew: Crew) -> Result | None:
    """Check what a delivered test message does not prove, such as that mentions work.

    Return None if there is nothing to report.
    """
    name, way = crew.member.name, crew.way
    if isinstance(way, Teams):
        advice = "Check that three cards are in the channel; if not, see the workflow's run history"
        return Result(name, f"{UNCONFIRMED}. {advice}.", is_good=True)
    problem = ""
    try:
        if isinstance(way, Telegram):
            problem = await way.answer_problem()
        elif isinstance(way, Discord):
            problem = await way.mention_problem(f"test-{secrets.token_hex(8)}")
    except (NotTaken, Malformed) as error:
        problem = f"NOT checked: {error}"
    return Result(name, problem, is_good=False) if problem else None
