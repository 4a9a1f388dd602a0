"""Who asks an address of one's own when, and what one process makes of the answers (pure).

Each process that watches a fleet asks for itself, and all together are seldom enough that even a site
that is slow already does not feel it. Nobody has to be told whose turn it is: the time of day is cut into
turns, and each process knows its place. While all is well only every third turn is used: one request in six
seconds, and one a minute by the process that only shows how things are. Whoever gets no good answer within
three seconds asks once more before he says so. From then on, or once an incident is about it, each turn is
used: the others ask soon, and one bad answer of their own is enough. The process that only shows how things are
then asks every 24 seconds, and every 12 whether users are served.

One good retry does not clear a failed probe: behind a load balancer it may have reached another replica. After a
short run of failures an agent sends a few follow-up requests to the page of users, and reports every result.

As turns are never shorter than two fifths of the patience, the agents have no more than three requests open while
the site does not answer. The engine adds one when an incident begins. Follow-up requests start only after a good answer.
"""

from collections.abc import Collection, Iterator, Sequence
from math import gcd, lcm
from urllib.parse import urlsplit
from zlib import crc32

import msgspec

from engine.telemetry.probe_failures import TIMEOUT
from engine.telemetry.samples import HealthAnswer

__all__ = ["Ask", "Drop", "Heard", "Place", "Told", "Visits", "address_of", "all_asked_ms"]

TURN_MS = 2_000
CALM_EVERY = 3
"""While all is well one turn of so many is used."""
AGAIN_MS = 3_000
"""After so long without a good answer it is asked once more: a service that restarts is back by then."""
PATIENCE_MS = 5_000
"""Who waits longer goes away; what comes before that was only slow."""
MOST_URGENT = 20
"""So often on end what gives no good answer is asked sooner: somebody may have stopped it for good."""
ONLOOKER_EVERY = 4
"""The process that only shows how things are has one turn between others in so many rounds of them."""
ONLOOKER_OF_USERS_EVERY = 2
"""The same where the page of users is: screens show first of all whether they are served."""
ONLOOKER_CALM_EVERY = 12
"""And while all is well it uses one in so many."""
MISSED_MS = 1_000
"""Who comes so much too late to his turn leaves it out: the next one's may have begun."""
STOOD_STILL_MS = 1_000
"""Between two looks at the clock; whoever slept through more of it did not wait meanwhile."""
FIRST_ROUND_APART_MS = 750
"""Between the first requests of two processes that start together."""
FOLLOW_UPS = 6
"""Requests after a failure and a good retry. If half of all requests fail, two of them fail in 9 cases of 10."""
FOLLOW_UP_EVERY_MS = 750
ENOUGH_FAILURES = 2
"""Follow-up requests end after so many have failed."""
MAX_OPEN_FOLLOW_UPS = 3
SHORT_RUN = 3
"""A good answer after more failed visits in a row is the end of an outage, and gets no follow-up requests."""
_PORTS = {"http": 80, "https": 443}


class Place(msgspec.Struct, frozen=True):
    """Which of how many agents a process is; from ``agents`` on it only looks on."""

    number: int = 0
    agents: int = 1


class Heard(msgspec.Struct, frozen=True):
    """What came of one request, and how long that was awaited."""

    answer: HealthAnswer
    took_ms: int
    ago_ms: int = 0
    """How long before it was told."""
    reason: str = ""
    """Why the request failed, as ``engine.telemetry.probe_failures`` names it."""


class Ask(msgspec.Struct, frozen=True):
    """Begin a request, and give its answer back under this number."""

    number: int
    question: str


class Drop(msgspec.Struct, frozen=True):
    """Nobody waits for the answer to this request any more."""

    number: int


class Told(msgspec.Struct, frozen=True):
    """A question is answered: oldest first, what came of each request that it took."""

    question: str
    heard: tuple[Heard, ...]


Effect = Ask | Drop | Told


class _Request(msgspec.Struct):
    number: int
    began_ms: int


class _Visit(msgspec.Struct):
    """One question, with the one or two requests that it takes."""

    question: str
    began_ms: int
    may_ask_again: bool
    open: list[_Request]
    heard: list[tuple[int, Heard]]
    """What was no good answer, and when it came."""


class _FollowUp(msgspec.Struct):
    """The requests that tell a single failure from intermittent ones."""

    next_ms: int
    overdue: int = 0
    """The number of the request that the good retry overtook. It still has its time to answer."""
    left: int = FOLLOW_UPS
    failures: int = 0


class Visits:
    """What one process asks at one address."""

    def __init__(
        self, address: str, questions: Sequence[str], place: Place, *, of_users: bool = False
    ) -> None:
        """Of the ``questions``, which are URLs, the first is asked as often as all others together.

        It is the page ``of_users``, where that is at this address.
        """
        first, *others = questions
        self._order = [it for other in others for it in (first, other)] or [first]
        self._place = place
        self._only_looks = place.number >= place.agents
        self._onlooker_every = ONLOOKER_OF_USERS_EVERY if of_users else ONLOOKER_EVERY
        # Not all addresses at once.
        self._offset_ms = crc32(address.encode()) % (CALM_EVERY * TURN_MS)
        self._new = list(questions)
        """What has not been answered yet; it is asked first."""
        self._is_new = True
        """Whether nothing has."""
        self._well: set[str] = set()
        """What has ever been answered well."""
        self._ill: set[str] = set()
        """What of that was not when it was asked last."""
        self._bad: dict[str, int] = {}
        """How often on end."""
        self._visit: _Visit | None = None
        self._follow_up: _FollowUp | None = None
        """Set while the visit consists of follow-up requests."""
        self._users_page = first if of_users else None
        self._was_in_question = False
        self._first_round_ms: int | None = None
        self._turns = 0
        """That this process has used; an agent, since something is wrong."""
        self._numbers = 0
        self._last_turn = -1
        self._looked_ms: int | None = None

    def step(self, wall_ms: int, now_ms: int, in_question: Collection[str] = ()) -> list[Effect]:
        """What to do now; to be called several times a second.

        ``wall_ms`` is the time of day, which all processes share, and ``now_ms`` that of a clock that nobody sets.
        An incident is about what the questions ``in_question`` ask.
        """
        self._sleep_through(now_ms)
        effects = list(self._wait(now_ms, in_question=bool(in_question)))
        question = self._due(wall_ms, in_question) or self._first_round(now_ms)
        is_in_question = self._users_page in in_question
        if self._only_looks and is_in_question and not self._was_in_question:
            question = self._users_page  # The first notification should have the probe's reason.
        self._was_in_question = is_in_question
        if question is not None and self._visit is None:
            asks_again = not (self._only_looks or in_question or self._is_close)
            self._visit = _Visit(question, now_ms, asks_again, [], [])
            effects.append(self._ask(self._visit, now_ms))
        return effects

    def answered(
        self, number: int, answer: HealthAnswer, now_ms: int, reason: str = ""
    ) -> list[Effect]:
        """What follows from the answer to a request; nothing where nobody waits for it any more."""
        visit = self._visit
        request = next((it for it in visit.open if it.number == number), None) if visit else None
        if visit is None or request is None:
            return []
        visit.open.remove(request)
        heard = Heard(answer, now_ms - request.began_ms, reason=reason)
        if self._follow_up is not None:
            return self._follow_up_result(self._follow_up, visit, number, heard, now_ms)
        if answer is not HealthAnswer.WELL:
            visit.heard.append((now_ms, heard))
            return self._end(visit, now_ms) if len(visit.heard) > 1 and not visit.open else []
        # Whoever asked again because nothing came has waited since he asked first.
        began_ms = min([request.began_ms, *(it.began_ms for it in visit.open)])
        visit.heard.append((now_ms, Heard(answer, now_ms - began_ms)))
        overtaken = [it for it in visit.open if it.number < number]
        follows_up = self._needs_follow_up(visit, is_overtaken=bool(overtaken))
        kept = overtaken if follows_up else []
        effects = [
            *(Drop(it.number) for it in visit.open if it not in kept),
            *self._end(visit, now_ms),
        ]
        if follows_up:
            self._visit = _Visit(visit.question, now_ms, may_ask_again=False, open=kept, heard=[])
            self._follow_up = _FollowUp(now_ms + FOLLOW_UP_EVERY_MS, kept[0].number if kept else 0)
        return effects

    # --- follow-up requests ---------------------------------------------------------------------

    def _needs_follow_up(self, visit: _Visit, *, is_overtaken: bool) -> bool:
        """Check whether the good answer that ends ``visit`` comes after a short run of failures."""
        question = visit.question
        if self._only_looks or question != self._users_page or question not in self._well:
            return False
        failed_visits = self._bad.get(question, 0)
        has_failed = is_overtaken or len(visit.heard) > 1 or failed_visits > 0
        return has_failed and failed_visits <= SHORT_RUN

    def _follow_up_result(
        self, follow_up: _FollowUp, visit: _Visit, number: int, heard: Heard, now_ms: int
    ) -> list[Effect]:
        """Record one result, and end the visit if it was the last one needed."""
        is_good, is_overdue = heard.answer is HealthAnswer.WELL, number == follow_up.overdue
        if not (is_good and is_overdue):  # The retry has already reported that wait.
            visit.heard.append((now_ms, heard))
        follow_up.failures += not is_good and not is_overdue
        if follow_up.failures < ENOUGH_FAILURES and (follow_up.left or visit.open):
            return []
        self._follow_up = None
        effects = [*(Drop(it.number) for it in visit.open), *self._end(visit, now_ms)]
        if follow_up.failures:
            self._ill.add(visit.question)
            self._bad[visit.question] = 1
        return effects

    def _continue_follow_up(
        self, follow_up: _FollowUp, visit: _Visit, now_ms: int
    ) -> Iterator[Effect]:
        for request in list(visit.open):
            waited_ms = now_ms - request.began_ms
            if waited_ms >= PATIENCE_MS and self._follow_up is not None:
                visit.open.remove(request)
                yield Drop(request.number)
                heard = Heard(HealthAnswer.SILENT, waited_ms, reason=TIMEOUT)
                yield from self._follow_up_result(follow_up, visit, request.number, heard, now_ms)
        is_due = follow_up.left and now_ms >= follow_up.next_ms
        if self._follow_up is not None and is_due and len(visit.open) < MAX_OPEN_FOLLOW_UPS:
            follow_up.left -= 1
            follow_up.next_ms = now_ms + FOLLOW_UP_EVERY_MS
            yield self._ask(visit, now_ms)

    # --- whose turn it is -----------------------------------------------------------------------

    @property
    def _is_close(self) -> bool:
        """Whether this process itself has a reason to ask soon."""
        return self._is_new or bool(self._ill)

    def _due(self, wall_ms: int, in_question: Collection[str]) -> str | None:
        """What to ask now, if a turn of this process has just begun."""
        turn, into_ms = divmod(wall_ms + self._offset_ms, TURN_MS)
        if turn == self._last_turn or into_ms > MISSED_MS:
            return None
        is_calm = not in_question and not self._is_close
        if not self._is_mine(turn, is_calm=is_calm):
            return None
        self._last_turn = turn
        if self._new:
            return self._new[0]
        urgent = list(in_question) or sorted(self._ill)
        self._turns = self._turns + 1 if urgent or self._only_looks else 0
        rounds, is_odd = divmod(self._turns, 2)
        if self._only_looks:
            # Its turns are so far apart that, by the time of day, some questions would never come up.
            others = [*urgent, *self._order[1::2]] or self._order
            return others[rounds % len(others)] if is_odd else self._order[0]
        if is_odd:  # Not all agents begin with the same one.
            return urgent[(rounds + self._place.number) % len(urgent)]
        return self._order[turn // CALM_EVERY % len(self._order)]

    def _first_round(self, now_ms: int) -> str | None:
        """Return a question that this process has never asked, without waiting for a turn.

        Only what has answered well can open an incident, so every process needs its first answers soon.
        """
        if self._first_round_ms is None:
            self._first_round_ms = now_ms + self._place.number * FIRST_ROUND_APART_MS
        return self._new[0] if self._new and now_ms >= self._first_round_ms else None

    def _is_mine(self, turn: int, *, is_calm: bool) -> bool:
        """Whether this process uses a turn."""
        number, between = divmod(turn, CALM_EVERY)
        if between == 1 and number % self._onlooker_every == self._onlooker_every - 1:
            every = ONLOOKER_CALM_EVERY if is_calm else self._onlooker_every
            return self._only_looks and number % every == every - 1
        if is_calm and between:
            return False
        agents, questions = self._place.agents, len(self._order)
        # Where both numbers have a divisor in common, some would never come to ask some questions.
        shift = number // lcm(agents, questions) % gcd(agents, questions)
        first = number + shift + between * ((agents + 1) // CALM_EVERY)
        return first % agents == self._place.number

    # --- one visit ------------------------------------------------------------------------------

    def _ask(self, visit: _Visit, now_ms: int) -> Ask:
        self._numbers += 1
        visit.open.append(_Request(self._numbers, now_ms))
        return Ask(self._numbers, visit.question)

    def _sleep_through(self, now_ms: int) -> None:
        """Leave out the time in which this process stood still, and perhaps its whole machine."""
        slept_ms = now_ms - self._looked_ms if self._looked_ms is not None else 0
        self._looked_ms = now_ms
        if slept_ms > STOOD_STILL_MS and self._visit is not None:
            self._visit.began_ms += slept_ms
            for request in self._visit.open:
                request.began_ms += slept_ms

    def _wait(self, now_ms: int, *, in_question: bool) -> Iterator[Effect]:
        """Go on with what was asked: give up, ask once more, or say what came of it."""
        visit = self._visit
        if visit is None:
            return
        if self._follow_up is not None:
            yield from self._continue_follow_up(self._follow_up, visit, now_ms)
            return
        if in_question:
            visit.may_ask_again = False  # Somebody else has: one bad answer is enough.
        for request in list(visit.open):
            waited_ms = now_ms - request.began_ms
            is_second = request.began_ms > visit.began_ms
            if waited_ms >= (AGAIN_MS if is_second else PATIENCE_MS):
                visit.open.remove(request)
                visit.heard.append((now_ms, Heard(HealthAnswer.SILENT, waited_ms, reason=TIMEOUT)))
                yield Drop(request.number)
        if visit.may_ask_again and now_ms - visit.began_ms >= AGAIN_MS:
            visit.may_ask_again = False
            yield self._ask(visit, now_ms)
        elif not visit.open and not visit.may_ask_again:
            yield from self._end(visit, now_ms)

    def _end(self, visit: _Visit, now_ms: int) -> list[Effect]:
        self._visit = None
        self._is_new = False
        self._new = [it for it in self._new if it != visit.question]
        heard = tuple(
            msgspec.structs.replace(it, ago_ms=now_ms - at_ms) for at_ms, it in visit.heard
        )
        if heard[-1].answer is HealthAnswer.WELL:
            self._well.add(visit.question)
            self._ill.discard(visit.question)
            self._bad.pop(visit.question, None)
        elif visit.question in self._well:
            self._bad[visit.question] = bad = self._bad.get(visit.question, 0) + 1
            if bad < MOST_URGENT:
                self._ill.add(visit.question)
            else:
                self._ill.discard(
                    visit.question
                )  # It stays so; an incident about it has it asked all the same.
        return [Told(visit.question, heard)]


def all_asked_ms(agents: int) -> int:
    """So long after an incident began to be about it, each agent has asked a question and has its answer.

    Nobody misses his turn twice: the second round is for whoever left his to a process that only looks on.
    """
    return 2 * agents * TURN_MS + PATIENCE_MS


def address_of(url: str) -> str:
    """The host and port that ``url`` asks."""
    parts = urlsplit(url)
    host = "127.0.0.1" if parts.hostname in ("localhost", "::1") else parts.hostname
    return f"{host}:{parts.port or _PORTS.get(parts.scheme, 0)}"
