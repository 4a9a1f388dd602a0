"""From what the engine says and what people answered to what each way should show now (pure)."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

import msgspec

from engine.codec import Malformed
from engine.signing import Signer
from engine.teller.answers import Answer, Speech
from engine.teller.board import Board
from engine.teller.command_names import with_program_name
from engine.teller.escalation import Calls
from engine.teller.letters import Habit, Listener
from engine.teller.message import Message, message_of
from engine.teller.novelty import AlarmCauses
from engine.teller.ongoing import with_ongoing
from engine.teller.own_alarms import OwnAlarms
from engine.teller.settings import Tell
from engine.teller.situation import Alarm, Situation
from engine.vocabulary import Told

MOST_REMEMBERED = 500
"""Messages of which it is known what they were about."""


class Member(NamedTuple):
    """One way as the dispatcher knows it."""

    name: str
    habit: Habit
    hears_all: bool
    steps: tuple[int, ...] = ()
    """When it is its turn to be paged; where it has none, it hears of every page."""
    person: str = ""
    """Who alone reads it: his messages have a link by which he can answer. Empty where several may."""
    to: str = ""
    """Who is called by it, as the settings name him."""


class Memory(msgspec.Struct, omit_defaults=True):
    """All that survives the teller."""

    board: Board = msgspec.field(default_factory=Board)
    calls: Calls = msgspec.field(default_factory=Calls)
    speech: Speech = msgspec.field(default_factory=Speech)
    about: dict[str, str] = {}
    """By message, the newest incident that was told in it: people ask about it when it is over, too."""
    alarm_causes: AlarmCauses = msgspec.field(default_factory=AlarmCauses)


class Dispatcher:
    """Decides; it sends nothing itself."""

    def __init__(self, tell: Tell, members: Sequence[Member], state: bytes = b"") -> None:
        """Go on with ``state``, which an earlier dispatcher had.

        Raises:
            Malformed: another release wrote it.
        """
        self._tell = tell
        self._members = members
        try:
            self._memory = msgspec.json.decode(state, type=Memory) if state else Memory()
        except msgspec.DecodeError as error:
            raise Malformed(str(error)) from None
        self._own = OwnAlarms(self._memory.board.own)
        self._messages: Mapping[str, Message] = {}

    @property
    def state(self) -> bytes:
        """All that a later dispatcher needs to go on."""
        return msgspec.json.encode(self._memory)

    @property
    def alarms(self) -> tuple[Alarm, ...]:
        """The swarm's own alarms that stand."""
        return self._memory.board.own

    @property
    def passed_over(self) -> set[int]:
        """The steps whose way took no page, so that the next one was used."""
        # An earlier teller may have had a longer list.
        return self._memory.calls.passed_over & set(range(len(self._tell.steps)))

    def step(
        self,
        situation: Situation,
        silent_ms: int,
        now_ms: int,
        monotonic_ms: int,
        standing: Collection[str],
        has: Callable[[str, Message], bool],
    ) -> dict[str, list[tuple[Message, Listener]]]:
        """By way, the messages that should stand there and what is asked of it about each.

        Args:
            situation: what the engine said last.
            silent_ms: how long ago that was.
            now_ms: Unix milliseconds.
            monotonic_ms: a clock that never goes back.
            standing: names of the messages that somebody has before his eyes.
            has: whether a way has got a page.
        """
        own = self._own.step(situation, silent_ms, monotonic_ms)
        grouped = self._memory.board.step(situation, own, now_ms, standing)
        messages = [with_ongoing(with_program_name(it), situation) for it in grouped]
        self._messages = {message.name: message for message in messages}
        self._remember(messages, own)
        calls, steps = self._memory.calls, self._tell.steps
        calls.forget(self._messages)
        on_duty = self._tell.on_duty(now_ms)
        by_step = {step: member.name for member in self._members for step in member.steps}
        for message in messages:

            def has_it(step: int, its: Message = message) -> bool:
                return step in by_step and has(by_step[step], its)

            calls.step(message, steps, has_it, now_ms, on_duty)
        quiet = self._tell.is_quiet(now_ms)
        of_incidents = self._memory.alarm_causes.renamed(situation.alarms, situation.troubles)
        alarms = [
            (
                with_program_name(message_of(it, situation.fleet, situation.cluster)),
                Listener(Habit.ONCE),
            )
            for it in (*of_incidents, *own)
        ]
        return {
            member.name: alarms
            if member.habit is Habit.ONCE
            else [(it, self._listener(member, it, quiet=quiet)) for it in messages]
            for member in self._members
        }

    def _remember(self, messages: Sequence[Message], own: Collection[Alarm]) -> None:
        about, alarms = self._memory.about, {it.id for it in own}
        for message in messages:
            if keys := [key for key in message.keys if key not in alarms]:
                about[message.name] = keys[-1]
        for name in list(about)[:-MOST_REMEMBERED]:
            del about[name]

    def incident_of(self, message: str) -> str:
        """The key of the incident that ``message`` is or was about; empty for none."""
        return self._memory.about.get(message, "")

    def _listener(self, member: Member, message: Message, *, quiet: bool) -> Listener:
        calls = self._memory.calls
        called = not member.steps or any(calls.is_called(message, it) for it in member.steps)
        rounds = calls.round(message, is_listed=bool(member.steps))
        return Listener(member.habit, member.hears_all, called, rounds, quiet)

    # --- what people say ------------------------------------------------------------------------

    @property
    def messages(self) -> Collection[Message]:
        """All that stand."""
        return self._messages.values()

    def take(self, answer: Answer, now_ms: int) -> bool:
        """Take somebody's word; False when it is known, or about nothing that is open."""
        message = self._messages.get(answer.message)
        if message is None or not message.keys or not self._memory.speech.is_new(answer):
            return False
        until_ms = now_ms + 1_000 * self._tell.acknowledged_s
        keys: Sequence[str] = message.keys
        if not answer.text:
            keys = self._memory.board.acknowledge(keys, answer.person, until_ms)
        own = {alarm.id for alarm in self.alarms}
        self._memory.speech.add(answer, [key for key in keys if key not in own], until_ms)
        return True

    def called(self, way: str, message: Message, situation: Situation, now_ms: int) -> None:
        """Note who was called, where the log takes that."""
        if situation.speaker and situation.format >= Told.SINCE:
            own = {alarm.id for alarm in self.alarms}
            keys = [key for key in message.keys if key not in own]
            self._memory.speech.call(way, keys, now_ms)

    def say(self, situation: Situation, signer: Signer, now_ms: int) -> tuple[bytes, ...]:
        """What people said, signed, as far as the log does not have it."""
        return self._memory.speech.say(situation, signer, now_ms)


Desk = Dispatcher
"""Its former name."""
