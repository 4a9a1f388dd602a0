"""The built-in answer to a question, produced immediately and without an LLM. No I/O."""

import re
import textwrap
from collections.abc import Iterator, Mapping
from datetime import tzinfo

import msgspec

from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.outputs.summary.change_text import describe_shown_change
from engine.outputs.summary.findings import describe_without_text
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_change,
    describe_change_coverage,
    describe_external_actions,
    describe_page,
    service_names,
)
from engine.reports.assistant.ask.answer import CitedAnswer, Part, Statement
from engine.reports.assistant.ask.dependencies import (
    DependencyQuestion,
    describe_side,
    describe_states,
)
from engine.reports.assistant.ask.evidence_ids import incident_id, runbook_id, service_state_id
from engine.reports.assistant.ask.first_line import (
    CHANGE_FAULTS,
    NOT_RECORDED,
    USER_IMPACT_SUBJECT,
    IncidentAnswerer,
    answer_counts_by_service,
    answer_current_state,
    answer_downtime,
    answer_durations,
    answer_incident_count,
    answer_longest_incident,
    answer_no_match,
    answer_quiet_period,
    answer_remediations,
    disambiguation_prefix,
    format_at_time,
    why_unanswerable,
)
from engine.reports.assistant.ask.outliers import ServiceObservation
from engine.reports.assistant.ask.question import (
    AGGREGATE_INTENTS,
    OVERVIEW_INTENTS,
    ParsedQuestion,
    QuestionIntent,
    format_short_time,
    incident_keywords,
)
from engine.reports.assistant.ask.releases import is_release
from engine.reports.assistant.ask.understanding import (
    NOT_UNDERSTOOD,
    describe_scope,
    quote_words,
    supported_questions,
    understood_line,
)
from engine.reports.assistant.ask.user_availability import UserAvailability
from engine.reports.incidents.postmortem.first_page import times_note
from engine.reports.incidents.postmortem.model import Postmortem, PostmortemSuspect
from engine.reports.incidents.postmortem.wording import describe_status, join_with_and, why
from engine.reports.incidents.runbooks.entry import SearchMatch
from engine.stream.changes import ShownChange
from engine.stream.past_incidents import PastIncident
from engine.stream.state import Health, WarningRow

MAX_REASONS = 4
MAX_OUTLIERS = 5
MAX_EARLIER_INCIDENTS = 5
MAX_CANDIDATES = 8
MAX_TASKS = 3
MAX_TITLE_CHARACTERS = 70
MAX_LISTED_INCIDENTS = 20
"""Maximum number of incidents listed for a time range. ``incident list`` shows all."""
FRESH_MS = 60_000
"""Observations older than this are shown with their time."""
RELATED_MS = 15 * 60_000
"""An incident that ended within this time may still be the subject of a question."""

_HEADINGS: Mapping[QuestionIntent | None, str] = {
    QuestionIntent.DONE: "Actions taken",
    QuestionIntent.REPAIRED: "Actions taken",
    QuestionIntent.BEFORE: "Similar past incidents",
    QuestionIntent.TO_DO: "What you should do",
    QuestionIntent.CHANGE: "Changes before the incident",
    QuestionIntent.CALLED: "Who was paged",
    QuestionIntent.HELPED: "Actions taken",
    QuestionIntent.APPROVED: "Actions taken",
    QuestionIntent.RUNBOOK: "Your runbooks",
}


_SENTENCE = re.compile(r"(?<=\.) (?=[A-Z])")
NO_RUNBOOK = "None of your runbooks matches."
HALTED = (
    f"Too few agents are healthy for a quorum, so no fix can run. Run {COMMAND} console to "
    "see which agents are down."
)
FROZEN = f"All automation is frozen: no fix runs until someone runs {COMMAND} unfreeze."


class AnswerFacts(msgspec.Struct, frozen=True):
    """The facts collected to answer a user's question: incidents, service states and runbooks."""

    question: ParsedQuestion
    now_ms: int
    incidents: tuple[PastIncident, ...] = ()
    """The incidents that the question may refer to: open ones first, then the newest."""
    postmortem: Postmortem | None = None
    """The postmortem of the first incident in ``incidents``."""
    odd: tuple[ServiceObservation, ...] = ()
    """The services that currently behave abnormally."""
    before: tuple[PastIncident, ...] = ()
    """Similar earlier incidents, most similar first."""
    runbooks: tuple[SearchMatch, ...] = ()
    """The user's runbooks that may help."""
    named_services: tuple[ServiceObservation, ...] = ()
    """The current state of the services that the question names."""
    seen_ms: int = 0
    """Time of the engine's last state snapshot, or 0 if none is stored."""
    services: tuple[str, ...] = ()
    """The names of all services in the fleet."""
    watched: tuple[int, int] = (0, 0)
    """The time range that the ledger covers, in Unix milliseconds."""
    served: UserAvailability = UserAvailability()
    """User-facing availability in the question's time range, if the question is about users."""
    is_frozen: bool = False
    """Whether automation was frozen in the engine's last state snapshot."""
    is_of_one: bool = False
    """Whether the ledger is a recording of a single incident, so the question cannot be ambiguous."""
    has_halted: bool = False
    """Whether the swarm lacked a quorum in the engine's last state snapshot."""
    warnings: tuple[WarningRow, ...] = ()
    """The warnings in the engine's last state snapshot."""
    is_for_people: bool = False
    """Whether findings have their own texts, in which case an LLM must not receive these facts."""
    changes: tuple[ShownChange, ...] | None = None
    """The changes in the question's time range, newest first, if it asks for them and a change log exists."""
    terms: tuple[str, ...] = ()
    """The words of the question that selected ``incidents``, or that no incident has."""
    is_ambiguous: bool = False
    """Whether the question is about one incident, and all of ``incidents`` fit."""
    dependencies: DependencyQuestion = DependencyQuestion()


def number_of(key: str) -> str:
    """Return the number at the end of an incident key: ``7`` for ``shop/payments#7``."""
    return key.rpartition("#")[2]


def build_answer(known: AnswerFacts, zone: tzinfo | None = None) -> CitedAnswer:
    """Build the answer to a user's question from the facts collected for it, without an LLM.

    Times are shown in the given time zone.
    """
    return _AnswerBuilder(known, zone).answer()


def answered_incident(known: AnswerFacts) -> str:
    """Return the key of the one incident that the built-in answer is about, or an empty string."""
    return _AnswerBuilder(known, None).incident


class _AnswerBuilder:
    def __init__(self, known: AnswerFacts, zone: tzinfo | None) -> None:
        self._known = known
        self._zone = zone
        # For a question about a time range with several incidents, show one in detail only if it is
        # still open.
        newest, *others = known.incidents or (None,)
        is_over = newest is not None and newest.closed_ms
        is_listed = known.question.aim in AGGREGATE_INTENTS or (
            known.question.is_of_a_time and is_over
        )
        self._postmortem = None if is_listed and others else known.postmortem
        self._id = number_of(known.postmortem.incident) if known.postmortem is not None else ""

    @property
    def _is_ambiguous(self) -> bool:
        return self._known.is_ambiguous and not (self._is_of_service or self._of_change_log())

    @property
    def incident(self) -> str:
        """The key of the incident that the direct answer is about. Empty if it covers several."""
        known, question = self._known, self._known.question
        if self._postmortem is None or self._is_ambiguous or self._of_change_log():
            return ""
        covers_all = (
            question.aim in (QuestionIntent.REPAIRED, QuestionIntent.WORST)
            or (question.aim is QuestionIntent.LASTED and bool(question.since_ms))
            or self._is_of_many
        )
        if self._is_of_service or self._is_of_now or (covers_all and len(known.incidents) > 1):
            return ""
        return self._postmortem.incident

    def _understood(self) -> str:
        known, question = self._known, self._known.question
        if question.is_of_future:
            return "Understood: a question about the future."
        if question.aim is QuestionIntent.FROZEN and known.seen_ms:
            return understood_line(question, "")
        if self._of_change_log():
            return understood_line(
                question, join_with_and(list(question.services)) or "all services"
            )
        if not self.incident:
            return understood_line(question, describe_scope(question, known.terms))
        row = known.incidents[0]
        began = format_at_time(row.opened_ms, self._zone, known.now_ms)
        title = textwrap.shorten(row.title, MAX_TITLE_CHARACTERS, placeholder=" …")
        return understood_line(question, f"incident #{row.number}, opened {began} ({title})")

    def _candidates(self) -> CitedAnswer:
        """List the incidents that fit a question about one incident."""
        rows = sorted(self._known.incidents, key=lambda it: -it.opened_ms)
        listed = [
            Statement(f"#{it.number} {self._in_short(it).text}", (it.number,))
            for it in rows[:MAX_CANDIDATES]
        ]
        if (more := len(rows) - len(listed)) > 0:
            listed.append(Statement(f"{more} earlier incidents: {COMMAND} incident list"))
        lead = f"{len(rows)} incidents fit. Add the number of one to the question, such as #{rows[0].number}."
        parts = (Part("Incidents that fit", tuple(listed)),)
        return CitedAnswer((Statement(lead),), parts, understood=self._understood())

    def answer(self) -> CitedAnswer:
        if self._known.question.is_foreign:
            reason = Statement(why_unanswerable(self._known.question, self._known.services))
            return CitedAnswer((reason,), (supported_questions(),), understood=NOT_UNDERSTOOD)
        if self._is_ambiguous:
            return self._candidates()
        parts = (
            Part("What happened", tuple(self._in_that_time())),
            Part(
                "Open when the ledger ended" if self._log_ends_ms else "Open now",
                tuple(self._open()),
            ),
            Part(_HEADINGS[QuestionIntent.CHANGE], tuple(self._changed())),
            Part("Recent changes", tuple(self._recent_changes())),
            Part("Why", tuple(self._why())),
            Part(_HEADINGS[QuestionIntent.DONE], tuple(self._done())),
            Part(_HEADINGS[QuestionIntent.CALLED], tuple(self._called())),
            Part(self._odd_heading(), tuple(self._odd())),
            Part("Warnings", tuple(self._warnings())),
            Part(_HEADINGS[QuestionIntent.BEFORE], tuple(self._before())),
            Part("Your runbooks", tuple(self._runbooks())),
            Part(_HEADINGS[QuestionIntent.TO_DO], tuple(self._tasks())),
        )
        wanted_heading = _HEADINGS.get(self._known.question.aim)
        # Put the section that the question asks for first.
        sorted_parts = sorted(parts, key=lambda part: part.heading != wanted_heading)
        first, *more = self._lead()
        lead = [first]
        for it in more:
            lead += filter(
                None, [_without_repeats(it, " ".join(statement.text for statement in lead))]
            )
        shown = tuple(part for part in sorted_parts if part.statements)
        return CitedAnswer(tuple(lead), shown, understood=self._understood())

    def _warnings(self) -> Iterator[Statement]:
        """Yield the current warnings, unless the question is about the past or other services."""
        question = self._known.question
        if not self._is_fresh or question.since_ms or question.incident:
            return
        for it in self._known.warnings:
            if question.services and it.service and it.service not in question.services:
                continue
            if not self._known.is_for_people:
                yield Statement(describe_without_text(it))
            else:
                command = f". Run: {it.next_command}" if it.next_command else ""
                yield Statement(f"{it.statement}{command}")

    def _in_that_time(self) -> Iterator[Statement]:
        """Yield a one-line summary of each incident that matches the question, oldest first."""
        rows = self._known.incidents
        if len(rows) < 2 or not self._is_listed:
            return
        ordered = sorted(rows, key=lambda it: it.opened_ms)
        if (earlier := len(ordered) - MAX_LISTED_INCIDENTS) > 0:
            yield Statement(f"{earlier} earlier incidents: {COMMAND} incident list")
        for row in ordered[-MAX_LISTED_INCIDENTS:]:
            yield self._in_short(row)

    def _lead(self) -> Iterator[Statement]:
        """Yield the direct answer, followed by a summary of what happened."""
        postmortem, question = self._postmortem, self._known.question
        if why_not := why_unanswerable(question, self._known.services):
            yield Statement(why_not)
            return
        if question.aim is QuestionIntent.FROZEN and self._known.seen_ms:
            yield Statement(self._frozen_or_not())
            if (
                postmortem is not None
                and postmortem.incident_summary is not None
                and postmortem.incident_summary.frozen_ms
            ):
                held = (
                    f"In {postmortem.incident}, a freeze blocked the agents for "
                    f"{format_time_span(postmortem.incident_summary.frozen_ms)}."
                )
                yield Statement(held, (self._id,))
            return
        if self._known.is_frozen and self._is_fresh and not question.since_ms:
            yield Statement(FROZEN)
        if self._known.has_halted and self._is_fresh and not question.since_ms:
            yield Statement(HALTED)
        yield from self._of_dependencies()
        is_about_now = (
            question.aim is QuestionIntent.STATE and self._is_fresh and not question.since_ms
        )
        if (
            is_about_now
            and len(self._known.named_services) == 1
            and (postmortem is None or postmortem.ended_ms)
        ):
            yield from self._seen_now()
        elif changed := self._of_change_log():
            yield Statement(changed)
        else:
            yield from self._of_log()
        if postmortem is not None:
            yield Statement(postmortem.summary, (self._id,))
            if self._known.question.aim in (QuestionIntent.LASTED, QuestionIntent.TIMES) and (
                note := times_note(postmortem)
            ):
                yield Statement(note, (self._id,))
            yield from self._suspects_change(postmortem)
        if not is_about_now and self._is_fresh:
            yield from self._seen_now()
        is_open = postmortem is not None and not postmortem.ended_ms
        is_open |= any(it.health is not Health.OK for it in self._known.dependencies.externals)
        if not self._known.odd and self._is_fresh and not (is_open or self._known.has_halted):
            yield Statement("The current telemetry shows nothing unusual.")

    def _of_dependencies(self) -> Iterator[Statement]:
        """Yield whose fault the incident is, and the state of the dependencies in the question."""
        asked, question = self._known.dependencies, self._known.question
        is_of_now = question.is_of_now and not question.incident
        if asked.asks_whose:
            rows = [it for it in self._known.incidents if not (is_of_now and it.closed_ms)]
            yield from (Statement(describe_side(it), (it.number,)) for it in rows[:MAX_CANDIDATES])
        if asked.externals and is_of_now and self._is_fresh:
            yield from map(Statement, describe_states(asked.externals))
        elif asked.externals and is_of_now:
            yield Statement("The current state of the external dependencies is not known.")

    def _frozen_or_not(self) -> str:
        if self._is_fresh:
            return FROZEN if self._known.is_frozen else "Automation is not frozen."
        at = format_short_time(self._known.seen_ms, self._zone, self._known.now_ms)
        return (
            f"At the engine's last update, {at}, automation was "
            f"{'' if self._known.is_frozen else 'not '}frozen."
        )

    def _of_log(self) -> Iterator[Statement]:
        """Yield the one-line answer to the user's question, based on the incidents in the ledger."""
        postmortem, question, rows = self._postmortem, self._known.question, self._known.incidents
        subject = join_with_and([*question.services, *filter(None, [question.slo])])
        if question.is_of_users:
            subject = USER_IMPACT_SUBJECT
        summary = postmortem.incident_summary if postmortem is not None else None
        if self._is_of_service:
            served, now_ms = self._known.served, self._known.now_ms
            yield Statement(answer_downtime(question, served, rows, self._zone, now_ms))
        elif not rows:
            yield Statement(self._nothing(subject))
        elif question.aim is QuestionIntent.MOSTLY:
            yield Statement(answer_counts_by_service(question, rows))
        elif question.aim is QuestionIntent.WORST:
            yield Statement(
                answer_longest_incident(question, rows[0], self._known.now_ms, self._log_ends_ms)
            )
        elif self._is_of_now:
            answer_text = answer_current_state(
                subject, rows, self._zone, self._known.now_ms, self._log_ends_ms
            )
            yield Statement(answer_text)
        elif question.aim is QuestionIntent.REPAIRED or (
            question.aim is QuestionIntent.DONE and self._is_of_many
        ):
            done = tuple(it.number for it in rows if it.repair)[:MAX_EARLIER_INCIDENTS]
            answer_text = answer_remediations(
                question, subject, rows, self._zone, self._known.now_ms
            )
            yield Statement(answer_text, done)
        elif question.aim is QuestionIntent.LASTED and len(rows) > 1 and question.since_ms:
            yield Statement(
                answer_durations(question, subject, rows, self._known.now_ms, self._log_ends_ms)
            )
        elif self._is_of_many:
            yield Statement(answer_incident_count(question, subject, rows, self._log_ends_ms))
        elif postmortem is not None and summary is not None:
            one = IncidentAnswerer(postmortem, summary, self._known.now_ms, self._zone)
            answer_text = one.answer(question, self._known.before)
            if not (self._log_ends_ms or self._known.is_of_one):
                answer_text = (
                    disambiguation_prefix(question, subject, rows, self._zone, self._known.now_ms)
                    + answer_text
                )
            has_no_runbook = question.aim is QuestionIntent.RUNBOOK and not self._known.runbooks
            yield Statement(
                f"{NO_RUNBOOK} {answer_text}" if has_no_runbook else answer_text, (self._id,)
            )

    @property
    def _is_of_service(self) -> bool:
        """Whether the question asks about user-facing downtime and that downtime was measured."""
        question, postmortem = self._known.question, self._known.postmortem
        served, now_ms = self._known.served, self._known.now_ms
        if self._known.terms or not (question.is_of_users and served.measured):
            return False
        if not all(served.knows(it, now_ms) for it in self._known.incidents[:1]):
            return False
        is_counted = (
            postmortem is not None
            and postmortem.incident_summary is not None
            and postmortem.incident_summary.user_impact.failed
        )
        return question.aim in (QuestionIntent.LASTED, QuestionIntent.TIMES) or (
            question.aim is QuestionIntent.LOST and not is_counted and not question.is_of_money
        )

    @property
    def _log_ends_ms(self) -> int:
        """The time of the ledger's last entry, if the ledger is a copy that ends mid-incident.

        Otherwise the value is 0.
        """
        return self._known.postmortem.log_ends_ms if self._known.postmortem is not None else 0

    @property
    def _is_of_now(self) -> bool:
        """Whether the question asks for the current state, and no single incident answers it.

        That is the case if no incident is open, or if several are.
        """
        question, rows = self._known.question, self._known.incidents
        if (
            question.aim is not QuestionIntent.STATE
            or question.since_ms
            or question.incident
            or not rows
        ):
            return False
        if not incident_keywords(rows[0]).isdisjoint(question.words):
            return False  # "Is the password fixed?" refers to one specific incident.
        return bool(rows[0].closed_ms) or sum(not it.closed_ms for it in rows) > 1

    def _nothing(self, subject: str) -> str:
        """Return the answer when no incident matches: none occurred, or the time was not monitored."""
        question, (from_ms, to_ms) = self._known.question, self._known.watched
        if self._known.terms:
            about = f" about {subject}" if subject and not question.is_of_users else ""
            when = f" {question.when}" if question.when else ""
            terms = quote_words(self._known.terms)
            return f"{NOT_RECORDED} any incident{about}{when} that matches {terms}."
        until_ms = question.until_ms or self._known.now_ms
        is_watched = 0 < from_ms < until_ms and question.since_ms < to_ms
        if not question.when or not is_watched:
            return answer_no_match(question, subject)
        is_whole = to_ms >= until_ms - FRESH_MS
        ends = "" if is_whole else format_at_time(to_ms, self._zone, self._known.now_ms)
        return answer_quiet_period(question, subject, ends)

    @property
    def _is_listed(self) -> bool:
        question = self._known.question
        return bool(question.since_ms) or question.aim in AGGREGATE_INTENTS

    @property
    def _is_of_many(self) -> bool:
        question, rows = self._known.question, self._known.incidents
        if question.aim in AGGREGATE_INTENTS:
            return True
        if question.aim is QuestionIntent.WHY and question.at_ms:
            return False
        return (
            len(rows) > 1
            and bool(question.since_ms)
            and question.aim in (*OVERVIEW_INTENTS, QuestionIntent.WHY)
        )

    def _seen_now(self) -> Iterator[Statement]:
        for it in self._known.named_services:
            yield Statement(f"{capitalize_first(it.in_words, [it.service])}.", (self._seen(it),))

    def _suspects_change(self, postmortem: Postmortem) -> Iterator[Statement]:
        suspect = postmortem.cause.suspect
        is_blamed = postmortem.what_changed is not None and postmortem.what_changed.blamed
        is_about_change = self._known.question.aim is QuestionIntent.CHANGE
        if is_about_change and suspect is not None and not is_blamed:
            is_one = suspect.kind in CHANGE_FAULTS
            verb = "suspect" if is_one else "do not suspect"
            yield Statement(
                f"The agents {verb} a release or a setting.", (self._entry("diagnosed"),)
            )

    def _open(self) -> Iterator[Statement]:
        if self._is_listed:
            return  # Open incidents are already in the full list.
        rows = [it for it in self._known.incidents if not it.closed_ms]
        for row in rows if len(rows) > 1 else ():
            since = format_short_time(row.opened_ms, self._zone, self._known.now_ms)
            yield Statement(
                f"{row.title}, since {since}: {describe_status(row.shown_status)}", (row.number,)
            )

    # --- the selected incident --------------------------------------------------------------------

    def _why(self) -> Iterator[Statement]:
        postmortem = self._postmortem
        if postmortem is None:
            return
        suspect, entry = postmortem.cause.suspect, self._entry("diagnosed")
        if suspect is None:
            yield Statement("The agents have not found the cause.", (self._id,))
            for sign in postmortem.impact.anomaly_texts[:MAX_REASONS]:
                yield Statement(sign, (self._entry("opened"),))
            return
        names = [
            *service_names(postmortem.incident_summary),
            *(it.service for it in suspect.reasons),
        ]
        yield Statement(why(postmortem.cause, names), (entry,))
        for reason in _supporting_reasons(suspect)[:MAX_REASONS]:
            yield Statement(capitalize_first(reason, names), (entry,))
        if postmortem.cause.less_likely:
            other = postmortem.cause.less_likely[0]
            yield Statement(f"Less likely: {other.text}", (entry,))

    def _entry(self, kind: str, attempt: int = 0) -> str:
        """Return the evidence id that cites the incident's newest ledger entry of the given type.

        If the number of a fix attempt is given, later attempts are ignored. If there is no such
        entry, return the id of the whole incident.
        """
        record = self._postmortem.record if self._postmortem is not None else ()
        begins = [index for index, row in enumerate(record) if row.kind == "attempt"]
        if 0 < attempt <= len(begins):
            record = record[: begins[attempt - 1]]
        numbers = [row.sequence_number for row in record if row.kind == kind]
        return incident_id(self._id, numbers[-1] if numbers else 0)

    def _changed(self) -> Iterator[Statement]:
        summary = self._postmortem.incident_summary if self._postmortem is not None else None
        for it in summary.changes if summary is not None else ():
            yield self._at(it.at_ms, f"{'blamed: ' * it.is_blamed}{describe_change(it)}")
        if summary is not None:
            for sentence in describe_change_coverage(summary):
                yield Statement(sentence, (self._id,))

    def _recent_changes(self) -> Iterator[Statement]:
        """Yield the entries of the change log that the answer's incident does not list."""
        summary = self._postmortem.incident_summary if self._postmortem is not None else None
        listed = {it.change for it in summary.changes} if summary is not None else set()
        for it in self._known.changes or ():
            if it.id not in listed:
                at = format_short_time(it.at_ms, self._zone, self._known.now_ms)
                yield Statement(f"{at} {describe_shown_change(it)}")

    def _of_change_log(self) -> str:
        """Return the answer to "what changed?" if the question is about no particular incident."""
        known, postmortem, question = self._known, self._postmortem, self._known.question
        is_recent = (
            postmortem is not None
            and known.now_ms - (postmortem.ended_ms or known.now_ms) < RELATED_MS
        )
        is_of_incident = postmortem is not None and (
            question.incident
            or question.at_ms
            or question.is_of_failure
            or (is_recent and not (question.since_ms or known.is_ambiguous))
        )
        if known.changes is None or is_of_incident:
            return ""
        if not known.changes and any(
            it.kind in CHANGE_FAULTS and (question.since_ms or is_recent) for it in known.incidents
        ):
            return ""  # The incidents show a change that the change log missed.
        when = question.when or "in the last 24 hours"
        about = f" of {join_with_and(list(question.services))}" if question.services else ""
        if not known.changes:
            return f"The change log has no change{about} {when}."
        at = format_at_time(known.changes[0].at_ms, self._zone, known.now_ms)
        newest = known.changes[0]
        what = "release" if question.is_of_release and is_release(newest) else "change"
        return f"The newest {what}{about} {when} was {at}: {describe_shown_change(newest)}."

    def _called(self) -> Iterator[Statement]:
        summary = self._postmortem.incident_summary if self._postmortem is not None else None
        for it in summary.called if summary is not None else ():
            yield self._at(it.at_ms, describe_page(it))

    def _at(self, at_ms: int, text: str) -> Statement:
        return Statement(
            f"{format_short_time(at_ms, self._zone, self._known.now_ms)} {text}", (self._id,)
        )

    def _done(self) -> Iterator[Statement]:
        postmortem = self._postmortem
        for it in postmortem.tries if postmortem is not None else ():
            agreed = f"{len(it.accepted_by)} agents voted for it, {len(it.rejected_by)} against"
            kind = "certificate" if it.certificate else "proposed"
            plan = capitalize_first(it.plan)
            yield Statement(f"{plan}: {agreed}; {it.outcome}", (self._entry(kind, it.number),))
        summary = postmortem.incident_summary if postmortem is not None else None
        for text in describe_external_actions(summary) if summary is not None else ():
            yield Statement(text, (self._id,))

    def _tasks(self) -> Iterator[Statement]:
        postmortem = self._postmortem
        if postmortem is None:
            return
        is_old = postmortem.ended_ms and self._known.now_ms - postmortem.ended_ms > RELATED_MS
        if is_old and self._known.question.aim is not QuestionIntent.TO_DO:
            return
        if postmortem.status == "awaiting approval" and not self._known.is_frozen:
            yield Statement(
                f"Approve or reject the plan: run {COMMAND} console, then press a or r", (self._id,)
            )
        for task in postmortem.tasks[:MAX_TASKS]:
            command = f" {task.command}" if task.command else ""
            yield Statement(f"{task.text}{command}", (self._id,))

    # --- related information ----------------------------------------------------------------------

    @property
    def _is_fresh(self) -> bool:
        return self._known.now_ms - self._known.seen_ms <= FRESH_MS

    def _seen(self, it: ServiceObservation) -> str:
        return service_state_id(it.service, it.at_ms, self._zone)

    def _odd_heading(self) -> str:
        if self._is_fresh:
            return "Unusual right now"
        at = format_short_time(self._known.seen_ms, self._zone, self._known.now_ms)
        return f"At the engine's last update, {at}"

    def _odd(self) -> Iterator[Statement]:
        calm = () if self._is_fresh else self._known.named_services
        for it in (*self._known.odd[:MAX_OUTLIERS], *calm):
            yield Statement(it.in_words, (self._seen(it),))
        if (more := len(self._known.odd) - MAX_OUTLIERS) > 0:
            yield Statement(f"{more} more services")

    def _before(self) -> Iterator[Statement]:
        if self._postmortem is not None:
            yield from map(self._in_short, self._known.before[:MAX_EARLIER_INCIDENTS])

    def _in_short(self, row: PastIncident) -> Statement:
        at = format_short_time(row.opened_ms, self._zone, self._known.now_ms)
        return Statement(
            f"{at} {row.title}: {describe_status(row.shown_status)}, {row.done}", (row.number,)
        )

    def _runbooks(self) -> Iterator[Statement]:
        for it in self._known.runbooks:
            yield Statement(it.entry.title, (runbook_id(it.entry.key),))


def _without_repeats(it: Statement, before: str) -> Statement | None:
    """Return a statement of the answer without the sentences that the preceding text already contains.

    Return None if no sentence remains.
    """
    left = [sentence for sentence in _SENTENCE.split(it.text) if sentence not in before]
    return Statement(" ".join(left), it.evidence) if left else None


def _supporting_reasons(suspect: PostmortemSuspect) -> list[str]:
    return [it.text for it in suspect.reasons if it.weight >= 0]
