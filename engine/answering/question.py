"""What a question is about: services of the fleet, an incident by its number, a time (pure).

A question is matched against names that are known. Nothing in it is ever an order.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import datetime, tzinfo
from enum import StrEnum
from types import MappingProxyType

import msgspec
from msgspec.structs import replace

from engine.answering.days import span_in
from engine.answering.ideas import Idea, closest, idea_like, idea_of, is_filler, plain_word
from engine.answering.releases import Live
from engine.answering.users import beneath, fronts
from engine.cluster.fleet_manifest import Manifest
from engine.fleet_in_settings import Spellings
from engine.stream.past import PastIncident

MAX_CHARACTERS = 2_000
MAX_WORDS = 60
"""That are read of a question: each that nobody knows is compared with all that are known."""
MOST_UNKNOWN = 3
_WORD = re.compile(r"(?<![\w.-])[\w.-]*\w")
_SHORTENED = re.compile(r"(?<=\w)'(?:s|re|ve|ll|d|m|t)\b")
_INCIDENT = re.compile(r"(?:#|\b(?:incident|vorfall)\s+#?)(\d{1,9})\b", re.IGNORECASE)
_NOT = re.compile(r"\b(?:not|never|nobody|nicht|nie)\b|n['\u2019]t\b", re.IGNORECASE)
SHORTEST = 3
"""Letters of a word that tells one incident from another, at least one more."""
RECENT_MS = 15 * 60_000
NOISE = frozenset({"claimed", "unfounded"})
"""Incidents that only one agent saw."""


class Aim(StrEnum):
    """What is asked for first; everything else is told below it."""

    TO_DO = "to do"
    DONE = "done"
    REPAIRED = "repaired"
    """Whether something was restarted, rolled back or the like."""
    BEFORE = "before"
    CHANGE = "change"
    """What was altered before, and whether a release or a setting is to blame."""
    CALLED = "called"
    """Who was told of it, and who answered."""
    WHY = "why"
    LASTED = "lasted"
    """For how long."""
    TIMES = "times"
    """When it began, and when it was over."""
    LOST = "lost"
    """What it cost those who use it."""
    COUNT = "count"
    """How many incidents there were."""
    LIST = "list"
    """Which incidents there were."""
    MOSTLY = "mostly"
    """Which service had most of them."""
    WORST = "worst"
    HELPED = "helped"
    """Whether what was done did any good."""
    APPROVED = "approved"
    STATE = "state"
    """Whether it is over."""
    RUNBOOK = "runbook"
    NOTED = "noted"
    """What people wrote about it."""
    FROZEN = "frozen"
    """Whether the swarm may act at all."""
    LIED = "lied"
    """Which agent was proven to have lied."""


_AIMS: tuple[tuple[Aim, frozenset[Idea]], ...] = tuple(
    (aim, frozenset(ideas))
    for aim, *ideas in (
        (Aim.LIED, Idea.LIE),
        (Aim.FROZEN, Idea.FREEZE),
        (Aim.RUNBOOK, Idea.RUNBOOK),
        (Aim.NOTED, Idea.NOTE),
        (Aim.MOSTLY, Idea.MOSTLY),
        (Aim.WORST, Idea.MOST),
        # "Why was I called?" is about what is broken, "how long until he answered" about him.
        (Aim.WHY, Idea.WHY, Idea.CALL),
        (Aim.CALLED, Idea.LENGTH, Idea.ACK),
        (Aim.LASTED, Idea.LENGTH),
        (Aim.COUNT, Idea.COUNT, Idea.INCIDENTS),
        (Aim.LIST, Idea.PEOPLE, Idea.INCIDENTS),
        (Aim.LOST, Idea.COUNT, Idea.PEOPLE),
        (Aim.LOST, Idea.MONEY),
        (Aim.LASTED, Idea.COUNT, Idea.SPAN),
        (Aim.COUNT, Idea.COUNT, Idea.INCIDENT),
        (Aim.COUNT, Idea.OFTEN),
        (Aim.LOST, Idea.LOSE),
        (Aim.APPROVED, Idea.APPROVE, Idea.WHO),
        (Aim.HELPED, Idea.HELP),
        (Aim.HELPED, Idea.REPAIR, Idea.WELL),
        (Aim.APPROVED, Idea.APPROVE),
        (Aim.TO_DO, Idea.DO),
        (Aim.TO_DO, Idea.AVOID),
        # "Why did it crash the first time?"
        (Aim.WHY, Idea.WHY, Idea.EVER),
        (Aim.BEFORE, Idea.EVER),
        (Aim.CALLED, Idea.CALL),
        (Aim.CALLED, Idea.ACK),
        (Aim.DONE, Idea.ALTER, Idea.MEND),
        (Aim.CHANGE, Idea.ALTER),
        (Aim.TIMES, Idea.WHEN),
        (Aim.WHY, Idea.WHY),
        (Aim.WHY, Idea.SURE),
        (Aim.WHY, Idea.GUILT),
        (Aim.DONE, Idea.WHO),
        (Aim.DONE, Idea.DONE),
        (Aim.DONE, Idea.HOW, Idea.END),
        (Aim.REPAIRED, Idea.REPAIR),
        # "Is it down again?", "does it work again?", "can customers pay again?"
        (Aim.STATE, Idea.IS, Idea.BEFORE),
        (Aim.STATE, Idea.WELL, Idea.BEFORE),
        (Aim.STATE, Idea.PEOPLE, Idea.BEFORE),
        (Aim.BEFORE, Idea.BEFORE),
        (Aim.STATE, Idea.NOW),
        (Aim.STATE, Idea.OPEN),
        (Aim.LIST, Idea.INCIDENTS),
        (Aim.LIST, Idea.EVERY, Idea.INCIDENT),
        (Aim.STATE, Idea.END),
        (Aim.STATE, Idea.IS, Idea.MEND),
        (Aim.DONE, Idea.MEND),
        (Aim.STATE, Idea.WELL),
        (Aim.COUNT, Idea.COUNT),
        (Aim.STATE, Idea.IS),
    )
)
"""The first whose ideas are all in a question is meant."""
OF_ALL = frozenset({None, Aim.STATE, Aim.DONE})
"""What is asked of every incident of a time."""
OF_DEEDS = frozenset({Aim.HELPED, Aim.APPROVED, Aim.REPAIRED})
"""What is asked of incidents about which something was done."""
OF_MANY = frozenset({Aim.COUNT, Aim.LIST, Aim.MOSTLY})
"""What no single incident answers."""
_OF_WHO_FEELS = frozenset({None, Aim.WHY, Aim.STATE, Aim.LASTED, Aim.TIMES, Aim.LOST})
"""What is asked for users where a service is named that they use themselves."""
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
_PAST_FORM = re.compile(r"\w{3,}[^e]ed")
"""``failed``; ``need`` is none. Beside a word of the present it tells nothing: ``is it fixed?``."""


class Question(msgspec.Struct, frozen=True):
    """What somebody wants to know."""

    text: str = ""
    services: tuple[str, ...] = ()
    """Those that it names."""
    promise: str = ""
    """What the fleet promises its users, where it names that: whatever breaks may hurt it."""
    incident: str = ""
    """An incident's number."""
    since_ms: int = 0
    """Unix milliseconds; 0 where it names no time."""
    aim: Aim | None = None
    until_ms: int = 0
    """When the time that it names was over; 0 where it goes on."""
    when: str = ""
    """That time, as an answer calls it."""
    unknown: tuple[str, ...] = ()
    """Words that stand for nothing that a log of incidents has."""
    is_of_future: bool = False
    is_of_money: bool = False
    is_foreign: bool = False
    """Whether it is about something else than incidents, or about a service that is not there."""
    words: tuple[str, ...] = ()
    """Which words of it incidents are told in."""
    is_of_open: bool = False
    """Whether it counts only what is not over."""
    at_ms: int = 0
    """The moment around which it asks; 0 where it names none."""
    is_of_users: bool = False
    """Whether it is about what users felt."""
    is_of_now: bool = False
    """Whether it asks how things are, not how they were."""
    beneath: tuple[str, ...] = ()
    """What the named services rely on: while that is broken, they are."""
    is_of_first: bool = False
    """Whether it means the oldest incident that fits, not the newest."""
    is_of_repair: bool = False
    """Whether it is about a restart, a rollback or the like that there was: "why was it restarted?"."""

    @property
    def is_of_a_time(self) -> bool:
        """Whether it asks for all that happened then, and for nothing in particular."""
        named = self.services or self.promise or self.incident
        return bool(self.since_ms and not named and self.aim in OF_ALL)


_NONE: Mapping[str, Live] = MappingProxyType({})
_NO_GROUPS: Mapping[str, Collection[str]] = MappingProxyType({})


def understand(
    text: str,
    fleet: Manifest,
    now: datetime,
    told: Collection[str] = frozenset(),
    releases: Mapping[str, Live] = _NONE,
    groups: Mapping[str, Collection[str]] = _NO_GROUPS,
) -> Question:
    """What ``text`` asks of ``fleet``; ``now`` has the zone that "yesterday" is meant in.

    ``told`` are the words that incidents are told in: whoever says one may mean such an incident. Whoever names
    one of ``releases`` means the services that have run it, since then. Whoever names one of ``groups`` means its
    services, and what users felt if they use one of them.
    """
    text = text[:MAX_CHARACTERS]
    number = _INCIDENT.search(text)
    plain = _SHORTENED.sub("", plain_word(_INCIDENT.sub(" incident ", text)))
    named = [it for it in _WORD.findall(plain) if it in releases]
    # Before times are looked for: 2.4.10 is a day, too.
    plain = _WORD.sub(lambda it: "it" if it[0] in releases else it[0], plain)
    span = span_in(plain, now)
    if named and not span.since_ms:
        since_ms = min(releases[it].since_ms for it in named)
        span = replace(span, since_ms=since_ms, said=f"since {named[0]} went live")
    words = _WORD.findall(span.rest)[:MAX_WORDS]
    names = _Names(fleet, groups)
    ideas: set[Idea] = set()
    found = {service for it in named for service in releases[it].services}
    if len(found) == len(fleet.service):
        found.clear()  # The release of all of them tells nothing apart.
    unknown: list[str] = []
    heard: list[str] = []
    place = 0
    while place < len(words):
        pair = "-".join(words[place : place + 2])
        for word, length in ((pair, 2), (words[place], 1)):
            before = words[place - 1] if place else ""
            if name := names.match(word, before, words[place + length : place + length + 1]):
                found.add(name)
                ideas |= names.beside(word)
                break
            if group := names.group(word):
                ideas.add(group[0])
                found |= group[1]
                break
            idea = idea_of(word)
            if word in told and idea in (None, Idea.FILLER, Idea.THING):
                heard.append(word)
                idea = Idea.FILLER
            if idea is not None:
                ideas.add(idea)
                break
        else:
            word, length = words[place], 1
            if name := names.like(word):
                found.add(name)
            elif (idea := idea_like(word)) is not None:
                ideas.add(idea)
            elif len(parts := re.split(r"[-_.]+", word)) > 1 and any(map(names.has, parts)):
                words[place : place + 1] = parts
                continue
            else:
                unknown.append(word)
        place += length
    aim = next((aim for aim, needed in _AIMS if needed <= ideas), None)
    promise = names.subject if names.subject in found and not names.is_service else ""
    services = tuple(it.name for it in fleet.service if it.name in found)
    return Question(
        text,
        services,
        promise,
        number[1] if number else "",
        span.since_ms,
        aim,
        span.until_ms,
        span.said,
        tuple(unknown[:MOST_UNKNOWN]),
        Idea.FUTURE in ideas and aim is not Aim.TO_DO,
        Idea.MONEY in ideas,
        bool(words)
        and _is_foreign(ideas, bool(found or number or heard), bool(span.since_ms), bool(unknown)),
        tuple(heard),
        aim is Aim.COUNT and not ideas.isdisjoint({Idea.OPEN, Idea.NOW}),
        span.at_ms,
        _is_of_users(ideas, aim, services, promise, names.used),
        not span.since_ms and _is_present(words),
        tuple(sorted(beneath(fleet, services) - set(services))),
        aim is Aim.WHY and Idea.EVER in ideas and "ever" not in words,
        Idea.REPAIR in ideas and aim is Aim.WHY and not (_is_present(words) or _NOT.search(text)),
    )


def _is_of_users(
    ideas: set[Idea], aim: Aim | None, services: Collection[str], promise: str, used: set[str]
) -> bool:
    """Whether what users felt is meant; "how many customers were hit by payments?" is about payments."""
    if services:
        return aim in _OF_WHO_FEELS and Idea.REPAIR not in ideas and used.issuperset(services)
    return bool(promise) or not ideas.isdisjoint({Idea.SITE, Idea.PEOPLE})


def _is_present(words: Sequence[str]) -> bool:
    """Whether a question in these words asks how things are."""
    if not _PAST.isdisjoint(words):
        return False
    return not _PRESENT.isdisjoint(words) or not any(map(_PAST_FORM.fullmatch, words))


class _Names:
    """The names that a question may mean."""

    def __init__(self, fleet: Manifest, groups: Mapping[str, Collection[str]]) -> None:
        known: dict[str, tuple[str, ...]] = {it.name: it.aliases for it in fleet.service}
        self.subject = fleet.objective.subject
        self.is_service = self.subject in known
        listed = [*known.items(), *([] if self.is_service else [(self.subject, ())])]
        self._spellings = Spellings(listed)
        self._groups, self._fleet = groups, fleet.name
        self.used = fronts(fleet)
        """Services that users ask themselves."""
        self._plain = {plain_word(it): name for name, more in listed for it in (name, *more)}

    def group(self, word: str) -> tuple[Idea, set[str]] | None:
        """What a namespace, a project or the fleet's own name stands for; None where ``word`` is no such name.

        That is all that users use, where they use one of its services; else those services.
        """
        if word != self._fleet and word not in self._groups:
            return None
        group = set(self._groups.get(word, ()))
        is_site = word == self._fleet or not self.used.isdisjoint(group)
        return (Idea.SITE, set()) if is_site else (Idea.PART, group)

    def match(self, word: str, before: str, after: Sequence[str]) -> str:
        """Which one ``word`` is; "any orders" and "orders lost" are things, and no service."""
        if word.endswith("s") and (before in _COUNTED or not _LOST.isdisjoint((before, *after))):
            return ""
        return self._spellings.match(word) or self._plain.get(word, "")

    def beside(self, word: str) -> set[Idea]:
        """What ``word``, which is a name, means too: where "customers" are promised something, they are people."""
        is_people = word == self.subject and idea_of(word) is Idea.PEOPLE
        return {Idea.PEOPLE} if is_people else set()

    def has(self, word: str) -> bool:
        """Whether ``word`` is one of them."""
        return word in self._plain

    def like(self, word: str) -> str:
        """Which one ``word`` is, if it is misspelt."""
        return self._plain.get(closest(word, list(self._plain)), "")


_COUNTED = frozenset({"any", "many", "much", "no", "some", "more", "our", "viele", "keine"})
_LOST = frozenset({"lose", "lost", "losing", "missed", "dropped", "verloren"})
_ASIDE = frozenset(
    {
        Idea.EVERY,
        Idea.FILLER,
        Idea.HOW,
        Idea.IS,
        Idea.PART,
        Idea.THING,
        Idea.COUNT,
        Idea.PEOPLE,
        Idea.WHO,
        Idea.ALTER,
        Idea.MONEY,
        Idea.DO,
    }
)
"""What is asked about anything, not only about incidents."""
_OF_ANYTHING = frozenset({Idea.EVERY, Idea.FILLER, Idea.THING, Idea.IS, Idea.COUNT})
"""Asks for nothing at all, unless a name or a time stands beside it."""


def _is_foreign(ideas: set[Idea], is_named: bool, is_timed: bool, has_unknown: bool) -> bool:
    """Whether a question is about nothing that a log of incidents has."""
    if is_named:
        return has_unknown and ideas <= _ASIDE
    return has_unknown or (not is_timed and ideas <= _OF_ANYTHING)


def moment(at_ms: int, zone: tzinfo | None, now_ms: int) -> str:
    """A time as somebody would say it at ``now_ms``: without its day where that is today's."""
    at, now = (datetime.fromtimestamp(it / 1_000, zone) for it in (at_ms, now_ms))
    return f"{at:%H:%M:%S}" if at.date() == now.date() else f"{at:%Y-%m-%d %H:%M}"


def about(
    question: Question,
    rows: Iterable[PastIncident],
    now_ms: int = 0,
    felt: Collection[str] | None = None,
) -> list[PastIncident]:
    """The incidents that ``question`` may mean: open ones, those that a named service caused, the newest.

    What went away before anybody knew why comes after what was found out shortly before it. Where the worst is
    asked for, the longest comes first, and where a moment is named, what was open then or is nearest to it; those that
    are open have lasted until ``now_ms``. Who asks for users means those whose keys are ``felt``, where that is known.
    """
    if not question.is_of_users or question.incident:
        felt = None
    fitting = [row for row in rows if _fits(question, row, felt)]
    named = question.services if felt is None else ()
    recent_ms = max((row.opened_ms for row in fitting), default=0) - RECENT_MS

    def order(row: PastIncident) -> tuple[int, ...]:
        lasted_ms = (row.closed_ms or now_ms) - row.opened_ms if question.aim is Aim.WORST else 0
        said = words_of(row) if question.words else ()
        is_known = not row.is_vague and row.opened_ms >= recent_ms
        other = bool(named) and row.service not in named
        # "Did it help?" is about the last time that something was done.
        is_idle = question.aim in OF_DEEDS and not row.repair
        # "Why was it restarted?" is about one in which it was, unless one is open.
        was_not = question.is_of_repair and not _has_repaired(row, named)
        is_idle = is_idle or (question.aim is Aim.NOTED and not row.noted)
        heard = sum(it in said for it in question.words)
        at_ms = question.at_ms
        away_ms = max(row.opened_ms - at_ms, at_ms - (row.closed_ms or now_ms), 0) if at_ms else 0
        is_doubtful = not (row.closed_ms or row.is_sure)
        of_row = (is_idle, bool(row.closed_ms), was_not, other, not is_known, is_doubtful)
        return -lasted_ms, away_ms // 60_000, -heard, *of_row, -row.opened_ms

    if question.is_of_first:
        return sorted(fitting, key=lambda it: (it.service not in named, it.opened_ms))
    return sorted(fitting, key=order)


def _has_repaired(row: PastIncident, services: Collection[str]) -> bool:
    """Whether something was done to one of ``services``; to any, where none is named."""
    said = _WORD.findall(row.repair)
    return any(it in services for it in said) if services else bool(said)


def words_of(row: PastIncident) -> set[str]:
    """The words that ``row`` is told in, and not every sentence."""
    said = " ".join((row.title, *row.words))
    found = _WORD.findall(plain_word(said))
    return {it for it in found if len(it) > SHORTEST and not is_filler(it)}


def alike(
    row: PastIncident | None, rows: Sequence[PastIncident], by_words: Collection[str] = ()
) -> tuple[PastIncident, ...]:
    """Incidents before ``row`` of the same service, the same kind of fault first; then others of that kind.

    Those others are told by their keys in ``by_words``: the library found them.
    """
    if row is None or not row.service:
        return ()
    before = [
        it
        for it in rows
        if it.closed_ms and it.opened_ms < row.opened_ms and it.status not in NOISE
    ]
    same = [it for it in before if it.service == row.service]
    others = [it for it in before if it.key in by_words and it.kind == row.kind]
    found = [*sorted(same, key=lambda it: it.kind != row.kind), *others]
    return tuple({it.key: it for it in found}.values())


def precedents(
    question: Question, row: PastIncident | None, before: Sequence[PastIncident]
) -> tuple[PastIncident, ...]:
    """Those of ``before`` that an answer names: what helped against another fault misleads, unless it is asked for."""
    if row is None or question.aim is Aim.BEFORE:
        return tuple(before)
    return tuple(it for it in before if (it.kind, it.told) == (row.kind, row.told))


def _fits(question: Question, row: PastIncident, felt: Collection[str] | None = None) -> bool:
    if question.incident:
        return row.number == question.incident
    if row.closed_ms and (question.is_of_open or row.closed_ms < question.since_ms):
        return False
    if row.status in NOISE:
        return False
    if question.until_ms and row.opened_ms >= question.until_ms:
        return False
    if felt is not None:
        return row.key in felt
    if question.is_of_now and not row.closed_ms and row.service in question.beneath:
        return True
    return not question.services or any(it in row.services for it in question.services)
