"""One way's own task: it sends the difference between what stands there and what should.

Nothing waits for it, and it waits for no other way. Letters go one after the other, so that no late
one overtakes the end of its incident.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec
import structlog

from engine.clock import Clock
from engine.codec import Malformed
from engine.teller.journal import Intent, Journal
from engine.teller.letters import Act, Habit, Listener, Told, next_act, reply_due, told_by
from engine.teller.message import Message, plain
from engine.teller.way import NEVER_S, Letter, NotTaken, Way

FIRST_PAUSE_S = 1.0
MAX_PAUSE_S = 60.0
PAGE_PAUSE_S = 5.0
"""The longest between two tries to wake somebody: whoever comes back hears of it within ten seconds."""
LOOK_EVERY_S = 0.5
REPLIES = "/replies"
"""Ends the slot of what stands below a message."""

log = structlog.get_logger()


class Wanted(NamedTuple):
    """A message that should stand, and what is asked of this way about it."""

    message: Message
    listener: Listener


class Due(NamedTuple):
    """A letter that is to be sent now."""

    act: Act
    slot: str
    wanted: Wanted

    @property
    def message(self) -> Message:
        """What it is about."""
        return self.wanted.message


class Pause(NamedTuple):
    """Since when a slot waits after a failure, by a clock that never goes back."""

    began_ms: int
    failures: int
    asked_s: float
    """What the other side wants, or what is no use sooner; 0 for neither."""

    def is_over(self, now_ms: int, *, is_page: bool) -> bool:
        """Whether the next try may be made."""
        most_s = PAGE_PAUSE_S if is_page else MAX_PAUSE_S
        pause_s = self.asked_s or min(most_s, FIRST_PAUSE_S * 2 ** min(self.failures - 1, 10))
        return now_ms - self.began_ms >= int(1_000 * min(pause_s, NEVER_S))


class Sender:
    """Takes the messages of one way there."""

    def __init__(
        self,
        name: str,
        way: Way,
        journal: Journal,
        clock: Clock,
        gap_s: float = 0.0,
        called: Callable[[str, Message], None] = lambda _way, _message: None,
    ) -> None:
        """``gap_s`` has to lie between two letters, as the other side wants it; ``called`` is told of each page."""
        self.name = name
        self._way = way
        self._journal = journal
        self._clock = clock
        self._gap_s = gap_s
        self._called = called
        self._wanted: Sequence[Wanted] = ()
        self._pauses: dict[str, Pause] = {}
        """By slot, or for all of them."""
        self.why = ""
        """Why the newest letter was not taken; empty when it was."""
        self.stuck_ms = 0
        """Since when letters wait in vain; 0 while none does."""

    def want(self, wanted: Sequence[Wanted]) -> None:
        """From now on, this is what should stand."""
        self._wanted = wanted

    def has(self, message: Message) -> bool:
        """Whether the message is known to stand there, as people were called for it last."""
        told, _ = self._journal.letter(self.name, message.name)
        rounds = [it.listener.round for it in self._wanted if it.message.name == message.name]
        has_it = told is not None and told.stands and told.stage.is_urgent
        return has_it and told is not None and told.round >= max(rounds, default=0)

    @property
    def is_page_stuck(self) -> bool:
        """Whether somebody should have been woken by now."""
        return bool(self.stuck_ms) and any(it.message.is_open_page for it in self._wanted)

    async def run(self) -> None:
        """Send whatever is due, until cancelled."""
        while True:
            sent = await self.send_next()
            await asyncio.sleep(self._gap_s if sent else LOOK_EVERY_S)

    async def send_next(self) -> bool:
        """Send the most urgent letter that is due; False when none is, or it was not taken."""
        now_ms = self._clock.unix_ms()
        due = [it for wanted in self._wanted for it in self._due(wanted, now_ms)]
        if not due:
            self.why, self.stuck_ms = "", 0
            return False
        ready = [it for it in due if not self._pauses_now(it)]
        if not ready:
            return False
        return await self._send(max(ready, key=self._urgency), now_ms)

    def _urgency(self, due: Due) -> tuple[int, int]:
        """Among equals, letters that fail again and again let the others go first."""
        pause = self._pauses.get(due.slot)
        return due.message.stage.rank, -pause.failures if pause else 0

    def _pauses_now(self, due: Due) -> bool:
        now_ms = self._clock.monotonic_ns() // 1_000_000
        # A receiver of [handover] may wake somebody each time that it fails.
        is_page = due.message.is_open_page and due.wanted.listener.habit is not Habit.ONCE
        pauses = [self._pauses[it] for it in ("", due.slot) if it in self._pauses]
        return not all(it.is_over(now_ms, is_page=is_page) for it in pauses)

    def _due(self, wanted: Wanted, now_ms: int) -> list[Due]:
        message, listener = wanted
        told, intent = self._journal.letter(self.name, message.name)
        unsure = intent is not None and intent.may_have_arrived
        if listener.habit is Habit.IN_PLACE:
            # First: in a storm the message itself changes all the time, and makes no sound.
            slot = message.name + REPLIES
            reply, _ = self._journal.letter(self.name, slot)
            if reply_due(message, told, reply, listener, now_ms):
                return [Due(Act.REPLY, slot, wanted)]
        act = next_act(message, told, listener, now_ms, unsure=unsure)
        return [] if act is None else [Due(act, message.name, wanted)]

    async def _send(self, due: Due, now_ms: int) -> bool:
        told, before = self._journal.letter(self.name, due.slot)
        number = told.number if told is not None else 0
        repeats = False
        if before is not None:
            # A letter that says something else is another one, or its receiver would throw it away.
            repeats = (before.act, before.digest) == (due.act, due.message.digest)
            number = before.number - 1 if repeats else before.number
        maybe = before is not None and before.may_have_arrived
        due_ms = before.due_ms if before is not None and repeats else now_ms
        intent = Intent(due.act, number + 1, due.message.digest, due_ms=due_ms)
        self._journal.intend(self.name, due.slot, intent)
        letter = Letter(
            due.act,
            due.message,
            f"{due.slot.replace('/', '-')}-{intent.number}",
            repeats=maybe and (repeats or due.act is Act.OPEN),
            receipt=self._receipt(due, told),
            due_ms=due_ms,
        )
        try:
            receipt = await self._way.send(letter)
        except (NotTaken, Malformed) as error:
            self._failed(due, intent, maybe=maybe, error=error, now_ms=now_ms)
            return False
        except Exception as error:
            # A mistake of ours in one way shall not silence the others.
            log.exception("way_broken", way=self.name)
            why = NotTaken(f"internal error: {type(error).__name__}", may_have_arrived=True)
            self._failed(due, intent, maybe=maybe, error=why, now_ms=now_ms)
            return False
        # Before the receipt: a letter that has one is not sent again, and its call would be lost.
        is_silent = due.wanted.listener.habit is Habit.IN_PLACE and due.act is not Act.REPLY
        if due.message.is_open_page and not is_silent:
            self._called(self.name, due.message)
        taken = told_by(due.message, due.wanted.listener, intent.number, now_ms, receipt)
        self._journal.receive(self.name, due.slot, taken)
        self._pauses.pop(due.slot, None)
        self._pauses.pop("", None)
        self.why, self.stuck_ms = "", 0
        log.info("told", way=self.name, act=due.act, message=due.message.name)
        return True

    def _receipt(self, due: Due, told: Told | None) -> dict[str, str]:
        """What the other side calls the message, or the one that a reply stands below."""
        if due.act is Act.REPLY:
            told, _ = self._journal.letter(self.name, due.message.name)
        return told.receipt if told is not None else {}

    def _failed(
        self, due: Due, intent: Intent, *, maybe: bool, error: NotTaken | Malformed, now_ms: int
    ) -> None:
        if isinstance(error, NotTaken):
            maybe, asked_s = maybe or error.may_have_arrived, error.again_s
            scope = due.slot if error.only_this else ""
        else:
            asked_s, scope = 0.0, ""
        tried = msgspec.structs.replace(intent, may_have_arrived=maybe)
        self._journal.intend(self.name, due.slot, tried)
        failures = self._pauses[scope].failures if scope in self._pauses else 0
        began_ms = self._clock.monotonic_ns() // 1_000_000
        self._pauses[scope] = Pause(began_ms, failures + 1, asked_s)
        self.why, self.stuck_ms = plain(str(error)), self.stuck_ms or now_ms
        log.warning("not_told", way=self.name, act=due.act, message=due.message.name, why=self.why)


Courier = Sender
"""Its former name."""
