"""Extraction of search terms and their synonyms from a query. No I/O."""

import re
from collections.abc import Iterable

from engine.core.types import FaultKind
from engine.reports.incidents.runbooks.markdown import split_identifier

MAX_TERMS = 64
"""Maximum number of distinct terms taken from the start of a query."""
_WORD = re.compile(r"\w+")
_STOP_WORDS_TEXT = """
a all an and any are as at be been by can do does for from had has have how i if in into is it its less more my no not
of on or our over than that the their there this to under was we were what when where which why will with you your
"""
_STOP_WORDS = frozenset(_STOP_WORDS_TEXT.split())
_FAULT_KEYWORDS = {
    FaultKind.CRASH: "crash crashed crashloop down restart exited killed",
    FaultKind.HANG: "hang hung stuck frozen unresponsive timeout deadlock",
    FaultKind.BAD_DEPLOY: "deploy deployment release rollback version rollout",
    FaultKind.ERRORS: "errors error failing failures 5xx 500",
    FaultKind.SLOW: "slow latency late timeout duration",
    FaultKind.LEAK: "leak memory growing oom exhausted descriptors",
    FaultKind.BAD_SETTINGS: "settings configuration config misconfigured",
    FaultKind.LOCKED: "lock locks locked blocked deadlock transaction",
    FaultKind.USED_UP: "full exhausted limit quota disk space connections pool",
    FaultKind.UNREACHABLE: "unreachable network dns connection refused partition",
    FaultKind.REFUSED: "credential certificate expired password token unauthorized",
    FaultKind.OVERLOADED: "overload overloaded load traffic saturated throttled",
    FaultKind.BACKLOG: "backlog queue waiting lag behind consumer",
    FaultKind.FAILED: "job failed cron nightly batch backup",
}

_SYNONYMS_TEXT = """
disk storage volume filesystem partition drive
full fill filling exhausted space room
limit quota maximum exceeded
slow latency late lag delay sluggish
crash crashed crashing crashloop restart restarting killed died dead
hang hung hanging stuck frozen unresponsive timeout deadlock
memory ram heap oom
cpu processor throttling throttled saturated
network connectivity connection dns
certificate cert tls ssl
login authentication unauthorized credential password token
queue backlog consumer messages
database db sql
deploy deployment release rollout version
down unreachable unavailable offline outage
error errors failing failure failed exception 5xx
node host machine server instance
pod container task
leader primary master
replica replication standby secondary
backup snapshot restore
clock ntp skew drift time
certificate expired expiring expiration renewal
job cron batch nightly
alert notification page paged
metric metrics samples series graph graphs dashboard
replica replicas copy copies instances
autoscaler autoscaling hpa scaling
flapping unstable intermittent
update updated upgrade rollout version
"""
_SYNONYMS: dict[str, dict[str, None]] = {}
"""The synonyms of each word in operations vocabulary."""
for _line in _SYNONYMS_TEXT.strip().splitlines():
    for _word in _line.split():
        _SYNONYMS.setdefault(_word, {}).update(dict.fromkeys(_line.split()))

_EVERYDAY_WORDS_TEXT = """
about after again also back batch before best big book but call change check come copy day drive file find first get
give go good help here home job just keep know last late leader left like long look machine make manager many master me
message need new next now off old one only open order other out page people place plan please put report request room
see send set should show some space start take task team tell them then thing time today too two up update use version
waiting want way week well who work would write year
"""
_EVERYDAY_WORDS = frozenset(_EVERYDAY_WORDS_TEXT.split())
"""Words that are as common in questions on other subjects as they are in runbooks."""
_OPERATIONS_WORDS = frozenset(_SYNONYMS) | frozenset(" ".join(_FAULT_KEYWORDS.values()).split())


def is_everyday_word(word: str) -> bool:
    """Check whether a search term is too common to show what a query is about."""
    return word in _EVERYDAY_WORDS or word.removesuffix("s") in _EVERYDAY_WORDS


def is_operations_word(word: str) -> bool:
    """Check whether a search term shows by itself that a query is about running software."""
    is_listed = word in _OPERATIONS_WORDS or word[:-1] in _OPERATIONS_WORDS
    return is_listed and not is_everyday_word(word)


def search_terms(question: str) -> tuple[str, ...]:
    """Return the distinct search terms of a query in order, without stop words.

    A compound name is returned both whole and split into its parts.
    """
    found: dict[str, None] = {}
    for word in _WORD.findall(question):
        for part in (word, *split_identifier(word).split()):
            if len(part) > 1 and part.lower() not in _STOP_WORDS and len(found) < MAX_TERMS:
                found[part.lower()] = None
    return tuple(found)


def synonyms_of(words: Iterable[str]) -> tuple[str, ...]:
    """Return the synonyms that a runbook may use for ``words``."""
    words = tuple(words)
    found = {
        other: None for word in words for other in _SYNONYMS.get(word, _SYNONYMS.get(word[:-1], ()))
    }
    return tuple(it for it in found if it not in words)


def keywords_for_fault(kind: str) -> str:
    """Return common keywords for a fault kind, or an empty string if the kind is unknown."""
    return _FAULT_KEYWORDS[FaultKind(kind)] if kind in tuple(FaultKind) else ""
