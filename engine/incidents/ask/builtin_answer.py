"""The built-in answer to a question, produced immediately and without an LLM. No I/O."""

import re
from collections.abc import Iterator, Mapping
from datetime import tzinfo

import msgspec

from engine.core.types import FaultKind
from engine.incidents.ask.answer import Answer, Part, Statement
from engine.incidents.ask.evidence_ids import incident_id, runbook_id, seen_id
from engine.incidents.ask.first_line import (
    OF_USERS,
    OneIncident,
    dated,
    of_calm,
    of_lengths,
    of_many,
    of_none,
    of_now,
    of_repairs,
    of_service,
    of_services,
    unanswerable,
    which,
    worst,
)
from engine.incidents.ask.outliers import Oddity
from engine.incidents.ask.question import OF_ALL, OF_MANY, Aim, Question, moment, words_of
from engine.incidents.ask.user_availability import Served
from engine.incidents.postmortem.first_page import times_note
from engine.incidents.postmortem.model import Postmortem, Suspect
from engine.incidents.postmortem.wording import listed, why
from engine.incidents.runbooks.entry import Found
from engine.notify.summary.formatting import by_people, called, changed, sentence, span
from engine.stream.past_incidents import PastIncident

MOST_REASONS = 4
MOST_ODD = 5
MOST_BEFORE = 5
MOST_TASKS = 3
MOST_TOLD = 20
"""Maximum number of incidents listed for a time range. ``main.py incident list`` shows all."""
FRESH_MS = 60_000
"""Observations older than this are shown with their time."""
RELATED_MS = 15 * 60_000
"""An incident that ended within this time may still be the subject of a question."""

_HEADINGS: Mapping[Aim | None, str] = {
    Aim.DONE: "What was done",
    Aim.REPAIRED: "What was done",
    Aim.BEFORE: "It has happened before",
    Aim.TO_DO: "For you to do",
    Aim.CHANGE: "What changed before",
    Aim.CALLED: "Who was called",
    Aim.HELPED: "What was done",
    Aim.APPROVED: "What was done",
    Aim.RUNBOOK: "Your runbooks",
}


_SENTENCE = re.compile(r"(?<=\.) (?=[A-Z])")
NO_RUNBOOK = "None of your runbooks fits."
HALTED = "Fewer agents than a quorum are well, so nothing is decided or repaired: main.py console shows which."
FROZEN = "All automation is frozen: nothing is repaired until somebody says main.py thaw."


class Known(msgspec.Struct, frozen=True):
    """All the facts from which an answer is built."""

    question: Question
    now_ms: int
    incidents: tuple[PastIncident, ...] = ()
    """The incidents that the question may refer to: open ones first, then the newest."""
    told: Postmortem | None = None
    """The postmortem of the first incident in ``incidents``."""
    odd: tuple[Oddity, ...] = ()
    """The services that currently behave abnormally."""
    before: tuple[PastIncident, ...] = ()
    """Similar earlier incidents, most similar first."""
    runbooks: tuple[Found, ...] = ()
    """The user's runbooks that may help."""
    asked: tuple[Oddity, ...] = ()
    """The current state of the services that the question names."""
    seen_ms: int = 0
    """Time of the engine's last state snapshot, or 0 if none is stored."""
    services: tuple[str, ...] = ()
    """The names of all services in the fleet."""
    watched: tuple[int, int] = (0, 0)
    """The time range that the ledger covers, in Unix milliseconds."""
    served: Served = Served()
    """User-facing availability in the question's time range, if the question is about users."""
    is_frozen: bool = False
    """Whether automation was frozen in the engine's last state snapshot."""
    is_of_one: bool = False
    """Whether the ledger is a recording of a single incident, so the question cannot be ambiguous."""
    has_halted: bool = False
    """Whether the swarm lacked a quorum in the engine's last state snapshot."""


def number_of(key: str) -> str:
    """Return the incident number contained in an incident key."""
    return key.rpartition("#")[2]


def answer(known: Known, zone: tzinfo | None = None) -> Answer:
    """Build the answer from the facts in ``known``, with times in the time zone ``zone``."""
    return _Writer(known, zone).answer()


class _Writer:
    def __init__(self, known: Known, zone: tzinfo | None) -> None:
        self._known = known
        self._zone = zone
        # For a question about a time range with several incidents, show one in detail only if it is
        # still open.
        newest, *others = known.incidents or (None,)
        is_over = newest is not None and newest.closed_ms
        is_listed = known.question.aim in OF_MANY or (known.question.is_of_a_time and is_over)
        self._told = None if is_listed and others else known.told
        self._id = number_of(known.told.incident) if known.told is not None else ""

    def answer(self) -> Answer:
        parts = (
            Part("What happened", tuple(self._in_that_time())),
            Part(
                "Open when the log ended" if self._log_ends_ms else "Open now", tuple(self._open())
            ),
            Part("Why", tuple(self._why())),
            Part(_HEADINGS[Aim.CHANGE], tuple(self._changed())),
            Part(_HEADINGS[Aim.DONE], tuple(self._done())),
            Part(_HEADINGS[Aim.CALLED], tuple(self._called())),
            Part(self._odd_heading(), tuple(self._odd())),
            Part(_HEADINGS[Aim.BEFORE], tuple(self._before())),
            Part("Your runbooks", tuple(self._runbooks())),
            Part(_HEADINGS[Aim.TO_DO], tuple(self._tasks())),
        )
        asked = _HEADINGS.get(self._known.question.aim)
        # Put the section that the question asks for first.
        order = sorted(parts, key=lambda part: part.heading != asked)
        first, *more = self._lead()
        lead = [first]
        for it in more:
            lead += filter(None, [_unsaid(it, " ".join(said.text for said in lead))])
        return Answer(tuple(lead), tuple(part for part in order if part.statements))

    def _in_that_time(self) -> Iterator[Statement]:
        """Yield a line for each matching incident, oldest first."""
        rows = self._known.incidents
        if len(rows) < 2 or not self._is_listed:
            return
        ordered = sorted(rows, key=lambda it: it.opened_ms)
        if (earlier := len(ordered) - MOST_TOLD) > 0:
            yield Statement(f"{earlier} earlier ones: main.py incident list")
        for row in ordered[-MOST_TOLD:]:
            yield self._in_short(row)

    def _lead(self) -> Iterator[Statement]:
        """Yield the direct answer, followed by a summary of what happened."""
        told, question = self._told, self._known.question
        if why_not := unanswerable(question, self._known.services):
            yield Statement(why_not)
            return
        if question.aim is Aim.FROZEN and self._known.seen_ms:
            yield Statement(self._frozen_or_not())
            if told is not None and told.account is not None and told.account.frozen_ms:
                held = f"In {told.incident} a freeze held the swarm back for {span(told.account.frozen_ms)}."
                yield Statement(held, (self._id,))
            return
        if self._known.is_frozen and self._is_fresh and not question.since_ms:
            yield Statement(FROZEN)
        if self._known.has_halted and self._is_fresh and not question.since_ms:
            yield Statement(HALTED)
        is_asked_now = question.aim is Aim.STATE and self._is_fresh and not question.since_ms
        if is_asked_now and len(self._known.asked) == 1 and (told is None or told.ended_ms):
            yield from self._seen_now()
        else:
            yield from self._of_log()
        if told is not None:
            yield Statement(told.summary, (self._id,))
            if self._known.question.aim in (Aim.LASTED, Aim.TIMES) and (note := times_note(told)):
                yield Statement(note, (self._id,))
            yield from self._suspects_change(told)
        if not is_asked_now and self._is_fresh:
            yield from self._seen_now()
        is_open = told is not None and not told.ended_ms
        if not self._known.odd and self._is_fresh and not (is_open or self._known.has_halted):
            yield Statement("Nothing stands out in what the engine sees.")

    def _frozen_or_not(self) -> str:
        if self._is_fresh:
            return FROZEN if self._known.is_frozen else "Automation is not frozen."
        at = moment(self._known.seen_ms, self._zone, self._known.now_ms)
        return f"When the engine last looked, {at}, automation was {'' if self._known.is_frozen else 'not '}frozen."

    def _of_log(self) -> Iterator[Statement]:
        """Yield the one-line answer based on the ledger."""
        told, question, rows = self._told, self._known.question, self._known.incidents
        subject = listed([*question.services, *filter(None, [question.promise])])
        if question.is_of_users:
            subject = OF_USERS
        account = told.account if told is not None else None
        if self._is_of_service:
            served, now_ms = self._known.served, self._known.now_ms
            yield Statement(of_service(question, served, rows, self._zone, now_ms))
        elif not rows:
            yield Statement(self._nothing(subject))
        elif question.aim is Aim.MOSTLY:
            yield Statement(of_services(question, rows))
        elif question.aim is Aim.WORST:
            yield Statement(worst(question, rows[0], self._known.now_ms, self._log_ends_ms))
        elif self._is_of_now:
            said = of_now(subject, rows, self._zone, self._known.now_ms, self._log_ends_ms)
            yield Statement(said)
        elif question.aim is Aim.REPAIRED or (question.aim is Aim.DONE and self._is_of_many):
            done = tuple(it.number for it in rows if it.repair)[:MOST_BEFORE]
            said = of_repairs(question, subject, rows, self._zone, self._known.now_ms)
            yield Statement(said, done)
        elif question.aim is Aim.LASTED and len(rows) > 1 and question.since_ms:
            yield Statement(
                of_lengths(question, subject, rows, self._known.now_ms, self._log_ends_ms)
            )
        elif self._is_of_many:
            yield Statement(of_many(question, subject, rows, self._log_ends_ms))
        elif told is not None and account is not None:
            one = OneIncident(told, account, self._known.now_ms, self._zone)
            said = one.answer(question, self._known.before)
            if not (self._log_ends_ms or self._known.is_of_one):
                said = which(question, subject, rows, self._zone, self._known.now_ms) + said
            is_in_vain = question.aim is Aim.RUNBOOK and not self._known.runbooks
            yield Statement(f"{NO_RUNBOOK} {said}" if is_in_vain else said, (self._id,))

    @property
    def _is_of_service(self) -> bool:
        """Whether the question asks about user-facing downtime and that downtime was measured."""
        question, told = self._known.question, self._known.told
        served, now_ms = self._known.served, self._known.now_ms
        if not (question.is_of_users and served.measured):
            return False
        if not all(served.knows(it, now_ms) for it in self._known.incidents[:1]):
            return False
        is_counted = told is not None and told.account is not None and told.account.felt.failed
        return question.aim in (Aim.LASTED, Aim.TIMES) or (
            question.aim is Aim.LOST and not is_counted and not question.is_of_money
        )

    @property
    def _log_ends_ms(self) -> int:
        """The end time of a copied ledger that ends during an open incident, otherwise 0."""
        return self._known.told.log_ends_ms if self._known.told is not None else 0

    @property
    def _is_of_now(self) -> bool:
        """Whether the question asks for the current state while no incident or several are open."""
        question, rows = self._known.question, self._known.incidents
        if question.aim is not Aim.STATE or question.since_ms or question.incident or not rows:
            return False
        if not words_of(rows[0]).isdisjoint(question.words):
            return False  # "Is the password fixed?" refers to one specific incident.
        return bool(rows[0].closed_ms) or sum(not it.closed_ms for it in rows) > 1

    def _nothing(self, subject: str) -> str:
        """Return the answer when no incident matches: none occurred, or the time was not monitored."""
        question, (from_ms, to_ms) = self._known.question, self._known.watched
        until_ms = question.until_ms or self._known.now_ms
        is_watched = 0 < from_ms < until_ms and question.since_ms < to_ms
        if not question.when or not is_watched:
            return of_none(question, subject)
        is_whole = to_ms >= until_ms - FRESH_MS
        ends = "" if is_whole else dated(to_ms, self._zone, self._known.now_ms)
        return of_calm(question, subject, ends)

    @property
    def _is_listed(self) -> bool:
        question = self._known.question
        return bool(question.since_ms) or question.aim in OF_MANY

    @property
    def _is_of_many(self) -> bool:
        question, rows = self._known.question, self._known.incidents
        if question.aim in OF_MANY:
            return True
        if question.aim is Aim.WHY and question.at_ms:
            return False
        return len(rows) > 1 and bool(question.since_ms) and question.aim in (*OF_ALL, Aim.WHY)

    def _seen_now(self) -> Iterator[Statement]:
        for it in self._known.asked:
            yield Statement(f"{sentence(it.in_words)}.", (self._seen(it),))

    def _suspects_change(self, told: Postmortem) -> Iterator[Statement]:
        suspect = told.cause.suspect
        if self._known.question.aim is Aim.CHANGE and suspect is not None:
            is_one = suspect.kind in (FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS)
            said = "suspect" if is_one else "do not suspect"
            yield Statement(
                f"The agents {said} a release or a setting.", (self._entry("diagnosed"),)
            )

    def _open(self) -> Iterator[Statement]:
        if self._is_listed:
            return  # Open incidents are already in the full list.
        rows = [it for it in self._known.incidents if not it.closed_ms]
        for row in rows if len(rows) > 1 else ():
            since = moment(row.opened_ms, self._zone, self._known.now_ms)
            yield Statement(f"{row.title}, since {since}: {row.status}", (row.number,))

    # --- the selected incident --------------------------------------------------------------------

    def _why(self) -> Iterator[Statement]:
        told = self._told
        if told is None:
            return
        suspect, entry = told.cause.suspect, self._entry("diagnosed")
        if suspect is None:
            yield Statement("The agents have not found the cause.", (self._id,))
            for sign in told.impact.signs[:MOST_REASONS]:
                yield Statement(sign, (self._entry("opened"),))
            return
        yield Statement(why(told.cause), (entry,))
        for reason in _for(suspect)[:MOST_REASONS]:
            yield Statement(f"{reason[:1].upper()}{reason[1:]}", (entry,))
        if told.cause.less_likely:
            other = told.cause.less_likely[0]
            yield Statement(
                f"Less likely: {other.text} ({100 * other.probability:.0f} %)", (entry,)
            )

    def _entry(self, kind: str, attempt: int = 0) -> str:
        """Return the evidence id of the incident's newest ledger entry of ``kind``.

        If ``attempt`` is given, later attempts are ignored. If there is no such entry, return the
        id of the whole incident.
        """
        record = self._told.record if self._told is not None else ()
        begins = [place for place, row in enumerate(record) if row.kind == "attempt"]
        if 0 < attempt <= len(begins):
            record = record[: begins[attempt - 1]]
        numbers = [row.sequence_number for row in record if row.kind == kind]
        return incident_id(self._id, numbers[-1] if numbers else 0)

    def _changed(self) -> Iterator[Statement]:
        account = self._told.account if self._told is not None else None
        for it in account.changes if account is not None else ():
            yield self._at(it.at_ms, changed(it))

    def _called(self) -> Iterator[Statement]:
        account = self._told.account if self._told is not None else None
        for it in account.called if account is not None else ():
            yield self._at(it.at_ms, called(it))

    def _at(self, at_ms: int, text: str) -> Statement:
        return Statement(f"{moment(at_ms, self._zone, self._known.now_ms)} {text}", (self._id,))

    def _done(self) -> Iterator[Statement]:
        told = self._told
        for it in told.tries if told is not None else ():
            agreed = f"{len(it.accepted_by)} agents for it, {len(it.rejected_by)} against"
            kind = "certificate" if it.certificate else "proposed"
            plan = f"{it.plan[:1].upper()}{it.plan[1:]}"
            yield Statement(f"{plan}: {agreed}; {it.outcome}", (self._entry(kind, it.number),))
        account = told.account if told is not None else None
        for text in by_people(account) if account is not None else ():
            yield Statement(text, (self._id,))

    def _tasks(self) -> Iterator[Statement]:
        told = self._told
        if told is None:
            return
        is_old = told.ended_ms and self._known.now_ms - told.ended_ms > RELATED_MS
        if is_old and self._known.question.aim is not Aim.TO_DO:
            return
        if told.status == "awaiting approval" and not self._known.is_frozen:
            yield Statement("Approve or refuse the plan: main.py console, then a or r", (self._id,))
        for task in told.tasks[:MOST_TASKS]:
            command = f" {task.command}" if task.command else ""
            yield Statement(f"{task.text}{command}", (self._id,))

    # --- related information ----------------------------------------------------------------------

    @property
    def _is_fresh(self) -> bool:
        return self._known.now_ms - self._known.seen_ms <= FRESH_MS

    def _seen(self, it: Oddity) -> str:
        return seen_id(it.service, it.at_ms, self._zone)

    def _odd_heading(self) -> str:
        if self._is_fresh:
            return "What stands out now"
        at = moment(self._known.seen_ms, self._zone, self._known.now_ms)
        return f"When the engine last looked, {at}"

    def _odd(self) -> Iterator[Statement]:
        calm = () if self._is_fresh else self._known.asked
        for it in (*self._known.odd[:MOST_ODD], *calm):
            yield Statement(it.in_words, (self._seen(it),))
        if (more := len(self._known.odd) - MOST_ODD) > 0:
            yield Statement(f"{more} more services")

    def _before(self) -> Iterator[Statement]:
        if self._told is not None:
            yield from map(self._in_short, self._known.before[:MOST_BEFORE])

    def _in_short(self, row: PastIncident) -> Statement:
        at = moment(row.opened_ms, self._zone, self._known.now_ms)
        return Statement(f"{at} {row.title}: {row.status}, {row.done}", (row.number,))

    def _runbooks(self) -> Iterator[Statement]:
        for it in self._known.runbooks:
            yield Statement(it.entry.title, (runbook_id(it.entry.key),))


def _unsaid(it: Statement, before: str) -> Statement | None:
    """Remove the sentences already in ``before`` from a statement. Return None if none remain."""
    left = [said for said in _SENTENCE.split(it.text) if said not in before]
    return Statement(" ".join(left), it.evidence) if left else None


def _for(suspect: Suspect) -> list[str]:
    return [it.text for it in suspect.reasons if it.weight >= 0]
