"""Selection of the incidents that a question describes. No I/O.

An incident is selected only for a reason in the question: its number, its time, its service or a
word that describes it. If several incidents remain, the answer lists them.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.types import FaultKind
from engine.reports.assistant.ask.concepts import Concept, concept_of, is_same_word
from engine.reports.assistant.ask.question import (
    ACTION_INTENTS,
    AGGREGATE_INTENTS,
    OVERVIEW_INTENTS,
    RECENT_MS,
    ParsedQuestion,
    QuestionIntent,
    incident_keywords,
)
from engine.reports.incidents.runbooks.terms import keywords_for_fault, synonyms_of
from engine.stream.past_incidents import PastIncident

MINUTE_MS = 60_000
ROUND_TIME_MS = 30 * MINUTE_MS
"""A time on the full or half hour is an estimate, so it does not select one incident."""
_BROAD_FAULTS = (FaultKind.USED_UP, FaultKind.REFUSED)
"""Kinds of fault whose keywords cover unrelated subjects, such as disks and connections."""
_FLEET_INTENTS = AGGREGATE_INTENTS | {
    QuestionIntent.WORST,
    QuestionIntent.REPAIRED,
    QuestionIntent.FROZEN,
}
"""Intents whose answer covers every matching incident."""


class Selection(NamedTuple):
    """The incidents that fit a question."""

    incidents: Sequence[PastIncident]
    terms: tuple[str, ...] = ()
    """The words of the question that selected the incidents, or that no incident has."""
    is_ambiguous: bool = False
    """Whether the question is about one incident, and several fit."""


def searchable_words(row: PastIncident) -> set[str]:
    """Return the words of an incident's title, notes, log templates, fix and kind of fault."""
    if row.kind in _BROAD_FAULTS:
        related = " ".join(synonyms_of(incident_keywords(replace(row, words=()))))
    else:
        related = keywords_for_fault(row.kind)
    return incident_keywords(row, row.repair, related)


def is_about_an_incident(question: ParsedQuestion, rows: Sequence[PastIncident]) -> bool:
    """Check whether a question that mentions users or their service means a particular incident.

    Such an incident may have had no measured user impact.
    """
    if any(_is_required(question, it) for it in question.terms):
        return True
    is_of_past = not (question.is_of_now or question.since_ms)
    return is_of_past and any(it.service in question.services for it in rows)


def select_incidents(
    question: ParsedQuestion,
    rows: Sequence[PastIncident],
    words: Mapping[str, Collection[str]],
    now_ms: int,
) -> Selection:
    """Narrow the incidents of the question's services and time range to those that it describes.

    ``rows`` are ordered best match first, and ``words`` has each incident's searchable words by key.
    """
    if question.incident or not rows:
        return Selection(rows)
    is_described = question.words or any(_is_required(question, it) for it in question.terms)
    if question.is_of_now and not is_described and question.aim not in _FLEET_INTENTS:
        lasting: Sequence[PastIncident] = [it for it in rows if not it.closed_ms]
        if question.services and not question.has_present_verb:
            # A question without a tense may mean a past incident that the service itself caused.
            own = [it for it in rows if it.service in question.services]
            lasting = [it for it in lasting if it in own or not own]
        is_overview = question.aim in (None, QuestionIntent.STATE)
        if lasting or is_overview:
            lasting = _prefer(lasting, lambda it: it.service in question.services)
            is_ambiguous = len(lasting) > 1 and not is_overview
            return Selection(lasting if is_ambiguous else rows, (), is_ambiguous)
    rows, terms = _described(question, rows, words)
    if question.at_ms % ROUND_TIME_MS:
        rows = _prefer(rows, lambda it: _was_open(it, question.at_ms, now_ms))
    is_period = bool(question.since_ms) and question.aim in (
        *OVERVIEW_INTENTS,
        QuestionIntent.WHY,
        QuestionIntent.LASTED,
    )
    if question.aim in _FLEET_INTENTS or is_period or len(rows) < 2:
        return Selection(rows, terms)
    return _select_one(question, rows, terms, now_ms)


def _select_one(
    question: ParsedQuestion, rows: Sequence[PastIncident], terms: tuple[str, ...], now_ms: int
) -> Selection:
    """Narrow several incidents for a question about one, and report whether several remain."""
    if not question.is_of_users:
        rows = _prefer(rows, lambda it: it.service in question.services)
    if question.aim in ACTION_INTENTS or question.is_of_repair:
        rows = _prefer(rows, lambda it: bool(it.repair))
    if question.aim is QuestionIntent.NOTED:
        rows = _prefer(rows, lambda it: bool(it.noted))
    if question.is_of_newest:
        return Selection([max(rows, key=lambda it: it.opened_ms)], terms)
    # The answer to these says that nothing is open, or that it is about the first or latest incident.
    is_settled = question.is_of_first or question.aim in (
        QuestionIntent.STATE,
        QuestionIntent.BEFORE,
    )
    is_present = (
        question.has_present_verb or question.aim is QuestionIntent.TO_DO or not question.services
    )
    is_calm = question.is_of_now and is_present and all(it.closed_ms for it in rows)
    if is_settled or (is_calm and not terms):
        return Selection(rows, terms)
    if not (terms or question.services or question.since_ms):
        # "It" is the open incident, or else the one that has just ended.
        rows = _prefer(rows, lambda it: not it.closed_ms)
        rows = _prefer(rows, lambda it: now_ms - it.closed_ms < RECENT_MS)
    return Selection(rows, terms, len(rows) > 1)


def _described(
    question: ParsedQuestion, rows: Sequence[PastIncident], words: Mapping[str, Collection[str]]
) -> tuple[Sequence[PastIncident], tuple[str, ...]]:
    """Return the incidents that have most of the question's terms, and the terms that they have."""
    found = {
        row.key: tuple(
            term for term in question.terms if any(is_same_word(term, it) for it in words[row.key])
        )
        for row in rows
    }
    if max_matches := max(map(len, found.values())):
        best = [it for it in rows if len(found[it.key]) == max_matches]
        return best, tuple(dict.fromkeys(term for it in best for term in found[it.key]))
    required = tuple(it for it in question.terms if _is_required(question, it))
    return ((), required) if required else (rows, ())


def _is_required(question: ParsedQuestion, term: str) -> bool:
    """Check whether an incident without ``term`` cannot be the one that the question means.

    People describe symptoms loosely, and may ask about a fix that was not tried.
    """
    concept = concept_of(term)
    if concept is Concept.REPAIR:
        return question.aim in (QuestionIntent.LASTED, QuestionIntent.TIMES, QuestionIntent.LOST)
    return concept in (Concept.THING, Concept.ALTER) or (concept is None and term in question.words)


def _was_open(row: PastIncident, at_ms: int, now_ms: int) -> bool:
    """Check whether an incident was open in the minute that begins at ``at_ms``."""
    return row.opened_ms < at_ms + MINUTE_MS and at_ms <= (row.closed_ms or now_ms)


def _prefer(
    rows: Sequence[PastIncident], fits: Callable[[PastIncident], bool]
) -> Sequence[PastIncident]:
    return [it for it in rows if fits(it)] or rows
