"""Questions about external dependencies: whether one works, and whose fault an incident is. No I/O."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.core.integrations import integrations
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES
from engine.observe.telemetry.log_patterns import LOG_PATTERNS
from engine.observe.topology.externals import DNS, MAIL, is_store
from engine.reports.assistant.ask.concepts import is_filler
from engine.stream.past_incidents import PastIncident
from engine.stream.state import ExternalRow, Health
from engine.stream.system_map import STATE_WORDS

MAX_LISTED = 8
_WORD = re.compile(r"(?<![\w.:#-])[\w.:-]*\w")
_WHOSE = re.compile(
    r"(?i)\b(?:(?:on )?(?:us|our \w+|ours) or (?:on )?(?:them|theirs|their \w+|(?:the |our |a )?"
    r"(?P<other>[\w.:-]*\w))|(?:them|(?:the |our |a )?(?P<first>[\w.:-]*\w)) or us)\b"
)
_ANY = frozenset({"provider", "providers", "vendor", "dependency", "dependencies", "external"})
_SQL_WORDS, _OTHER_STORE_WORDS = ("database", "db"), ("cache", "broker")
_WORDS_BY_KIND = {DNS: ("resolver", "dns"), MAIL: ("mail", "smtp")}
_ACCESS_CAUSES = frozenset(
    {"call-unauthorized", "call-forbidden", "rate-limited", "quota-used-up"}
    | {"credential-refused", "rights-refused"}
)
"""The dependency works, and refuses the caller's key or its share."""


class DependencyQuestion(NamedTuple):
    """What a question asks about external dependencies."""

    text: str = ""
    """The question without the words that only this module understands."""
    externals: tuple[ExternalRow, ...] = ()
    """The last state of the dependencies that it is about."""
    asks_whose: bool = False
    """Whether it asks "us or the provider?"."""


def read_question(
    text: str, externals: Mapping[str, ExternalRow], fleet: Manifest
) -> DependencyQuestion:
    """Find the external dependencies that a question names by host, by a part of the host or by kind."""
    if not externals:
        return DependencyQuestion(text)
    if whose := _WHOSE.search(text):
        other = (whose["other"] or whose["first"] or "provider").lower()
        if named := _named_by(other, externals, fleet):
            return DependencyQuestion(_WHOSE.sub("whose fault", text), named, asks_whose=True)
    found = {it: _named_by(it.lower(), externals, fleet) for it in _WORD.findall(text)}
    rows = tuple(dict.fromkeys(row for named in found.values() for row in named))
    if not rows:
        return DependencyQuestion(text)
    rest = _WORD.sub(lambda it: "it" if found[it[0]] else it[0], text)
    return DependencyQuestion(rest, rows)


def _named_by(
    word: str, externals: Mapping[str, ExternalRow], fleet: Manifest
) -> tuple[ExternalRow, ...]:
    if any(word in (it.name, *it.aliases) for it in fleet.service):
        return ()
    return tuple(it for it in externals.values() if word in _ANY or word in _words_for(it, fleet))


def _words_for(row: ExternalRow, fleet: Manifest) -> set[str]:
    host = row.name.rpartition(":")[0]
    labels = (it for it in re.split(r"[.-]", host)[:-1] if it.isalpha() and len(it) > 3)
    words = {row.name, host, *_WORDS_BY_KIND.get(row.kind, ())}
    words.update(it for it in labels if not is_filler(it))
    # If a service of the fleet is such a store, the word for its kind means that service.
    taken = {word for it in fleet.service for word in _store_words(it.kind)}
    return words | (_store_words(row.kind) - taken)


def _store_words(kind: str) -> set[str]:
    if not is_store(kind):
        return set()
    if (known := integrations().get(kind)) is None:
        return {*_SQL_WORDS, *_OTHER_STORE_WORDS}
    # The stores' profiles need Linux, and only SQL servers list their errors by SQLSTATE.
    is_sql = kind in LOG_PATTERNS.all and LOG_PATTERNS.all[kind].errors
    return {kind, known.title.lower(), *(_SQL_WORDS if is_sql else _OTHER_STORE_WORDS)}


def describe_states(externals: Sequence[ExternalRow]) -> Iterator[str]:
    """Yield a sentence about each dependency, the least healthy first."""
    rows = sorted(externals, key=lambda it: list(STATE_WORDS).index(it.health))
    for row in rows[:MAX_LISTED]:
        state = "not known to work" if row.health is Health.UNKNOWN else STATE_WORDS[row.health]
        yield f"{row.name} is {state}{row.detail and f': {row.detail}'}."
    if (more := len(rows) - MAX_LISTED) > 0:
        yield f"{more} more external dependencies are not listed."


def describe_side(row: PastIncident) -> str:
    """Return whether the cause of an incident is in an external dependency or in the fleet."""
    verb = "was" if row.closed_ms else "is"
    is_confirmed = row.cause_status == "confirmed"
    subject = f"The cause of #{row.number} {verb}{'' if is_confirmed else ' probably'}"
    if row.external and row.cause_id in _ACCESS_CAUSES:
        return f"{subject} your key or your limit at {row.external}, not an outage there."
    if row.external:
        return f"{subject} the external dependency {row.external}, not {row.label}."
    if row.is_sure and row.cause_id not in EXTERNAL_PHRASES and (is_confirmed or not row.is_vague):
        return f"{subject} on your side."
    return f"It is not known on which side the cause of #{row.number} {verb}."
