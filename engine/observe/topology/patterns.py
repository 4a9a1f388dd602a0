"""Matches the regular expressions of a proxy's configuration in bounded time. No I/O.

Python's own matcher can take exponential time, so it only tests single characters here.
"""

import re
from functools import lru_cache
from typing import NamedTuple

MAX_PATTERN_CHARS, MAX_GROUP_DEPTH = 2_048, 16
MAX_STEPS = 50_000
"""The limit for the positions that one search tests, which takes some milliseconds."""
_GROUP = re.compile(r"\((?:\?(?:([=!])|:|P?<\w+>|'\w+')|(?![?*]))")
_ATOM = re.compile(
    r"\[\^?+\]?+(?:\\.|(?!\[:)[^\]\\])*+\]|\\x[\da-fA-F]{2}|\\[\W_dDwWsSbBAZznrt]|[^\\\[()*+?]"
)
_REPEAT = re.compile(r"(?:([*+?])|\{(\d{1,4})(,?)(\d{0,4})\})\??")


class _Term(NamedTuple):
    """A character, an anchor or a group of alternatives, with its repetition."""

    test: re.Pattern[str] | list[list[_Term]]
    lookahead: str
    min_count: int
    max_count: int


class _UndecidedError(Exception):
    """The expression is not supported, or exceeds a limit."""


@lru_cache(maxsize=4_096)
def search_pattern(pattern: str, text: str) -> bool | None:
    """Check whether ``pattern`` matches a part of ``text``.

    Returns None for back references, lookbehinds and other rare syntax, and beyond the limits.
    """
    if len(pattern) > MAX_PATTERN_CHARS:
        return None
    plain = pattern.replace("(?i)", "").replace("(?i:", "(?:")
    try:
        branches, end = _parse(plain, 0, re.NOFLAG if plain == pattern else re.IGNORECASE, 0)
        starts = set(range(len(text) + 1))
        return bool(_Search(text).ends(branches, starts)) if end == len(plain) else None
    except _UndecidedError, re.error:
        return None


def glob_pattern(glob: str, wildcard: str = ".*") -> str:
    """Return the regular expression, without anchors, for a text with asterisks."""
    return wildcard.join(map(re.escape, glob.split("*")))


def _parse(pattern: str, at: int, flags: int, depth: int) -> tuple[list[list[_Term]], int]:
    """Return the alternatives that start at ``at``, and the position after them."""
    branches: list[list[_Term]] = [[]]
    test: re.Pattern[str] | list[list[_Term]]
    while at < len(pattern) and pattern[at] != ")":
        if pattern[at] == "|":
            branches.append([])
            at += 1
            continue
        if (group := _GROUP.match(pattern, at)) and depth < MAX_GROUP_DEPTH:
            test, at = _parse(pattern, group.end(), flags, depth + 1)
            at += 1
        elif atom := _ATOM.match(pattern, at):
            test, at = re.compile(_python_atom(atom[0]), flags), atom.end()
        else:
            raise _UndecidedError
        low = high = 1
        if repeat := _REPEAT.match(pattern, at):
            sign, first, comma, last = repeat.groups("")
            low, at = int(first or sign == "+"), repeat.end()
            high = 1 if sign == "?" else int(last or MAX_STEPS) if sign or comma else low
        branches[-1].append(_Term(test, (group and group[1]) or "", low, high))
    return branches, at


def _python_atom(atom: str) -> str:
    """Escape the characters that Python reserves within a set."""
    if not atom.startswith("["):
        return atom.replace(r"\z", r"\Z")
    return "[" + re.sub(r"(\\.)|[\[&~|]|(?<=-)-", lambda it: it[1] or f"\\{it[0]}", atom[1:])


class _Search:
    """One search, which advances all possible positions together."""

    def __init__(self, text: str) -> None:
        self._text, self._steps = text, 0

    def ends(self, branches: list[list[_Term]], starts: set[int]) -> set[int]:
        found: set[int] = set()
        for branch in branches:
            current = starts
            for term in branch:
                current = current and self._repeated(term, current)
            found |= current
        return found

    def _repeated(self, term: _Term, current: set[int]) -> set[int]:
        for _ in range(term.min_count):
            current = self._once(term, current)
        found = set(current)
        for _ in range(term.max_count - term.min_count):
            if not (current := self._once(term, current) - found):
                break
            found |= current
        return found

    def _once(self, term: _Term, starts: set[int]) -> set[int]:
        self._steps += len(starts) + 1 + (len(term.test) if isinstance(term.test, list) else 0)
        if self._steps > MAX_STEPS:
            raise _UndecidedError
        if not isinstance(term.test, list):
            return {it.end() for at in starts if (it := term.test.match(self._text, at))}
        if term.lookahead:
            is_wanted = term.lookahead == "="
            return {at for at in starts if bool(self.ends(term.test, {at})) == is_wanted}
        return self.ends(term.test, starts)
