"""The first line of an answer: the requested fact, or a note that it is not recorded. No I/O."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime, tzinfo

from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.types import ChangeInitiator, FaultKind
from engine.observe.fleet.manifest import EXTERNAL_CALLER
from engine.outputs.summary.actions import CHANGE_LOOKBACK_MS
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_change,
    describe_change_coverage,
    describe_losses,
    describe_page,
    describe_problem,
    describe_response,
    describe_suspect,
    headline,
    service_names,
)
from engine.outputs.summary.model import IncidentAction, IncidentSummary
from engine.reports.assistant.ask.question import (
    ACTION_INTENTS,
    RECENT_MS,
    ParsedQuestion,
    QuestionIntent,
)
from engine.reports.assistant.ask.understanding import quote_words
from engine.reports.assistant.ask.user_availability import (
    FRESH_MS,
    UserAvailability,
    incident_behind_outage,
)
from engine.reports.incidents.postmortem.action_items import REPLACE
from engine.reports.incidents.postmortem.impact import FailurePeriod
from engine.reports.incidents.postmortem.model import Postmortem
from engine.reports.incidents.postmortem.wording import join_with_and, why
from engine.stream.past_incidents import PastIncident

NOT_RECORDED = "The ledger does not record"
USER_IMPACT_SUBJECT = "with user impact"
"""Subject used when a question is about user impact rather than a specific service."""
MAX_LISTED = 3
MAX_SERVICES = 8
MINUTE_MS = 60_000
MAX_CHANGES_IN_SENTENCE = 2
CHANGE_FAULTS = (FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS)
EXACT_MS = 120_000
"""Start and end times of incidents shorter than this are shown with seconds."""


def format_at_time(at_ms: int, zone: tzinfo | None, now_ms: int) -> str:
    """Format a time as ``at 14:29``, or as ``on 2026-03-09 at 14:29`` if it is not today."""
    day = _other_day(at_ms, zone, now_ms)
    return f"{day and f'on {day} '}at {_minute(at_ms, zone)}"


def _minute(at_ms: int, zone: tzinfo | None) -> str:
    return f"{datetime.fromtimestamp(at_ms / 1_000, zone):%H:%M}"


def _other_day(at_ms: int, zone: tzinfo | None, now_ms: int) -> str:
    """Return the date of ``at_ms``, or an empty string if that is today."""
    at, now = (datetime.fromtimestamp(it / 1_000, zone).date() for it in (at_ms, now_ms))
    return "" if at == now else at.isoformat()


def _subject_qualifier(subject: str, *, is_now: bool = False) -> str:
    """Return the phrase that follows "incidents" to name the subject, such as ``about payments``."""
    if subject == USER_IMPACT_SUBJECT:
        return " that users feel" if is_now else f" {subject}"
    return f" about {subject}" if subject else ""


def disambiguation_prefix(
    question: ParsedQuestion,
    subject: str,
    rows: Sequence[PastIncident],
    zone: tzinfo | None,
    now_ms: int,
) -> str:
    """Return the words that start an answer to clarify which incident it is about.

    The answer is about the first of the incidents that match the question. The prefix mentions
    other open incidents, or when the incident happened if it is closed. It is empty if there is no
    ambiguity.
    """
    row, aim = rows[0], question.aim
    if question.incident or aim in (
        QuestionIntent.RUNBOOK,
        QuestionIntent.BEFORE,
        QuestionIntent.LIED,
    ):
        return ""
    lasting = [it for it in rows if not it.closed_ms]
    if not row.closed_ms:
        if len(lasting) < 2 or aim is QuestionIntent.CHANGE:
            return ""
        return f"{len(lasting)} incidents{_subject_qualifier(subject, is_now=True)} are open{_list_newest([it.title for it in lasting])}. "
    calm = ""
    if question.is_of_now and not lasting:
        calm = f"No incident{_subject_qualifier(subject, is_now=True)} is open. "
    of_all = ""
    if len(rows) > 1 and not question.at_ms and aim not in ACTION_INTENTS:
        is_newest = row.opened_ms == max(it.opened_ms for it in rows)
        of_all = f"{'the newest' if is_newest else 'one'} of {len(rows)}"
    if not (calm or of_all or question.at_ms) and now_ms - row.closed_ms < RECENT_MS:
        return ""
    at = format_at_time(row.opened_ms, zone, now_ms)
    ago_ms = now_ms - row.opened_ms
    if not _other_day(row.opened_ms, zone, now_ms) and ago_ms >= MINUTE_MS:
        at += f" ({format_time_span(ago_ms // MINUTE_MS * MINUTE_MS)} ago)"
    if aim in (QuestionIntent.LASTED, QuestionIntent.TIMES):
        at = ""  # The answer already includes the time.
    elif aim is QuestionIntent.CHANGE:
        at = f"before the incident that began {at}"
    prefix = capitalize_first(", ".join(filter(None, (at, of_all))))
    return f"{calm}{prefix}: " if prefix else calm


def answer_downtime(
    question: ParsedQuestion,
    served: UserAvailability,
    rows: Sequence[PastIncident],
    zone: tzinfo | None,
    now_ms: int,
) -> str:
    """Describe how long user requests failed and why, given the incidents that may have affected users."""

    def lasted_ms(bad: FailurePeriod) -> int:
        return (bad[1] or now_ms) - bad[0]

    def describe_period(bad: FailurePeriod) -> str:
        row = incident_behind_outage(bad, rows, now_ms)
        day = _other_day(bad[0], zone, now_ms)
        times = f"since {day and f'{day} '}{_clock(bad[0], zone)}"
        if bad[1]:
            times = f"{day and f'on {day} '}from {_clock(bad[0], zone)} to {_clock(bad[1], zone)}"
        why = f": {row.title}" if row is not None else ""
        return f"{format_time_span(lasted_ms(bad))}, {times}{why}"

    when = f" {question.when}" if question.when else ""
    if not served.bad:
        since_ms = question.since_ms or (served.measured[0][0] if served.measured else 0)
        until_ms = min(question.until_ms or now_ms, now_ms)
        measured_ms = served.measured_ms(since_ms, until_ms)
        missing_ms = until_ms - since_ms - measured_ms
        if not since_ms:
            return f"No failed user requests were measured{when}."
        gap = (
            f"; there is no data for the other {format_time_span(missing_ms)}"
            if missing_ms > FRESH_MS
            else ""
        )
        return (
            f"No failed user requests were measured{when}, in {format_time_span(measured_ms)} "
            f"of data{gap}."
        )
    last, calm = served.bad[-1], ""
    if (
        question.is_of_now
        and last[1]
        and served.measured_ms(max(last[1], now_ms - FRESH_MS), now_ms)
    ):
        calm = "No failure is measured now. "
    have = "failed" if last[1] else "have failed"
    if len(served.bad) == 1:
        return f"{calm}User requests {have} for {describe_period(last)}."
    in_all = format_time_span(sum(map(lasted_ms, served.bad)))
    if question.since_ms:
        longest = max(served.bad, key=lasted_ms)
        others = "" if longest == last else f"; the last: {describe_period(last)}"
        return (
            f"User requests failed {len(served.bad)} times{when}, {in_all} in total; the "
            f"longest: {describe_period(longest)}{others}."
        )
    first_day = _other_day(served.bad[0][0], zone, now_ms)
    began = f"{first_day and f'{first_day} at '}{_minute(served.bad[0][0], zone)}"
    return (
        f"{calm}User requests {have} for {describe_period(last)}. That {'was' if last[1] else 'is'} "
        f"the latest of {len(served.bad)} outages since "
        f"{began}, {in_all} in total."
    )


def answer_durations(
    question: ParsedQuestion,
    subject: str,
    rows: Sequence[PastIncident],
    now_ms: int,
    log_ends_ms: int = 0,
) -> str:
    """Describe the duration of each of the given incidents, and their total."""
    when = f" {question.when}" if question.when else ""
    ends_ms = log_ends_ms or now_ms
    ordered = sorted(rows, key=lambda it: it.opened_ms)
    named = [
        f"{it.title} ({format_time_span((it.ended_ms or ends_ms) - it.opened_ms)})"
        for it in ordered
    ]
    in_all_ms = until_ms = 0
    for it in ordered:  # Count overlapping time only once.
        closed_ms = it.ended_ms or ends_ms
        in_all_ms += max(0, closed_ms - max(it.opened_ms, until_ms))
        until_ms = max(until_ms, closed_ms)
    count = f"{len(rows)} incidents{_subject_qualifier(subject)}{when}"
    return f"{count}, {format_time_span(in_all_ms)} in total{_list_newest(named)}."


def _clock(at_ms: int, zone: tzinfo | None) -> str:
    return f"{datetime.fromtimestamp(at_ms / 1_000, zone):%H:%M:%S}"


def why_unanswerable(question: ParsedQuestion, services: Iterable[str]) -> str:
    """Return why the incident history cannot answer ``question``, or "" if it might."""
    if question.is_of_future:
        return f"{NOT_RECORDED} the future: it contains only past events."
    if not question.is_foreign:
        return ""
    if not question.unknown:
        return "This is not a question about incidents that can be answered without a model."
    known = list(services)
    if (more := len(known) - MAX_SERVICES) > 0:
        known[MAX_SERVICES:] = [f"{more} more services"]
    return (
        f"There is no built-in answer to a question with {quote_words(question.unknown)}. "
        f"The ledger covers {join_with_and(known)}."
    )


def _list_newest(named: Sequence[str]) -> str:
    """Format the newest few incident or fix descriptions as the end of a sentence, such as ``: a; b``.

    The descriptions are given oldest first.
    """
    once = list(dict.fromkeys(reversed(named)))[::-1]  # A repeated entry keeps its last position.
    times = Counter(named)
    items = [f"{it} ({times[it]} times)" if times[it] > 1 else it for it in once[-MAX_LISTED:]]
    return f"{':' if len(once) <= MAX_LISTED else '; the newest:'} {'; '.join(items)}"


def answer_no_match(question: ParsedQuestion, subject: str) -> str:
    """Return the answer for a question that matches no incident."""
    about_it = _subject_qualifier(subject)
    when = f" {question.when}" if question.when else ""
    if question.is_of_open:
        return f"No incident{about_it} is open."
    if question.aim is QuestionIntent.STATE and not when:
        return f"No incident{about_it} is open, and the ledger has no past incident{about_it}."
    return f"{NOT_RECORDED} any incident{about_it}{when}."


def answer_quiet_period(question: ParsedQuestion, subject: str, ends: str) -> str:
    """Return the answer to a question about a time range in which there were no incidents.

    If monitoring stopped before the end of the range, pass the formatted time at which it stopped.
    """
    about_it = _subject_qualifier(subject)
    known = f"; the engine's last update was {ends}" if ends else ""
    return f"The ledger has no incident{about_it} {question.when}{known}."


def answer_current_state(
    subject: str,
    rows: Sequence[PastIncident],
    zone: tzinfo | None,
    now_ms: int,
    log_ends_ms: int = 0,
) -> str:
    """Describe the open incidents, or the last closed one if none is open.

    If the ledger is a static copy, ``log_ends_ms`` is the time of its last entry.
    """
    about_it = _subject_qualifier(subject, is_now=True)
    lasting = sorted((it for it in rows if not it.closed_ms), key=lambda it: it.opened_ms)
    if not lasting:
        last = max(rows, key=lambda it: it.closed_ms)
        over = format_at_time(last.closed_ms, zone, now_ms)
        return f"No incident{about_it} is open; the last one ended {over}: {last.title}."
    are_open = "are open"
    if log_ends_ms:
        are_open = f"were open when the ledger ended, {format_at_time(log_ends_ms, zone, now_ms)}"
    return f"{len(lasting)} incidents{about_it} {are_open}{_list_newest([it.title for it in lasting])}."


def answer_remediations(
    question: ParsedQuestion,
    subject: str,
    rows: Iterable[PastIncident],
    zone: tzinfo | None,
    now_ms: int,
) -> str:
    """List the restarts, rollbacks and other fixes of the given incidents, with their times."""
    when = f" {question.when}" if question.when else ""
    about_it = f" in incidents{_subject_qualifier(subject)}" if subject else ""
    done = sorted((it for it in rows if it.repair), key=lambda it: it.opened_ms)
    if not done:
        return f"{NOT_RECORDED} any restart or rollback{about_it}{when}."
    named = [f"{it.repair}, {format_at_time(it.opened_ms, zone, now_ms)}" for it in done]
    return f"Fixes{about_it}{when}{_list_newest(named)}."


def answer_incident_count(
    question: ParsedQuestion, subject: str, rows: tuple[PastIncident, ...], log_ends_ms: int = 0
) -> str:
    """Return a sentence that counts the given incidents and names the newest ones.

    If the ledger is a static copy, ``log_ends_ms`` is the time of its last entry.
    """
    about_it = _subject_qualifier(subject)
    when = f" {question.when}" if question.when else ""
    lasting = sum(not it.closed_ms for it in rows)
    not_over = "still open when the ledger ended" if log_ends_ms else "still open"
    over = f"{lasting} of them {not_over}" if lasting else "all resolved"
    named = [it.title for it in sorted(rows, key=lambda it: it.opened_ms)]
    count = f"{len(rows)} incidents" if len(rows) > 1 else "1 incident"
    over = over if len(rows) > 1 else not_over if lasting else "resolved"
    if unverified := sum(it.is_unverified for it in rows):
        share = f"{unverified} of them " if len(rows) > 1 else ""
        closed = f"{share}closed without a verified recovery"
        over = f"{over}, {closed}" if lasting else closed
    return f"{count}{about_it}{when}, {over}{_list_newest(named)}."


def answer_counts_by_service(question: ParsedQuestion, rows: Iterable[PastIncident]) -> str:
    """List the services by the number of incidents they caused, highest first."""
    when = f" {question.when}" if question.when else ""
    counted = Counter(it.external or it.service for it in rows if it.service).most_common()
    if not counted:
        return f"{NOT_RECORDED} the cause of any incident{when}: the agents found none."
    named = [f"{name} {often}" for name, often in counted[:MAX_SERVICES]]
    if (more := len(counted) - len(named)) > 0:
        named.append(f"{more} more services")
    return f"Incidents{when} by the service that caused them: {', '.join(named)}."


def answer_longest_incident(
    question: ParsedQuestion, row: PastIncident, now_ms: int, log_ends_ms: int = 0
) -> str:
    """Return the answer to "which incident was the longest?", naming the given incident.

    If the ledger is a static copy, ``log_ends_ms`` is the time of its last entry.
    """
    took = format_time_span((row.closed_ms or log_ends_ms or now_ms) - row.opened_ms)
    when = f" {question.when}" if question.when else ""
    so_far = "" if row.closed_ms else " until the ledger ended" if log_ends_ms else " so far"
    return f"The longest incident{when} lasted {took}{so_far}: {row.title}."


class IncidentAnswerer:
    """Builder of one-line answers to questions about a single incident."""

    def __init__(
        self, postmortem: Postmortem, summary: IncidentSummary, now_ms: int, zone: tzinfo | None
    ) -> None:
        """Store the incident's postmortem as the source of answers, and the time zone for displayed times."""
        self._postmortem = postmortem
        self._summary = summary
        self._now_ms = now_ms
        self._zone = zone

    def answer(self, question: ParsedQuestion, before: tuple[PastIncident, ...] = ()) -> str:
        """Return the direct answer to a question about this incident, given similar earlier incidents."""
        by_aim: dict[QuestionIntent | None, Callable[[], str]] = {
            QuestionIntent.WHY: self._why,
            QuestionIntent.LASTED: self._times,
            QuestionIntent.TIMES: self._times,
            QuestionIntent.LOST: lambda: self._lost(is_of_money=question.is_of_money),
            QuestionIntent.COUNT: lambda: self._lost(is_of_money=question.is_of_money),
            QuestionIntent.CALLED: self._called,
            QuestionIntent.APPROVED: self._approved,
            QuestionIntent.DONE: self._done,
            QuestionIntent.HELPED: self._helped,
            QuestionIntent.CHANGE: self._changed,
            QuestionIntent.BEFORE: lambda: self._before(before),
            QuestionIntent.TO_DO: self._to_do,
            QuestionIntent.RUNBOOK: self._to_do,
            QuestionIntent.LIED: self._lied,
            QuestionIntent.NOTED: self._noted,
        }
        return by_aim.get(question.aim, self._state)()

    def _at(self, at_ms: int) -> str:
        return format_at_time(at_ms, self._zone, self._now_ms)

    @property
    def _names(self) -> list[str]:
        return service_names(self._summary)

    def _why(self) -> str:
        cause = self._postmortem.cause
        if cause.suspect is None:
            return (
                f"{NOT_RECORDED} the cause: the agents found none. "
                f"{capitalize_first(describe_problem(self._summary), self._names)}."
            )
        best = self._summary.cause
        if best is None:
            return f"{why(cause, self._names)}."
        line = f"; its log shows “{best.line}”" if best.line else ""
        suspect = describe_suspect(best, over=self._summary.is_over)
        return f"{capitalize_first(suspect, self._names)}{line}."

    def _times(self) -> str:
        postmortem = self._postmortem
        end_ms = self._summary.served_ms or postmortem.ended_ms
        lasted_ms = (end_ms or self._now_ms) - postmortem.began_ms
        broken = describe_problem(self._summary)
        if postmortem.log_ends_ms:
            ends = self._at(postmortem.log_ends_ms)
            return (
                f"The incident began {self._at(postmortem.began_ms)} and was still open when the "
                f"ledger ended, {ends}: {broken}."
            )
        if not end_ms:
            return (
                f"The incident began {self._at(postmortem.began_ms)} and is still open after "
                f"{format_time_span(lasted_ms)}: {broken}."
            )
        impact = postmortem.impact
        how = "not served" if impact.subject == EXTERNAL_CALLER else f"without {impact.subject}"
        users = f"; users were {how} for {format_time_span(impact.bad_ms)}" if impact.bad else ""
        if self._summary.frozen_ms:
            users += (
                f"; a freeze blocked the agents for {format_time_span(self._summary.frozen_ms)}"
            )
        began, end = (
            datetime.fromtimestamp(it / 1_000, self._zone) for it in (postmortem.began_ms, end_ms)
        )
        clock = "%H:%M:%S" if lasted_ms < EXACT_MS else "%H:%M"
        day = "" if end.date() == began.date() else f"{end:%Y-%m-%d} "
        times = f"on {began:%Y-%m-%d} from {began:{clock}} to {day}{end:{clock}}"
        return f"The incident lasted {format_time_span(lasted_ms)}, {times}{users}: {broken}."

    def _lost(self, *, is_of_money: bool) -> str:
        money = f" {NOT_RECORDED} the financial cost." if is_of_money else ""
        if counted := describe_losses(self._summary):
            return f"{capitalize_first(counted, self._names)}.{money}"
        if self._summary.anomaly_texts:
            return (
                f"{capitalize_first(self._summary.anomaly_texts[0], self._names)}; the user impact was not "
                f"measured.{money}"
            )
        return (
            f"{NOT_RECORDED} the user impact, which was not measured. "
            f"{capitalize_first(describe_problem(self._summary), self._names)}."
        )

    def _called(self) -> str:
        calls = [f"{describe_page(it)} {self._at(it.at_ms)}" for it in self._summary.called]
        if not calls:
            if self._summary.has_calls:
                return f"{NOT_RECORDED} that anyone was paged."
            return f"{NOT_RECORDED} who was paged. To record pages, run {COMMAND} notify authorize."
        return f"{capitalize_first('; '.join(dict.fromkeys(calls)))}."

    def _approved(self) -> str:
        if self._summary.approved_by:
            return (
                f"{capitalize_first(self._summary.approved_by)} approved the fix: "
                f"{self._describe_actions(self._own)}."
            )
        if not self._own:
            return "No one: the agents did nothing that requires approval."
        return (
            "No approval was required: the policy allows this fix. The agents "
            f"{self._describe_actions(self._own)}."
        )

    @property
    def _own(self) -> list[IncidentAction]:
        return [it for it in self._summary.actions if it.by is ChangeInitiator.SWARM]

    def _describe_actions(self, actions: list[IncidentAction]) -> str:
        return join_with_and(list(dict.fromkeys(it.text for it in actions)))

    def _done(self) -> str:
        summary = self._summary
        people = list(summary.responders)
        if summary.is_over or summary.actions or not people:
            return describe_response(summary)
        return (
            f"{capitalize_first(join_with_and(people))} acknowledged the incident; the agents "
            "have run no fix."
        )

    def _helped(self) -> str:
        if not self._own:
            return f"The agents tried no fix. {describe_response(self._summary)}"
        last = self._own[-1]
        because = f": {last.why}" if last.why else ""
        if last.was_refused:
            return f"No: the agents {last.text}, but that did not run{because}."
        if last.helped is None:
            return f"The agents {last.text}. {NOT_RECORDED} whether that helped{because}."
        yes, helped = ("Yes", "helped") if last.helped else ("No", "did not help")
        return f"{yes}: the agents {last.text}, and that {helped}{because}."

    def _changed(self) -> str:
        blamed = [it for it in self._summary.changes if it.is_blamed]
        changes = [
            f"{self._at(it.at_ms)} {describe_change(it)}" for it in blamed or self._summary.changes
        ]
        if blamed:
            return f"The agents blame {'a change' if len(blamed) == 1 else 'these changes'}: {join_with_and(changes)}."
        suspect = self._postmortem.cause.suspect
        if not changes and suspect is not None and suspect.kind in CHANGE_FAULTS:
            return (
                f"The agents suspect a change whose time is not recorded: {describe_problem(self._summary)}. "
                f"{describe_response(self._summary)}"
            )
        coverage = describe_change_coverage(self._summary)
        if changes or coverage:
            listed = [f"{capitalize_first(join_with_and(changes))}."] if changes else []
            if len(changes) > MAX_CHANGES_IN_SENTENCE:
                newest = max(self._summary.changes, key=lambda it: it.at_ms)
                text = f"{self._at(newest.at_ms)} {describe_change(newest)}"
                listed = [f"The newest of {len(changes)} recent changes was {text}."]
            is_judged = any(it.change for it in self._summary.changes)
            return " ".join([*(["No change is blamed."] * is_judged), *listed, *coverage])
        return (
            f"{NOT_RECORDED} any change in the {format_time_span(CHANGE_LOOKBACK_MS)} "
            "before the incident."
        )

    def _before(self, rows: tuple[PastIncident, ...]) -> str:
        suspect = self._postmortem.cause.suspect
        if rows:
            newest, *older = rows
            times = f"{len(rows)} times" if older else "once"
            return (
                f"Yes, {times} before, most recently {self._at(newest.opened_ms)}: {newest.title}."
            )
        name = suspect.service if suspect is not None else self._summary.subject
        return f"No: the ledger has no earlier incident about {name}."

    def _to_do(self) -> str:
        if self._postmortem.status == "awaiting approval":
            return f"Approve or reject the plan: run {COMMAND} console, then press a or r."
        finding = self._postmortem.finding
        if finding is not None and finding.next_command and not self._postmortem.ended_ms:
            return f"Run: {finding.next_command}"
        return next((it.text for it in self._postmortem.tasks), "You do not need to do anything.")

    def _noted(self) -> str:
        notes = [f"{self._at(it.at_ms)} “{it.text}”" for it in self._summary.notes[-MAX_LISTED:]]
        return f"Operators noted {join_with_and(notes)}." if notes else "The incident has no notes."

    def _lied(self) -> str:
        quarantines = [
            f"{it.who}: {it.text}" for it in self._postmortem.record if it.kind == "convicted"
        ]
        if quarantines:
            return f"{capitalize_first('; '.join(quarantines))}."
        # The agent may have been quarantined before or after the incident, so check the follow-up
        # tasks.
        faulty = [it.text for it in self._postmortem.tasks if it.command.startswith(REPLACE)]
        return " ".join(faulty) or f"{NOT_RECORDED} any faulty agent."

    def _state(self) -> str:
        postmortem, headed = self._postmortem, headline(self._summary)
        if postmortem.log_ends_ms:
            return (
                f"{headed}. The incident was still open when the ledger ended, "
                f"{self._at(postmortem.log_ends_ms)}."
            )
        if not postmortem.ended_ms:
            return (
                f"{headed}. The incident is still open after "
                f"{format_time_span(self._now_ms - postmortem.began_ms)}."
            )
        return f"{headed}. The incident ended {self._at(postmortem.ended_ms)}."
