"""The schedule by which agents take turns to run probes and health checks, and retry them. No I/O.

Each process runs its own checks, at a combined rate low enough not to burden a site that is already
slow. No coordination is needed: wall-clock time is divided into two-second slots, called turns, and
each process knows which are its own.

While all is healthy, only every third turn is used, and fewer while visitors' requests succeed.
The agents together send one request in six
seconds, and the observer (the engine, which only displays status) one per minute. Without a good
response in three seconds, an agent retries once before it reports a failure.

After a failure or during an incident, every turn is used and one bad response is enough. The
observer then checks every 24 seconds, or every 12 for the user-facing URL.

When a URL first comes under suspicion, the first f + 1 agents, who suffice to open an incident, check
it without waiting for their turns. That adds at most three open requests.

One good retry does not clear a failed probe, because a load balancer may have sent it to another
replica. After a short series of failures, an agent sends a few follow-up requests and reports every
result.

The length of a turn and the five-second timeout mean that the agents have at most three requests
open to an unresponsive site. The engine adds one when an incident begins. Follow-up requests start
only after a good response.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import count
from math import gcd, lcm
from urllib.parse import urlsplit
from zlib import crc32

import msgspec

from engine.observe.telemetry.probe_failures import TIMEOUT
from engine.observe.telemetry.samples import HealthCheckResult

SLOT_MS = 2_000
HEALTHY_EVERY = 3
"""While all checks are healthy, one turn in this many is used."""
SERVED_EVERY = 3
"""While real traffic succeeds, at most one of those turns in this many is used."""
RETRY_AFTER_MS = 3_000
"""Time without a good response before a retry. A restarting service is usually back by then."""
REQUEST_TIMEOUT_MS = 5_000
"""Request timeout, after which a user would give up. An earlier response only counts as slow."""
MAX_URGENT_FAILURES = 20
"""Consecutive failures after which a URL returns to the normal rate; it may be stopped for good."""
OBSERVER_EVERY = 4
"""The observer gets one turn in this many rounds."""
OBSERVER_PROBE_EVERY = 2
"""At the user-facing address, which the UI shows first, the observer gets one in this many rounds."""
OBSERVER_HEALTHY_EVERY = 12
"""While all checks are healthy, the observer uses one turn in this many rounds."""
OUT_OF_ROTATION_EVERY_MS = 30_000
"""Without an incident, an agent checks an address out of turn at most this often. Queues come and go on a busy site."""
MISSED_MS = 1_000
"""A process that is later than this for its turn skips it, to avoid overlapping the next one."""
STALL_MS = 1_000
"""A longer gap between two steps means that the process was stalled, and does not count as waiting."""
FIRST_ROUND_APART_MS = 750
"""Offset between the first requests of processes that start together."""
FOLLOW_UPS = 6
"""Number of follow-up requests after a failure and a good retry.

If half of all requests fail, at least two of these fail in 9 cases out of 10.
"""
FOLLOW_UP_EVERY_MS = 750
ENOUGH_FAILURES = 2
"""Follow-up requests stop after this many failures."""
MAX_OPEN_FOLLOW_UPS = 3
MAX_FAILURES_FOR_FOLLOW_UP = 3
"""A good response after more consecutive failures ends an outage, and needs no follow-up requests."""
_PORTS = {"http": 80, "https": 443}


class RotationSlot(msgspec.Struct, frozen=True):
    """A process's position in the order in which the agents take turns to run health checks.

    Agents are numbered from 0 to ``agents - 1``. A higher ``number`` denotes the engine, which runs
    checks only to display their results.
    """

    number: int = 0
    agents: int = 1


class RequestOutcome(msgspec.Struct, frozen=True):
    """The result and duration of one probe or health check request."""

    answer: HealthCheckResult
    took_ms: int
    ago_ms: int = 0
    """Age of the result when it was reported."""
    reason: str = ""
    """Why the request failed, as defined in ``engine.observe.telemetry.probe_failures``."""


class SendCheckRequest(msgspec.Struct, frozen=True):
    """An instruction from the scheduler to request a URL and report the result under the ID ``number``."""

    number: int
    question: str


class CancelCheckRequest(msgspec.Struct, frozen=True):
    """An instruction from the scheduler to cancel the health check request with the ID ``number``."""

    number: int


class CheckCompletion(msgspec.Struct, frozen=True):
    """A finished health check to report, with the result of each of its requests, oldest first."""

    question: str
    outcomes: tuple[RequestOutcome, ...]


Effect = SendCheckRequest | CancelCheckRequest | CheckCompletion


class _Request(msgspec.Struct):
    number: int
    began_ms: int


class _Visit(msgspec.Struct):
    """One check of a URL in progress, which takes one or two requests."""

    question: str
    began_ms: int
    may_ask_again: bool
    open: list[_Request]
    outcomes: list[tuple[int, RequestOutcome]]
    """The results so far, each with its arrival time."""


class _FollowUp(msgspec.Struct):
    """State of the follow-up requests that distinguish a single failure from intermittent ones."""

    next_ms: int
    overdue: int = 0
    """Number of the request that the good retry overtook. It may still respond before its timeout."""
    left: int = FOLLOW_UPS
    failures: int = 0


class CheckScheduler:
    """Decides when one process sends its probe and health check requests to one host and port."""

    def __init__(
        self, address: str, questions: Sequence[str], slot: RotationSlot, *, of_users: bool = False
    ) -> None:
        """Create a health check schedule for the given URLs.

        The first URL gets half of the checks, and the others share the rest. The caller also passes
        this process's position in the rotation of agents, and whether the first URL is the
        user-facing one.
        """
        first, *others = questions
        self._order = [it for other in others for it in (first, other)] or [first]
        self._rotation_slot = slot
        self._is_observer = slot.number >= slot.agents
        self._onlooker_every = OBSERVER_PROBE_EVERY if of_users else OBSERVER_EVERY
        # Stagger the addresses.
        self._offset_ms = crc32(address.encode()) % (HEALTHY_EVERY * SLOT_MS)
        self._new = list(questions)
        """URLs without any result yet. They are checked first."""
        self._is_new = True
        """Whether no check has finished yet."""
        self._ever_healthy: set[str] = set()
        """URLs that have been healthy at least once."""
        self._unhealthy: set[str] = set()
        """Previously healthy URLs whose latest check failed."""
        self._bad: dict[str, int] = {}
        """Number of consecutive failures of each URL."""
        self._visit: _Visit | None = None
        self._follow_up: _FollowUp | None = None
        """Set while the visit consists of follow-up requests."""
        self._users_page = first if of_users else None
        self._was_in_question = False
        self._first_round_ms: int | None = None
        self._turns = 0
        """Number of turns used; for an agent, counted since the current problem began."""
        self._numbers = 0
        self._last_slot = -1
        self._checked_ms: int | None = None
        self._suspicion: tuple[str, bool] | None = None
        """The suspected URL that has been checked, and whether it had an incident then."""
        self._out_of_rotation_from_ms = 0
        self.is_served = False
        """Whether real traffic shows that the address works, so that most turns are skipped."""
        # With a common divisor, the remaining turns would leave out some agents or URLs.
        cycle = slot.agents * len(self._order)
        self._served_every = next(it for it in count(SERVED_EVERY) if gcd(it, cycle) == 1)

    @property
    def can_rest(self) -> bool:
        """Whether one ``step`` in each turn is enough, because all is healthy and no check is running."""
        return self._visit is None and not self._new and not self._is_close

    def step(
        self,
        wall_ms: int,
        now_ms: int,
        in_question: Collection[str] = (),
        suspected: Sequence[str] = (),
    ) -> list[Effect]:
        """Advance the health check schedule, and return which requests to send, cancel or report.

        Call this several times per second, or once a turn if ``can_rest``. ``wall_ms`` is the
        wall-clock time that all processes share, and ``now_ms`` is monotonic time. The caller also
        lists the URLs that an open incident concerns, and those whose failure is ``suspected`` but
        not yet diagnosed.
        """
        self._sleep_through(now_ms)
        effects = list(self._wait(now_ms, in_question=bool(in_question)))
        question = self._due(wall_ms, in_question) or self._first_round(now_ms)
        is_in_question = self._users_page in in_question
        if self._is_observer and is_in_question and not self._was_in_question:
            question = self._users_page  # The first notification should have the probe's reason.
        self._was_in_question = is_in_question
        early = self._out_of_rotation(suspected, in_question, now_ms)
        if (question := early or question) is not None and self._visit is None:
            asks_again = not (self._is_observer or in_question or self._is_close)
            # Only the first agent needs two failures. The others confirm its claim with one.
            asks_again &= not (early and self._rotation_slot.number)
            self._visit = _Visit(question, now_ms, asks_again, [], [])
            effects.append(self._ask(self._visit, now_ms))
        return effects

    def answered(
        self, number: int, answer: HealthCheckResult, now_ms: int, reason: str = ""
    ) -> list[Effect]:
        """Process the result of the request with the ID ``number``, and return what to cancel or report.

        The list is empty if that request was already cancelled.
        """
        visit = self._visit
        request = next((it for it in visit.open if it.number == number), None) if visit else None
        if visit is None or request is None:
            return []
        visit.open.remove(request)
        outcome = RequestOutcome(answer, now_ms - request.began_ms, reason=reason)
        if self._follow_up is not None:
            return self._follow_up_result(self._follow_up, visit, number, outcome, now_ms)
        if answer is not HealthCheckResult.HEALTHY:
            visit.outcomes.append((now_ms, outcome))
            return self._end(visit, now_ms) if len(visit.outcomes) > 1 and not visit.open else []
        # If an unanswered request was retried, measure the wait from the first request.
        began_ms = min([request.began_ms, *(it.began_ms for it in visit.open)])
        visit.outcomes.append((now_ms, RequestOutcome(answer, now_ms - began_ms)))
        overtaken = [it for it in visit.open if it.number < number]
        follows_up = self._needs_follow_up(visit, is_overtaken=bool(overtaken))
        kept = overtaken if follows_up else []
        effects = [
            *(CancelCheckRequest(it.number) for it in visit.open if it not in kept),
            *self._end(visit, now_ms),
        ]
        if follows_up:
            self._visit = _Visit(
                visit.question, now_ms, may_ask_again=False, open=kept, outcomes=[]
            )
            self._follow_up = _FollowUp(now_ms + FOLLOW_UP_EVERY_MS, kept[0].number if kept else 0)
        return effects

    # --- Follow-up requests -----------------------------------------------------------------------

    def _needs_follow_up(self, visit: _Visit, *, is_overtaken: bool) -> bool:
        """Check whether a successful probe should be repeated a few times to rule out intermittent failures.

        That is so if the success comes after a short series of failures.
        """
        question = visit.question
        if self._is_observer or question != self._users_page or question not in self._ever_healthy:
            return False
        failed_visits = self._bad.get(question, 0)
        has_failed = is_overtaken or len(visit.outcomes) > 1 or failed_visits > 0
        return has_failed and failed_visits <= MAX_FAILURES_FOR_FOLLOW_UP

    def _follow_up_result(
        self, follow_up: _FollowUp, visit: _Visit, number: int, outcome: RequestOutcome, now_ms: int
    ) -> list[Effect]:
        """Record the result of one follow-up request, sent after a successful probe to detect intermittent failures.

        End the health check if enough follow-up requests have failed or all have finished.
        """
        is_good, is_overdue = (
            outcome.answer is HealthCheckResult.HEALTHY,
            number == follow_up.overdue,
        )
        if not (is_good and is_overdue):  # The retry has already reported that wait.
            visit.outcomes.append((now_ms, outcome))
        follow_up.failures += not is_good and not is_overdue
        if follow_up.failures < ENOUGH_FAILURES and (follow_up.left or visit.open):
            return []
        self._follow_up = None
        effects = [*(CancelCheckRequest(it.number) for it in visit.open), *self._end(visit, now_ms)]
        if follow_up.failures:
            self._unhealthy.add(visit.question)
            self._bad[visit.question] = 1
        return effects

    def _continue_follow_up(
        self, follow_up: _FollowUp, visit: _Visit, now_ms: int
    ) -> Iterator[Effect]:
        for request in list(visit.open):
            waited_ms = now_ms - request.began_ms
            if waited_ms >= REQUEST_TIMEOUT_MS and self._follow_up is not None:
                visit.open.remove(request)
                yield CancelCheckRequest(request.number)
                outcome = RequestOutcome(HealthCheckResult.SILENT, waited_ms, reason=TIMEOUT)
                yield from self._follow_up_result(follow_up, visit, request.number, outcome, now_ms)
        is_due = follow_up.left and now_ms >= follow_up.next_ms
        if self._follow_up is not None and is_due and len(visit.open) < MAX_OPEN_FOLLOW_UPS:
            follow_up.left -= 1
            follow_up.next_ms = now_ms + FOLLOW_UP_EVERY_MS
            yield self._ask(visit, now_ms)

    # --- Rotation ---------------------------------------------------------------------------------

    @property
    def _is_close(self) -> bool:
        """Whether this process should check at the fast rate: at startup or after a failure."""
        return self._is_new or bool(self._unhealthy)

    def _due(self, wall_ms: int, in_question: Collection[str]) -> str | None:
        """Return the URL to check if this process's two-second time slot has just begun, or else None."""
        slot, into_ms = divmod(wall_ms + self._offset_ms, SLOT_MS)
        is_calm = not in_question and not self._is_close
        if slot == self._last_slot or (into_ms > MISSED_MS and not is_calm):
            return None
        if not self._is_mine(slot, is_calm=is_calm):
            return None
        if is_calm and self.is_served and slot // HEALTHY_EVERY % self._served_every:
            self._last_slot = slot
            return None
        self._last_slot = slot
        if self._new:
            return self._new[0]
        urgent = list(in_question) or sorted(self._unhealthy)
        self._turns = self._turns + 1 if urgent or self._is_observer else 0
        rounds, is_odd = divmod(self._turns, 2)
        if self._is_observer:
            # The observer's turns are so far apart that choosing by time would skip some URLs.
            others = [*urgent, *self._order[1::2]] or self._order
            return others[rounds % len(others)] if is_odd else self._order[0]
        if is_odd:  # Start each agent on a different URL.
            return urgent[(rounds + self._rotation_slot.number) % len(urgent)]
        return self._order[slot // HEALTHY_EVERY % len(self._order)]

    def _out_of_rotation(
        self, suspected: Sequence[str], in_question: Collection[str], now_ms: int
    ) -> str | None:
        """Return a newly suspected URL that this agent should check at once, or None."""
        question = next((it for it in suspected if it in self._ever_healthy), None)
        if question is None or self._rotation_slot.number > (self._rotation_slot.agents - 1) // 3:
            self._suspicion = None
            return None
        suspicion = question, question in in_question
        is_resting = question not in in_question and now_ms < self._out_of_rotation_from_ms
        if suspicion == self._suspicion or is_resting:
            return None
        if self._visit is not None and self._visit.question != question:
            return None  # It stays due.
        self._suspicion = suspicion
        if self._visit is not None or question in self._unhealthy:
            return None
        self._out_of_rotation_from_ms = now_ms + OUT_OF_ROTATION_EVERY_MS
        return question

    def _first_round(self, now_ms: int) -> str | None:
        """Return a URL that this process has never checked, so that it is checked without delay.

        Return None if there is none or it is too early. Only a URL that has been healthy can open
        an incident, so every process needs its first results early.
        """
        if self._first_round_ms is None:
            self._first_round_ms = now_ms + self._rotation_slot.number * FIRST_ROUND_APART_MS
        return self._new[0] if self._new and now_ms >= self._first_round_ms else None

    def _is_mine(self, slot: int, *, is_calm: bool) -> bool:
        """Check whether this process runs the health check in the given two-second time slot."""
        number, between = divmod(slot, HEALTHY_EVERY)
        if between == 1 and number % self._onlooker_every == self._onlooker_every - 1:
            every = OBSERVER_HEALTHY_EVERY if is_calm else self._onlooker_every
            return self._is_observer and number % every == every - 1
        if is_calm and between:
            return False
        agents, questions = self._rotation_slot.agents, len(self._order)
        # If the two counts share a divisor, some agents would otherwise never check some URLs.
        shift = number // lcm(agents, questions) % gcd(agents, questions)
        first = number + shift + between * ((agents + 1) // HEALTHY_EVERY)
        return first % agents == self._rotation_slot.number

    # --- A single check ---------------------------------------------------------------------------

    def _ask(self, visit: _Visit, now_ms: int) -> SendCheckRequest:
        self._numbers += 1
        visit.open.append(_Request(self._numbers, now_ms))
        return SendCheckRequest(self._numbers, visit.question)

    def _sleep_through(self, now_ms: int) -> None:
        """Exclude time during which this process or its machine was stalled from the timeouts."""
        slept_ms = now_ms - self._checked_ms if self._checked_ms is not None else 0
        self._checked_ms = now_ms
        if slept_ms > STALL_MS and self._visit is not None:
            self._visit.began_ms += slept_ms
            for request in self._visit.open:
                request.began_ms += slept_ms

    def _wait(self, now_ms: int, *, in_question: bool) -> Iterator[Effect]:
        """Advance the current check: time out requests, retry once, or report the result."""
        visit = self._visit
        if visit is None:
            return
        if self._follow_up is not None:
            yield from self._continue_follow_up(self._follow_up, visit, now_ms)
            return
        if in_question:
            visit.may_ask_again = (
                False  # Another agent has already seen a failure, so one is enough.
            )
        for request in list(visit.open):
            waited_ms = now_ms - request.began_ms
            is_second = request.began_ms > visit.began_ms
            if waited_ms >= (RETRY_AFTER_MS if is_second else REQUEST_TIMEOUT_MS):
                visit.open.remove(request)
                visit.outcomes.append(
                    (now_ms, RequestOutcome(HealthCheckResult.SILENT, waited_ms, reason=TIMEOUT))
                )
                yield CancelCheckRequest(request.number)
        if visit.may_ask_again and now_ms - visit.began_ms >= RETRY_AFTER_MS:
            visit.may_ask_again = False
            yield self._ask(visit, now_ms)
        elif not visit.open and not visit.may_ask_again:
            yield from self._end(visit, now_ms)

    def _end(self, visit: _Visit, now_ms: int) -> list[Effect]:
        self._visit = None
        self._is_new = False
        self._new = [it for it in self._new if it != visit.question]
        outcomes = tuple(
            msgspec.structs.replace(it, ago_ms=now_ms - at_ms) for at_ms, it in visit.outcomes
        )
        if outcomes[-1].answer is HealthCheckResult.HEALTHY:
            self._ever_healthy.add(visit.question)
            self._unhealthy.discard(visit.question)
            self._bad.pop(visit.question, None)
        elif visit.question in self._ever_healthy:
            self._bad[visit.question] = bad = self._bad.get(visit.question, 0) + 1
            if bad < MAX_URGENT_FAILURES:
                self._unhealthy.add(visit.question)
            else:
                self._unhealthy.discard(
                    visit.question
                )  # Return to the normal rate. An open incident still gets it checked often.
        return [CheckCompletion(visit.question, outcomes)]


def all_checked_ms(agents: int) -> int:
    """Return the maximum time from an incident's start until every agent has a health check result.

    It allows two full rotations, because an agent may lose one time slot to the engine but never two.
    """
    return 2 * agents * SLOT_MS + REQUEST_TIMEOUT_MS


def address_of(url: str) -> str:
    """Return the ``host:port`` that ``url`` connects to."""
    parts = urlsplit(url)
    host = "127.0.0.1" if parts.hostname in ("localhost", "::1") else parts.hostname
    return f"{host}:{parts.port or _PORTS.get(parts.scheme, 0)}"
