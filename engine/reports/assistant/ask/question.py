"""Parsing of a question into services, an incident number, a time range and an intent. No I/O.

A question is only matched against known names. It is never executed as a command.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, tzinfo
from enum import StrEnum
from types import MappingProxyType

import msgspec
from msgspec.structs import replace

from engine.config.services import ServiceNameMatcher
from engine.core.types import FaultKind
from engine.observe.fleet.manifest import Manifest
from engine.reports.assistant.ask.concepts import (
    MIN_STEM_LETTERS,
    Concept,
    closest_spelling,
    concept_of,
    concept_of_misspelled,
    is_filler,
    is_same_word,
    normalize_word,
)
from engine.reports.assistant.ask.releases import LiveRelease
from engine.reports.assistant.ask.time_ranges import parse_time_range
from engine.reports.assistant.ask.user_availability import (
    transitive_dependencies,
    user_facing_services,
)
from engine.reports.incidents.runbooks.terms import keywords_for_fault
from engine.stream.past_incidents import PastIncident

MAX_CHARACTERS = 2_000
MAX_WORDS = 60
"""Maximum number of words read from a question, because each unknown word is compared with all known ones."""
MAX_UNKNOWN_WORDS = 3
_WORD = re.compile(r"(?<![\w.-])[\w.-]*\w")
_CONTRACTION = re.compile(r"(?<=\w)'(?:s|re|ve|ll|d|m|t)\b")
_INCIDENT = re.compile(r"(?:#|\b(?:incident|vorfall)\s+#?)(\d{1,9})\b", re.IGNORECASE)
_NOT = re.compile(r"\b(?:not|never|nobody|nicht|nie)\b|n['\u2019]t\b", re.IGNORECASE)
_MEASURE = re.compile(r"\b(how \w+) (?:is|are)\b")
"""Matches a question for a quantity, as in "how big is it?", which the status does not answer."""
MAX_IGNORED_WORD_LETTERS = 3
"""A word must be longer than this to be used as a keyword of an incident."""
RECENT_MS = 15 * 60_000
UNCONFIRMED_STATUSES = frozenset({"claimed", "unfounded"})
"""Statuses of incidents that only one agent reported."""


class QuestionIntent(StrEnum):
    """What a question mainly asks for. The answer puts this first."""

    TO_DO = "to do"
    DONE = "done"
    REPAIRED = "repaired"
    """Whether a service was restarted, rolled back or otherwise fixed."""
    BEFORE = "before"
    CHANGE = "change"
    """What changed before the incident, and whether a release or a setting caused it."""
    CALLED = "called"
    """Who was paged and who acknowledged."""
    WHY = "why"
    LASTED = "lasted"
    """How long the incident lasted."""
    TIMES = "times"
    """When the incident began and ended."""
    LOST = "lost"
    """The impact on users."""
    COUNT = "count"
    """How many incidents there were."""
    LIST = "list"
    """Which incidents there were."""
    MOSTLY = "mostly"
    """Which service caused the most incidents."""
    WORST = "worst"
    HELPED = "helped"
    """Whether the fix helped."""
    APPROVED = "approved"
    STATE = "state"
    """Whether the incident is resolved."""
    RUNBOOK = "runbook"
    NOTED = "noted"
    """The notes that people wrote about the incident."""
    FROZEN = "frozen"
    """Whether automation is frozen."""
    LIED = "lied"
    """Which agent was proven to be Byzantine."""


_INTENT_RULES: tuple[tuple[QuestionIntent, frozenset[Concept]], ...] = tuple(
    (aim, frozenset(ideas))
    for aim, *ideas in (
        (QuestionIntent.LIED, Concept.LIE),
        (QuestionIntent.FROZEN, Concept.FREEZE),
        (QuestionIntent.RUNBOOK, Concept.RUNBOOK),
        (QuestionIntent.NOTED, Concept.NOTE),
        (QuestionIntent.MOSTLY, Concept.MOSTLY),
        (QuestionIntent.WORST, Concept.MOST),
        # "Why was I called?" asks for the cause; "how long until they answered" asks about the
        # page.
        (QuestionIntent.WHY, Concept.WHY, Concept.CALL),
        (QuestionIntent.CALLED, Concept.LENGTH, Concept.ACK),
        (QuestionIntent.LASTED, Concept.LENGTH),
        (QuestionIntent.COUNT, Concept.COUNT, Concept.INCIDENTS),
        (QuestionIntent.LIST, Concept.PEOPLE, Concept.INCIDENTS),
        (QuestionIntent.LOST, Concept.COUNT, Concept.PEOPLE),
        (QuestionIntent.LOST, Concept.MONEY),
        (QuestionIntent.LASTED, Concept.COUNT, Concept.SPAN),
        (QuestionIntent.COUNT, Concept.COUNT, Concept.INCIDENT),
        (QuestionIntent.COUNT, Concept.OFTEN),
        (QuestionIntent.LOST, Concept.LOSE),
        (QuestionIntent.APPROVED, Concept.APPROVE, Concept.WHO),
        (QuestionIntent.HELPED, Concept.HELP),
        (QuestionIntent.HELPED, Concept.REPAIR, Concept.HEALTHY),
        (QuestionIntent.APPROVED, Concept.APPROVE),
        (QuestionIntent.TO_DO, Concept.DO),
        (QuestionIntent.TO_DO, Concept.AVOID),
        # Example: "Why did it crash the first time?"
        (QuestionIntent.WHY, Concept.WHY, Concept.EVER),
        (QuestionIntent.BEFORE, Concept.EVER),
        (QuestionIntent.CALLED, Concept.CALL),
        (QuestionIntent.CALLED, Concept.ACK),
        (QuestionIntent.DONE, Concept.ALTER, Concept.FIX),
        (QuestionIntent.CHANGE, Concept.ALTER),
        (QuestionIntent.TIMES, Concept.WHEN),
        (QuestionIntent.WHY, Concept.WHY),
        (QuestionIntent.WHY, Concept.SURE),
        (QuestionIntent.WHY, Concept.GUILT),
        (QuestionIntent.DONE, Concept.WHO),
        (QuestionIntent.DONE, Concept.DONE),
        (QuestionIntent.DONE, Concept.HOW, Concept.END),
        (QuestionIntent.REPAIRED, Concept.REPAIR),
        # Examples: "Is it down again?", "Does it work again?", "Can customers pay again?"
        (QuestionIntent.STATE, Concept.IS, Concept.BEFORE),
        (QuestionIntent.STATE, Concept.HEALTHY, Concept.BEFORE),
        (QuestionIntent.STATE, Concept.PEOPLE, Concept.BEFORE),
        (QuestionIntent.BEFORE, Concept.BEFORE),
        (QuestionIntent.STATE, Concept.NOW),
        (QuestionIntent.STATE, Concept.OPEN),
        (QuestionIntent.LIST, Concept.INCIDENTS),
        (QuestionIntent.LIST, Concept.EVERY, Concept.INCIDENT),
        (QuestionIntent.STATE, Concept.END),
        (QuestionIntent.STATE, Concept.IS, Concept.FIX),
        (QuestionIntent.DONE, Concept.FIX),
        (QuestionIntent.STATE, Concept.HEALTHY),
        (QuestionIntent.COUNT, Concept.COUNT),
        (QuestionIntent.STATE, Concept.IS),
    )
)
"""Pairs of an intent and its required concepts.

The first pair whose concepts are all in the question wins.
"""
OVERVIEW_INTENTS = frozenset({None, QuestionIntent.STATE, QuestionIntent.DONE})
"""Intents that apply to every incident in a time range."""
ACTION_INTENTS = frozenset(
    {QuestionIntent.HELPED, QuestionIntent.APPROVED, QuestionIntent.REPAIRED}
)
"""Intents that apply only to incidents in which an action was taken."""
AGGREGATE_INTENTS = frozenset({QuestionIntent.COUNT, QuestionIntent.LIST, QuestionIntent.MOSTLY})
"""Intents whose answer covers several incidents."""
_USER_IMPACT_INTENTS = frozenset(
    {
        None,
        QuestionIntent.WHY,
        QuestionIntent.STATE,
        QuestionIntent.LASTED,
        QuestionIntent.TIMES,
        QuestionIntent.LOST,
    }
)
"""Intents that are treated as questions about user impact if the named services are user-facing."""
_PAST = frozenset(
    [
        "was",
        "were",
        "did",
        "had",
        "could",
        "went",
        "broke",
        "fell",
        "began",
        "happened",
        "war",
        "waren",
        "wurde",
        "wurden",
        "hatte",
        "hatten",
        "konnte",
        "konnten",
        "ging",
        "gingen",
        "gab",
        "hat",
    ]
)
_PRESENT = frozenset(
    [
        "is",
        "are",
        "does",
        "do",
        "has",
        "have",
        "ist",
        "sind",
        "geht",
        "gehen",
        "laeuft",
        "laufen",
        "now",
        "currently",
    ]
)
_NEWEST = frozenset({"last", "latest", "newest", "recent", "letzte", "letzten", "letzter"})
_RELEASE_WORDS = keywords_for_fault(FaultKind.BAD_DEPLOY).split()
_ANY_FAILURE = ("fail", "error", "down", "issue", "problem")
"""Beginnings of the words that people use for every kind of incident."""
_PAST_FORM = re.compile(r"\w{3,}[^e]ed")
"""Matches past forms such as ``failed``, but not ``need``.

A present-tense word overrides it, as in ``is it fixed?``.
"""


class ParsedQuestion(msgspec.Struct, frozen=True):
    """A user's question, parsed into its subject, time range and intent."""

    text: str = ""
    services: tuple[str, ...] = ()
    """The services that the question names."""
    slo: str = msgspec.field(name="promise", default="")
    """The subject of the fleet's SLO, if the question names it.

    A failure of any service may affect it.
    """
    incident: str = ""
    """The incident number, if the question gives one."""
    since_ms: int = 0
    """Start of the time range in Unix milliseconds, or 0 if the question names no time."""
    aim: QuestionIntent | None = None
    until_ms: int = 0
    """End of the time range, or 0 if it extends to the present."""
    when: str = ""
    """The time range as worded in an answer."""
    unknown: tuple[str, ...] = ()
    """The words of the question that were not recognized."""
    is_of_future: bool = False
    is_of_money: bool = False
    is_foreign: bool = False
    """Whether the question was not understood: it has an unknown word, or asks for nothing."""
    words: tuple[str, ...] = ()
    """The words of the question that also occur in incident descriptions."""
    is_of_open: bool = False
    """Whether the question counts only open incidents."""
    at_ms: int = 0
    """The point in time that the question asks about, or 0 if it names none."""
    is_of_users: bool = False
    """Whether the question is about user impact."""
    is_of_now: bool = False
    """Whether the question is about the present rather than the past."""
    beneath: tuple[str, ...] = ()
    """The dependencies of the named services. A failing dependency also affects those services."""
    is_of_first: bool = False
    """Whether the question refers to the oldest matching incident rather than the newest."""
    is_of_repair: bool = False
    """Whether the question is about a past fix, as in "why was it restarted?"."""
    terms: tuple[str, ...] = ()
    """The words that may describe an incident, such as "disk" or "rollback"."""
    is_of_newest: bool = False
    """Whether the question asks for the newest matching incident."""
    is_of_failure: bool = False
    """Whether the question mentions a failure, unlike "what was deployed today?"."""
    is_of_release: bool = False
    """Whether the question mentions a release, as opposed to changes in general."""
    has_present_verb: bool = False
    """Whether the question is explicitly about the present, unlike "root cause payments?"."""

    @property
    def is_of_a_time(self) -> bool:
        """Whether the question asks for everything that happened in a time range."""
        named = self.services or self.slo or self.incident
        return bool(self.since_ms and not named and self.aim in OVERVIEW_INTENTS)


_NONE: Mapping[str, LiveRelease] = MappingProxyType({})
_NO_GROUPS: Mapping[str, Collection[str]] = MappingProxyType({})


def parse_question(
    text: str,
    fleet: Manifest,
    now: datetime,
    known_keywords: Collection[str] = frozenset(),
    releases: Mapping[str, LiveRelease] = _NONE,
    groups: Mapping[str, Collection[str]] = _NO_GROUPS,
) -> ParsedQuestion:
    """Parse the user's question ``text`` into the services, time range and intent that it asks about.

    Args:
        text: The question.
        fleet: The monitored services, whose names the question may use.
        now: The current time. Times in the question are read in its time zone.
        known_keywords: The keywords of past incidents. A question that uses one may refer to such an incident.
        releases: The releases by name. A name refers to the services that ran that release, from
            the time it went live.
        groups: The services of each namespace or project. A name refers to those services, or to
            user impact if one of them is user-facing.
    """
    text = text[:MAX_CHARACTERS]
    number = _INCIDENT.search(text)
    plain = _CONTRACTION.sub("", normalize_word(_INCIDENT.sub(" incident ", text)))
    named = [it for it in _WORD.findall(plain) if it in releases]
    # Remove release names before parsing times, because 2.4.10 is also a valid date.
    plain = _WORD.sub(lambda it: "it" if it[0] in releases else it[0], plain)
    span = parse_time_range(plain, now)
    if named and not span.since_ms:
        since_ms = min(releases[it].since_ms for it in named)
        span = replace(span, since_ms=since_ms, description=f"since {named[0]} went live")
    words = _WORD.findall(span.rest)[:MAX_WORDS]
    names = _NameMatcher(fleet, groups)
    found = {service for it in named for service in releases[it].services}
    if len(found) == len(fleet.service):
        found.clear()  # A release shared by all services does not narrow the question.
    read = _WordReader(names, known_keywords)
    read.read_all(words)
    ideas, unknown, keywords, others = read.concepts, read.unknown, read.keywords, read.others
    found |= read.services
    aim, intent_concepts = next(
        (it for it in _INTENT_RULES if it[1] <= ideas), (None, frozenset[Concept]())
    )
    if intent_concepts == frozenset({Concept.IS}) and (measure := _MEASURE.search(plain)):
        unknown.append(measure[1])
    if aim not in AGGREGATE_INTENTS:
        unknown += [it for it in others if it.isdigit()]
    elif negation := _NOT.search(text):
        unknown.append(negation[0])  # A list without the negation would be the opposite answer.
    is_of_now = not span.since_ms and _is_present_tense(words)
    terms = [
        it for it in others if it in keywords or _may_describe(it, aim, intent_concepts, is_of_now)
    ]
    slo_subject = names.subject if names.subject in found and not names.is_service else ""
    services = tuple(it.name for it in fleet.service if it.name in found)
    return ParsedQuestion(
        text,
        services,
        slo_subject,
        number[1] if number else "",
        span.since_ms,
        aim,
        span.until_ms,
        span.description,
        tuple(unknown[:MAX_UNKNOWN_WORDS]),
        Concept.FUTURE in ideas and aim is not QuestionIntent.TO_DO,
        Concept.MONEY in ideas,
        bool(words)
        and _is_off_topic(
            ideas, bool(found or number or keywords), bool(span.since_ms), bool(unknown)
        ),
        tuple(keywords),
        aim is QuestionIntent.COUNT and not ideas.isdisjoint({Concept.OPEN, Concept.NOW}),
        span.at_ms,
        _is_about_users(ideas, aim, services, slo_subject, names.used),
        is_of_now,
        tuple(sorted(transitive_dependencies(fleet, services) - set(services))),
        aim is QuestionIntent.WHY and Concept.EVER in ideas and "ever" not in words,
        Concept.REPAIR in ideas
        and aim is QuestionIntent.WHY
        and not (_is_present_tense(words) or _NOT.search(text)),
        tuple(dict.fromkeys((*named, *terms))),
        not _NEWEST.isdisjoint(words[:-1]) and not span.since_ms,
        not ideas.isdisjoint({Concept.FAILURE, Concept.INCIDENT, Concept.WHY, Concept.BEFORE}),
        any(is_same_word(it, other) for it in others for other in _RELEASE_WORDS),
        is_of_now and not _PRESENT.isdisjoint(words),
    )


class _WordReader:
    """Sorts the words of a question into names, concepts, incident keywords and unknown words."""

    def __init__(self, names: _NameMatcher, incident_words: Collection[str]) -> None:
        self._names = names
        self._incident_words = incident_words
        self.services: set[str] = set()
        self.concepts: set[Concept] = set()
        self.keywords: list[str] = []
        self.unknown: list[str] = []
        self.others: list[str] = []
        """The single words that name no service."""

    def read_all(self, words: list[str]) -> None:
        """Read ``words``, pairs first. A compound that contains a name is split in place."""
        index = 0
        while index < len(words):
            word, before = words[index], words[index - 1] if index else ""
            after = words[index + 1 : index + 3]
            if after and self._read_exact(f"{word}-{after[0]}", before, after[1:], is_pair=True):
                index += 2
            elif self._read_exact(word, before, after[:1]) or self._read_inexact(word, before):
                index += 1
            else:
                words[index : index + 1] = re.split(r"[-_.]+", word)

    def _read_exact(
        self, word: str, before: str, after: Sequence[str], *, is_pair: bool = False
    ) -> bool:
        if name := self._names.match(word, before, after):
            self.services.add(name)
            self.concepts |= self._names.beside(word)
            return True
        if group := self._names.group(word):
            self.concepts.add(group[0])
            self.services |= group[1]
            return True
        concept = concept_of(word)
        if concept is None and (name := self._names.abbreviated(word)):
            self.services.add(name)
            return True
        if word in self._incident_words and concept in (None, Concept.FILLER, Concept.THING):
            self.keywords.append(word)
            concept = Concept.FILLER
        if concept is None:
            return False
        self.concepts.add(concept)
        if not is_pair or word in self.keywords:
            self.others.append(word)
        return True

    def _read_inexact(self, word: str, before: str) -> bool:
        """Read a misspelled, inflected or unknown word. Return False if it must be split."""
        if name := self._names.like(word):
            self.services.add(name)
            return True
        if (concept := concept_of(f"{before}-{word}") or concept_of_misspelled(word)) is not None:
            self.concepts.add(concept)
        elif len(parts := re.split(r"[-_.]+", word)) > 1 and any(map(self._names.has, parts)):
            return False
        elif any(is_same_word(word, it) for it in self._incident_words):
            self.keywords.append(word)
        else:
            self.unknown.append(word)
        self.others.append(word)
        return True


def _may_describe(
    word: str, aim: QuestionIntent | None, intent_concepts: Collection[Concept], is_of_now: bool
) -> bool:
    """Check whether a word can tell incidents apart. ``intent_concepts`` are the concepts of the intent."""
    concept = concept_of(word)
    if concept in intent_concepts or is_filler(word) or word.isdigit():
        return False
    if concept is Concept.FAILURE:
        return not is_of_now and not word.startswith(_ANY_FAILURE)
    if concept in (Concept.ALTER, Concept.REPAIR):
        # These questions name a change or a fix that need not have happened.
        return aim not in (QuestionIntent.TO_DO, QuestionIntent.DONE, QuestionIntent.BEFORE)
    return concept in (Concept.THING, Concept.FILLER)


def _is_about_users(
    ideas: set[Concept],
    aim: QuestionIntent | None,
    services: Collection[str],
    slo_subject: str,
    used: set[str],
) -> bool:
    """Check whether the question is about user impact in general.

    "How many customers were hit by payments?" is about the payments service instead.
    """
    if services:
        return (
            aim in _USER_IMPACT_INTENTS
            and Concept.REPAIR not in ideas
            and used.issuperset(services)
        )
    return bool(slo_subject) or not ideas.isdisjoint({Concept.SITE, Concept.PEOPLE})


def _is_present_tense(words: Sequence[str]) -> bool:
    """Check whether the question is in the present tense."""
    if not _PAST.isdisjoint(words):
        return False
    return not _PRESENT.isdisjoint(words) or not any(map(_PAST_FORM.fullmatch, words))


class _NameMatcher:
    """Matcher for the names in a question: services, aliases, groups and the SLO's subject."""

    def __init__(self, fleet: Manifest, groups: Mapping[str, Collection[str]]) -> None:
        known: dict[str, tuple[str, ...]] = {it.name: it.aliases for it in fleet.service}
        self.subject = fleet.slo.subject
        self.is_service = self.subject in known
        listed = [*known.items(), *([] if self.is_service else [(self.subject, ())])]
        self._spellings = ServiceNameMatcher(listed)
        self._groups, self._fleet = groups, fleet.name
        self.used = user_facing_services(fleet)
        """The user-facing services."""
        self._plain = {normalize_word(it): name for name, more in listed for it in (name, *more)}

    def group(self, word: str) -> tuple[Concept, set[str]] | None:
        """Return the meaning and the services of a word that names a namespace, a project or the fleet.

        A group with a user-facing service refers to the whole site. Any other group refers to its
        services. Return None for other words.
        """
        if word != self._fleet and word not in self._groups:
            return None
        group = set(self._groups.get(word, ()))
        is_site = word == self._fleet or not self.used.isdisjoint(group)
        return (Concept.SITE, set()) if is_site else (Concept.PART, group)

    def match(self, word: str, before: str, after: Sequence[str]) -> str:
        """Return the service or SLO name that a word in a question refers to, or an empty string.

        The neighboring words are considered: in "any orders" and "orders lost", "orders" is an
        ordinary noun and not a service.
        """
        if word.endswith("s") and (
            before in _QUANTIFIERS or not _LOSS_WORDS.isdisjoint((before, *after))
        ):
            return ""
        return self._spellings.match(word) or self._plain.get(word, "")

    def beside(self, word: str) -> set[Concept]:
        """Return ``{Concept.PEOPLE}`` if a word in a question is both the SLO's name and a word for users.

        An example is an SLO named "customers". For any other word, return an empty set.
        """
        is_people = word == self.subject and concept_of(word) is Concept.PEOPLE
        return {Concept.PEOPLE} if is_people else set()

    def has(self, word: str) -> bool:
        """Check whether ``word`` is a service name, a service alias or the name of the SLO."""
        return word in self._plain

    def abbreviated(self, word: str) -> str:
        """Return the only service that has ``word`` in its name, as in ``redis-server``, or ""."""
        is_long = len(word) >= MIN_STEM_LETTERS
        found = {
            name
            for spelling, name in self._plain.items()
            for part in re.split(r"[-_.]", spelling)
            if part == word or (is_long and part.startswith(word))
        }
        return found.pop() if len(found) == 1 else ""

    def like(self, word: str) -> str:
        """Return the service or SLO name that ``word`` is a misspelling of, or an empty string."""
        return self._plain.get(closest_spelling(word, list(self._plain)), "")


_QUANTIFIERS = frozenset({"any", "many", "much", "no", "some", "more", "our", "viele", "keine"})
_LOSS_WORDS = frozenset({"lose", "lost", "losing", "missed", "dropped", "verloren"})
_EMPTY_CONCEPTS = frozenset(
    {Concept.EVERY, Concept.FILLER, Concept.THING, Concept.IS, Concept.COUNT, Concept.PART}
)
"""Concepts that do not form a question unless a name or a time accompanies them."""


def _is_off_topic(ideas: set[Concept], is_named: bool, is_timed: bool, has_unknown: bool) -> bool:
    """Check whether a question is not understood. Any unknown word may be the point of it."""
    return has_unknown or (not (is_named or is_timed) and ideas <= _EMPTY_CONCEPTS)


def format_short_time(at_ms: int, zone: tzinfo | None, now_ms: int) -> str:
    """Format a time, omitting the date if it is the same day as ``now_ms``."""
    at, now = (datetime.fromtimestamp(it / 1_000, zone) for it in (at_ms, now_ms))
    return f"{at:%H:%M:%S}" if at.date() == now.date() else f"{at:%Y-%m-%d %H:%M}"


def matching_incidents(
    question: ParsedQuestion,
    rows: Iterable[PastIncident],
    now_ms: int = 0,
    impacting_keys: Collection[str] | None = None,
) -> list[PastIncident]:
    """Return the incidents that ``question`` may refer to, best match first.

    Open incidents come first, then those caused by a named service, then the newest. An incident
    that ended without a diagnosis ranks below a diagnosed one from shortly before. If the question
    asks for the worst, the longest comes first; open incidents count until ``now_ms``. If it names
    a point in time, the incident nearest to that time comes first.

    If the keys of the incidents that affected users are given, a question about users matches only those.
    """
    if not question.is_of_users or question.incident:
        impacting_keys = None
    fitting = [row for row in rows if _matches_question(question, row, impacting_keys)]
    named = question.services if impacting_keys is None else ()
    recent_ms = max((row.opened_ms for row in fitting), default=0) - RECENT_MS

    def sort_key(row: PastIncident) -> tuple[int, ...]:
        lasted_ms = (
            (row.ended_ms or now_ms) - row.opened_ms if question.aim is QuestionIntent.WORST else 0
        )
        keywords = incident_keywords(row) if question.words else ()
        is_known = not row.is_vague and row.opened_ms >= recent_ms
        other = bool(named) and row.service not in named
        # "Did it help?" refers to the last incident in which an action was taken.
        is_idle = question.aim in ACTION_INTENTS and not row.repair
        # "Why was it restarted?" refers to an incident with a restart, unless another one is open.
        was_not = question.is_of_repair and not _has_repaired(row, named)
        is_idle = is_idle or (question.aim is QuestionIntent.NOTED and not row.noted)
        keyword_hits = sum(it in keywords for it in question.words)
        at_ms = question.at_ms
        away_ms = max(row.opened_ms - at_ms, at_ms - (row.closed_ms or now_ms), 0) if at_ms else 0
        is_doubtful = not (row.closed_ms or row.is_sure)
        of_row = (is_idle, bool(row.closed_ms), was_not, other, not is_known, is_doubtful)
        return -lasted_ms, away_ms // 60_000, -keyword_hits, *of_row, -row.opened_ms

    if question.is_of_first:
        return sorted(fitting, key=lambda it: (it.service not in named, it.opened_ms))
    return sorted(fitting, key=sort_key)


def _has_repaired(row: PastIncident, services: Collection[str]) -> bool:
    """Check whether the incident's fix was applied to one of ``services``.

    If ``services`` is empty, check whether the incident had any fix.
    """
    return any(it in services for it in row.fixed_services) if services else bool(row.repair)


def incident_keywords(row: PastIncident, *more: str) -> set[str]:
    """Return the keywords of an incident's description and of ``more``, without stop words and short words."""
    text = " ".join((row.title, *row.words, *more))
    found = _WORD.findall(normalize_word(text))
    return {it for it in found if len(it) > MAX_IGNORED_WORD_LETTERS and not is_filler(it)}


def similar_incidents_before(
    row: PastIncident | None, rows: Sequence[PastIncident], by_words: Collection[str] = ()
) -> tuple[PastIncident, ...]:
    """Return the earlier, closed incidents that resemble the given incident.

    Incidents of the same service come first, starting with the same fault kind. They are followed
    by other services' incidents of that fault kind, if they are among the given keyword search
    results.
    """
    if row is None or not row.service:
        return ()
    before = [
        it
        for it in rows
        if it.closed_ms and it.opened_ms < row.opened_ms and it.status not in UNCONFIRMED_STATUSES
    ]
    same = [it for it in before if it.service == row.service]
    others = [it for it in before if it.key in by_words and it.kind == row.kind]
    found = [*sorted(same, key=lambda it: it.kind != row.kind), *others]
    return tuple({it.key: it for it in found}.values())


def precedents(
    question: ParsedQuestion, row: PastIncident | None, before: Sequence[PastIncident]
) -> tuple[PastIncident, ...]:
    """Select the earlier incidents to mention in an answer.

    Unless the question asks about earlier incidents, only those with the same cause are kept,
    because the fix for a different fault would mislead.
    """
    if row is None or question.aim is QuestionIntent.BEFORE:
        return tuple(before)
    cause = (row.kind, row.cause_id, row.external)
    return tuple(it for it in before if (it.kind, it.cause_id, it.external) == cause)


def _matches_question(
    question: ParsedQuestion, row: PastIncident, impacting_keys: Collection[str] | None = None
) -> bool:
    if question.incident:
        return row.number == question.incident
    if row.closed_ms and (question.is_of_open or row.closed_ms < question.since_ms):
        return False
    if row.status in UNCONFIRMED_STATUSES:
        return False
    if question.until_ms and row.opened_ms >= question.until_ms:
        return False
    if impacting_keys is not None:
        return row.key in impacting_keys
    if question.is_of_now and not row.closed_ms and row.service in question.beneath:
        return True
    return not question.services or any(it in row.services for it in question.services)
