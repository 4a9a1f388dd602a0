"""Risk analysis of a diff: whether it changes behaviour or is only cosmetic. No I/O.

A refactoring adds the same words that it removes, so the two sides are compared as bags of words
and only the difference counts. Known risks include a changed limit, timeout or pool size, a removed
guard or retry, a new query or call, and a changed name. A diff is only read as text; it is never
executed or forwarded.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import NamedTuple

import msgspec

MAX_DIFF = 60_000
MAX_FILES = 200
MAX_LINES = 5_000

_WORD = re.compile(r"[A-Z]+(?=[A-Z][a-z])|[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+(?:\.\d+)?")
_NUMBER = re.compile(r"\d+(?:\.\d+)?\Z")
_COSMETIC_PATHS = re.compile(
    r"(?i)(?:\.(?:css|scss|less|md|rst|txt|svg|png|html?|adoc)\Z|(?:\A|/)(?:docs?|tests?|__tests__|testdata|spec|i18n|locales?|theme)(?:/|\.|s?\Z)"
    r"|_test\.|\.test\.|\.spec\.|(?:\A|/)test_|(?:\A|/)(?:readme|changelog|licen[cs]e|codeowners)(?:[.-][\w.-]*)?\Z|\.github/)"
)
_DEPENDENCIES = re.compile(
    r"(?i)(?:\A|/)(?:go\.(?:mod|sum)|package(?:-lock)?\.json|yarn\.lock|pnpm-lock\.yaml|requirements[\w.-]*\.txt|poetry\.lock|pyproject\.toml|pom\.xml|build\.gradle|cargo\.(?:toml|lock)|gemfile(?:\.lock)?)\Z"
)
_LOGGING = re.compile(r"(?i)\b(?:log|logger|logging|print|printf|debug|info|warn|slog|zap)[.(!]")


class ChangeRisk(StrEnum):
    """A type of change that is known to break services."""

    BOUND = "bound"
    """A limit, timeout, size or interval was changed."""
    GUARD = "guard"
    """A check for a missing value was removed."""
    RETRY = "retry"
    """Backoff, retry or cleanup logic was changed."""
    QUERY = "query"
    """A query was added, possibly in a loop."""
    TRUST = "trust"
    """Authentication, encryption or permissions were changed."""
    GROWTH = "growth"
    """Data is stored for every request and never released."""
    NAME = "name"
    """A string that other code relies on was changed, such as a field, key or route."""
    DEPENDENCY = "dependency"
    """A dependency was updated. It is blamed only if the symptoms mention it."""
    BEHAVIOUR = "behaviour"
    """Behaviour changed in a way that fits no other category."""


_LIMIT_WORDS = frozenset([
    "timeout", "deadline", "limit", "limits", "max", "min", "size", "pool", "budget", "ttl",
    "interval", "capacity", "threshold", "quota", "concurrency", "workers", "replicas",
    "memory", "cpu", "heap", "buffer", "batch", "rate", "window", "depth", "burst", "conns",
    "connections", "idle", "millisecond", "milliseconds", "second", "seconds", "minute",
    "minutes", "ms",
])  # fmt: skip
_RETRIES = frozenset([
    "retry", "retries", "backoff", "jitter", "delay", "sleep", "close", "closed", "release",
    "unlock", "lock", "mutex", "defer", "finally", "cancel", "rollback", "evict", "flush",
    "cleanup", "free", "dispose", "semaphore", "circuit", "breaker", "cas", "attempt",
    "attempts", "base",
])  # fmt: skip
_QUERIES = frozenset([
    "select", "insert", "update", "delete", "from", "where", "join", "index", "migration",
    "migrate", "table", "column", "query", "sql", "find", "scan", "fetch", "request", "http",
    "get", "load", "list",
])  # fmt: skip
_LOOPS = frozenset(["for", "while", "each", "foreach", "range", "map", "loop"])
_TRUST = frozenset([
    "tls", "ssl", "cert", "certificate", "cipher", "token", "auth", "oauth", "jwt", "role",
    "policy", "permission", "secret", "key", "ca", "verify",
])  # fmt: skip
_GROWTH_WORDS = frozenset(["append", "push", "add", "put", "insert", "accumulate", "accumulates"])
_EVICTION_WORDS = frozenset([
    "evict", "evicted", "lru", "ttl", "expire", "max", "limit", "bounded", "pop", "clear",
    "delete",
])  # fmt: skip
_TEXT = re.compile(r"""["'`]([\w.:/-]{2,60})["'`]""")


class DiffAnalysis(NamedTuple):
    """The risks and words found in one diff."""

    risks: dict[ChangeRisk, float]
    """Non-negative score of each risk. Empty if no recognizable behaviour changed."""
    changed: frozenset[str]
    """Words whose counts differ between the removed and the added lines."""
    touched: frozenset[str]
    """All words in the diff, including those in its file names."""
    cosmetic: bool
    """Whether only styling, documentation, tests or dependency versions changed."""


class DiffLine(msgspec.Struct, frozen=True):
    """A line that a diff adds or removes."""

    number: int
    text: str
    """The line, including its leading ``+`` or ``-``."""


def is_changed(line: str) -> bool:
    """Check whether a line of a diff adds or removes text.

    The ``+++`` and ``---`` file headers do not count, but a removed line such as ``--flag`` does.
    """
    names_file = line[:4].rstrip() in ("+++", "---")
    return line[:1] in ("+", "-") and not names_file and bool(line[1:].strip())


def changed_lines(change: str) -> Iterator[DiffLine]:
    """Yield the added and removed lines of a diff, with their line numbers in the diff."""
    lines = enumerate(change.splitlines()[:MAX_LINES], 1)
    return (DiffLine(number, line) for number, line in lines if is_changed(line))


def words_of(text: str) -> list[str]:
    """Split text into lower-case words, also at capitals and underscores."""
    return [word.lower() for word in _WORD.findall(text[:MAX_DIFF])]


def read_diff(diff: str, files: Iterable[str], summary: str) -> DiffAnalysis:
    """Analyse a change from its diff or, without a diff, from its file names and summary."""
    named = list(files)[:MAX_FILES]
    removed, added = _sides(diff[:MAX_DIFF])
    gone, new = Counter(words_of(removed)), Counter(words_of(added))
    less, more = gone - new, new - gone
    touched = {*gone, *new, *words_of(" ".join(named)), *words_of(summary)}
    cosmetic = bool(named) and all(_COSMETIC_PATHS.search(name) for name in named)
    patched = bool(named) and all(_DEPENDENCIES.search(name) for name in named)
    if cosmetic or patched:
        risks = {ChangeRisk.DEPENDENCY: 1.0} if patched and diff else {}
        return DiffAnalysis(risks, frozenset(), frozenset(touched), cosmetic=True)
    if not diff:
        return DiffAnalysis(
            {ChangeRisk.BEHAVIOUR: 0.3}, frozenset(), frozenset(touched), cosmetic=False
        )
    return DiffAnalysis(
        _risks(removed, added, less, more),
        frozenset({*less, *more}),
        frozenset(touched),
        cosmetic=False,
    )


def _sides(diff: str) -> tuple[str, str]:
    """Return the removed and the added lines as two strings, without logging statements."""
    lines = [it for it in diff.splitlines() if is_changed(it) and not _LOGGING.search(_code(it))]
    removed, added = ("\n".join(_code(it[1:]) for it in lines if it[0] == sign) for sign in "-+")
    return removed, added


_COMMENT = re.compile(r"(?:^|\s)(?://|#(?!\w*\{)|--\s).*$")


def _code(line: str) -> str:
    return _COMMENT.sub("", line)


def _risks(
    removed: str, added: str, less: Counter[str], more: Counter[str]
) -> dict[ChangeRisk, float]:
    """Score each risk from the words that differ between the removed and the added lines."""
    net = {*less, *more}
    numbers = sum(bool(_NUMBER.match(word)) for word in net)
    near = {*words_of(removed), *words_of(added)}
    risks: dict[ChangeRisk, float] = {}
    replaced = any(_NUMBER.match(word) for word in less)
    # Count only limits that were replaced or removed, not newly added ones.
    if numbers and near & _LIMIT_WORDS and (replaced or set(less) & _LIMIT_WORDS):
        risks[ChangeRisk.BOUND] = 1.0 + 0.5 * bool(net & _LIMIT_WORDS)
    checks_gone = less["if"] + less["nil"] + less["null"] + less["none"] + less["default"]
    if checks_gone:
        risks[ChangeRisk.GUARD] = 1.5
    let_go = set(less) & _RETRIES
    if let_go:
        risks[ChangeRisk.RETRY] = min(1.5, 0.75 * len(let_go))
    if set(more) & _QUERIES:
        in_loop = bool(set(words_of(added)) & _LOOPS)
        risks[ChangeRisk.QUERY] = 0.7 + 0.8 * in_loop + 0.5 * ("select" in more or "table" in more)
    if set(more) & _GROWTH_WORDS and not set(more) & _EVICTION_WORDS:
        risks[ChangeRisk.GROWTH] = 1.0
    if set(_TEXT.findall(removed)) - set(_TEXT.findall(added)) and _TEXT.search(added):
        risks[ChangeRisk.NAME] = 1.0
    if net & _TRUST:
        risks[ChangeRisk.TRUST] = 0.6
    left = sum(less.values()) + sum(more.values())
    total = max(1, len(words_of(removed)) + len(words_of(added)))
    if left / total > 0.3 and left > 3:
        risks[ChangeRisk.BEHAVIOUR] = 0.5
    return risks
