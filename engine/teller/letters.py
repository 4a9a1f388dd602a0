"""What one way has to send next, so that what stands there is what should stand (pure)."""

from enum import Enum, StrEnum, auto

import msgspec

from engine.teller.board import CALM_MS
from engine.teller.message import Message
from engine.teller.situation import Stage

GROWS_EVERY_MS = 60_000
"""Shortest time between two notifications about the new incidents of a storm."""


class Habit(Enum):
    """How a way tells."""

    IN_PLACE = auto()
    """One message, which is changed where it stands."""
    ALERT = auto()
    """An alert that is raised, acknowledged and resolved under its name."""
    POST = auto()
    """A new piece of mail, or the like, each time: only for what is worth the noise."""
    ONCE = auto()
    """One letter for each alarm, and no word of what becomes of it."""


class Act(StrEnum):
    """What a letter does."""

    OPEN = "open"
    CHANGE = "change"
    ACKNOWLEDGE = "acknowledge"
    CLOSE = "close"
    AGAIN = "again"
    """Raise an alert anew that somebody has acknowledged: it would make no sound any more."""
    REPLY = "reply"
    """A line below a message that is changed in place: changes there make no sound."""


class Told(msgspec.Struct, frozen=True, omit_defaults=True):
    """What stands somewhere, as far as it was taken."""

    stage: Stage
    digest: str = ""
    size: int = 0
    """How many incidents were open in it."""
    acknowledged: str = ""
    at_ms: int = 0
    number: int = 0
    """Of the newest letter about it."""
    round: int = 0
    """How often everybody had been called when it was sent."""
    receipt: dict[str, str] = {}
    """What the other side calls it."""
    asked: int = 0
    """How often something in it had begun to wait for somebody's word."""
    revision: int = 0
    """The revision of the message that was sent."""

    @property
    def stands(self) -> bool:
        """Whether somebody there takes it for open."""
        return self.stage is not Stage.OVER


class Listener(msgspec.Struct, frozen=True):
    """What is asked of a way."""

    habit: Habit
    hears_all: bool = False
    """Whether it is told of what the swarm mends alone, too."""
    is_called: bool = True
    """Whether it is its turn to be paged; what it was told already it is told the end of in any case."""
    round: int = 0
    """How often the calling was begun anew: each time they are told anew."""
    is_quiet: bool = False
    """Whether what is mended shall wait for the morning."""


def next_act(
    message: Message, told: Told | None, listener: Listener, now_ms: int, *, unsure: bool = False
) -> Act | None:
    """What to send now about ``message``; None for nothing.

    ``unsure`` says that an earlier letter may have arrived, and that nobody knows.
    """
    if listener.habit is Habit.ONCE:
        return Act.OPEN if told is None else None
    if listener.habit is Habit.IN_PLACE:
        return _in_place(message, told, listener, now_ms, unsure=unsure)
    return _aloud(message, told, listener, now_ms, unsure=unsure)


def _aloud(
    message: Message, told: Told | None, listener: Listener, now_ms: int, *, unsure: bool
) -> Act | None:
    stands = told is not None and told.stands
    if not message.is_over and not stands:
        if unsure and message.acknowledged and listener.habit is Habit.ALERT:
            return Act.ACKNOWLEDGE  # If it did arrive, it goes on waking people.
        wanted = listener.hears_all or (listener.is_called and message.is_open_page)
        return Act.OPEN if wanted else None
    if message.is_over and not stands and not unsure:
        return None
    if message.is_over:
        makes_noise = listener.habit is Habit.POST
        if not message.settled or (makes_noise and listener.is_quiet):
            return None
        return Act.CLOSE
    assert told is not None, "nothing stands where nothing was told"
    if listener.habit is Habit.ALERT:
        if message.acknowledged and not told.acknowledged:
            return Act.ACKNOWLEDGE
        return _alert_update(message, told, listener, now_ms)
    return Act.CHANGE if _is_worth_more(message, told, listener, now_ms) else None


def _alert_update(message: Message, told: Told, listener: Listener, now_ms: int) -> Act | None:
    is_revised = _is_revised(message, told, now_ms)
    if not message.is_open_page:
        return Act.CHANGE if is_revised and message.stage.is_urgent else None
    if listener.is_called and listener.round > told.round:
        return Act.AGAIN
    if is_revised and listener.is_called:
        # An update of an open alert pages nobody and keeps the old title. That is enough only
        # for a storm whose alert is still paging.
        return Act.CHANGE if message.is_storm and not told.acknowledged else Act.AGAIN
    return Act.CHANGE if _is_news(message, told) else None


def _in_place(
    message: Message, told: Told | None, listener: Listener, now_ms: int, *, unsure: bool
) -> Act | None:
    if told is not None:
        return Act.CHANGE if told.digest != message.digest else None
    if (
        not unsure
        and message.is_over
        and (listener.is_quiet or now_ms - message.ended_ms >= CALM_MS)
    ):
        return None
    return Act.OPEN


def _is_worth_more(message: Message, told: Told, listener: Listener, now_ms: int) -> bool:
    if listener.hears_all and message.acknowledged != told.acknowledged:
        return True
    if _is_revised(message, told, now_ms) and (listener.hears_all or message.stage.is_urgent):
        return True
    if message.acknowledged:
        return False
    return _is_news(message, told) or (listener.is_called and listener.round > told.round)


def _is_news(message: Message, told: Told) -> bool:
    """Whether people are needed more than before, or for something else."""
    return message.stage.rank > told.stage.rank or (
        message.stage.is_urgent and message.asked > told.asked
    )


def _is_revised(message: Message, told: Told, now_ms: int) -> bool:
    """Check whether a notification about a new incident or a new cause is due."""
    is_too_soon = message.is_storm and 0 <= now_ms - told.at_ms < GROWS_EVERY_MS
    return message.revision > told.revision and not is_too_soon


def reply_due(
    message: Message, root: Told | None, told: Told | None, listener: Listener, now_ms: int = 0
) -> bool:
    """Check whether the thread needs a reply: for a page, a new incident or cause, or the end."""
    if root is None:
        return False
    if message.is_over:
        return told is not None and told.stands and message.settled
    if told is not None and _is_revised(message, told, now_ms):
        return True
    if not message.is_open_page:
        # Replies are sent before edits, so the root still has the revision that people saw.
        return told is None and message.revision > root.revision
    return told is None or _is_news(message, told) or listener.round > told.round


def told_by(
    message: Message, listener: Listener, number: int, now_ms: int, receipt: dict[str, str]
) -> Told:
    """What stands after a letter about ``message`` was taken."""
    return Told(
        message.stage,
        message.digest,
        len(message.keys),
        message.acknowledged,
        now_ms,
        number,
        listener.round,
        receipt,
        message.asked,
        message.revision,
    )
