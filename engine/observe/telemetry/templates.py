"""Online mining of log templates, in which variable parts become typed placeholders. No I/O.

This follows Drain (He et al., ICWS 2017). A fixed-depth tree, keyed by word count and first word,
selects a few candidate templates. The most similar one takes the line, and differing words become a
placeholder. Numbers, IDs, addresses, times, paths and quoted text are masked first, so templates do
not depend on the order of lines. The tree is bounded; once it is full, lines that match nothing get
template number 0.
"""

import re
from functools import lru_cache
from typing import NamedTuple

from engine.core.redaction import redact, redact_output
from engine.core.redaction.randomness import replace_random_words
from engine.observe.telemetry.severity import looks_like_failure
from engine.observe.telemetry.structured import structured_message

MAX_WORDS = 40
MAX_TEMPLATES = 4_000
"""Maximum number of templates per miner: twice what Drain typically needs for a whole system."""
MAX_BRANCHES = 64
"""Maximum number of distinct first words per word count. Further words share one branch."""
MAX_TEMPLATES_PER_BRANCH = 100
"""Maximum number of templates per branch, which limits the cost of matching any line."""
MAX_CACHED_LINES = 20_000
MAX_CACHED_CHARACTERS = 4_096
"""Maximum length of a line whose masked form is cached."""
SIMILARITY = 0.6
"""Minimum share of equal words for a line to match a template."""
ANY = "<*>"
_WORD_LIMIT = 64

_NO_PORT_IN_USE = r"(?!(?<=[Pp]ort )\d{1,5} (?:(?:is|was) )?(?:already )?in use\b)"
"""Prevents masking of the port in "port N is already in use", which is constant."""
_TYPES = (
    (
        re.compile(
            r"\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?(?:Z|[+-]\d\d:?\d\d)?)?"
        ),
        "<time>",
        "-",
    ),
    (re.compile(r"\b\d\d:\d\d:\d\d(?:[.,]\d+)?\b"), "<time>", ":"),
    (re.compile(r"\b[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}\b"), "<id>", "-"),
    (re.compile(r"\b\d{1,3}(?:\.\d{1,3}){3}(?::\d+)?\b"), "<address>", "."),
    (re.compile(r"\b[a-z][a-z0-9+.-]{0,20}://[^\s\"'<>\])]+"), "<url>", "://"),
    (re.compile(r"(?<![\w<])(?:/[\w.@%-]+)+/?"), "<path>", "/"),
    (re.compile(r"\b0x[0-9a-fA-F]+\b"), "<hex>", "0x"),
    (re.compile(r"\b(?=[0-9a-fA-F]*\d)(?=[0-9a-fA-F]*[a-fA-F])[0-9a-fA-F]{6,}\b"), "<hex>", ""),
    (re.compile(r"(?<=\w)=(?!=)[^\s\"'=,;&<>\[\](){}]+"), "=<value>", "="),
    (
        re.compile(
            rf"(?<![\w<.])(?<!<address>:){_NO_PORT_IN_USE}-?\d+(?:[.,]\d+)*(?:[eE][+-]?\d+)?"
        ),
        "<number>",
        "",
    ),
)
"""Pattern, placeholder and required substring for each type of variable.

A pattern is skipped for lines that lack its substring, which most do.
"""
_LISTENING = re.compile(
    r"(?P<before>\b(?:bind(?:\(\)| socket)?(?: to| on)?|listen|in use(?:\)(?: for)?|:)?)"
    r" (?:(?:address|tcp[46]?|udp[46]?) )?[(\[]?)"
    r"(?:(?:\d{1,3}(?:\.\d{1,3}){3}|\[[0-9a-fA-F:]{2,39}\]|::1?|\*)?:|'[\d.:]{2,15}', )(?P<port>\d{1,5})\b"
)
"""The listen address in a bind error. Its port is kept, unlike client ports, which vary."""
_BETWEEN_WORDS = re.compile(rf"(?<=[a-z] ){_NO_PORT_IN_USE}\d{{1,12}}(?= [a-z]|$)")
_QUOTED = re.compile(r"""(?<!\\)"(?:[^"\\]++|\\.)*+"|(?<![\w\\])'(?:[^'\\]++|\\.)*+'""")
"""Quoted text. An escaped quote cannot start a match, which avoids rescanning unterminated lines."""
_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028\u2029]+")
_SPLIT = re.compile(r"[\s,;=|]+|(?<=[:\[\](){}])|(?=[\[\](){}])")


class Template(NamedTuple):
    """A log template: its numeric ID and its text."""

    number: int
    text: str


class _Group:
    """The group of log lines that share one template."""

    __slots__ = ("is_failure", "number", "words")

    def __init__(self, number: int, words: list[str], *, is_failure: bool) -> None:
        self.number = number
        self.words = words
        self.is_failure = is_failure
        """Whether the group's first line looked like a failure."""


def normalize_numbers(line: str) -> str:
    """Replace each standalone integer in a log line with the same constant.

    Most similar lines then become identical, so cached results apply to all of them.
    """
    return _BETWEEN_WORDS.sub("7", line)


def mask_variables(line: str) -> str:
    """Return a redacted log line with typed placeholders for its variable parts."""
    line = normalize_numbers(line)
    return (
        _mask_cached(line) if len(line) <= MAX_CACHED_CHARACTERS else _mask_cached.__wrapped__(line)
    )


@lru_cache(maxsize=4_096)
def _mask_cached(line: str) -> str:
    """Redact and mask a line. Cached, because most of a log is the same few lines repeated."""
    line = redact(structured_message(line))[: MAX_WORDS * _WORD_LIMIT]
    # These marks would end the quotation, and with it the masking, in a notification.
    line = line.replace("“", '"').replace("”", '"')
    if not line.isprintable():
        line = _CONTROL.sub(" ", line)
    if "in use" in line or "bind" in line or "listen" in line:
        line = _LISTENING.sub(r"\g<before><address>:\g<port>", line)
    if '"' in line or "'" in line:
        line = _QUOTED.sub("<text>", line)
    for pattern, placeholder, needed in _TYPES:
        if placeholder == "<path>":  # This pattern and the later ones would cut a key in pieces.
            line = replace_random_words(line, "<value>")
        if needed in line:
            line = pattern.sub(placeholder, line)
    # The ledger gets a redacted template, which each agent compares with its own.
    return redact_output(line)


def _words(typed_line: str) -> list[str]:
    words = [word[:_WORD_LIMIT] for word in _SPLIT.split(typed_line) if word]
    return words[:MAX_WORDS]


class TemplateMiner:
    """Finds the templates of one system's log lines, one line at a time."""

    def __init__(self) -> None:
        self.overflowed = 0
        """Number of lines that matched no template while the tree was full."""
        self._tree: dict[tuple[int, str], list[_Group]] = {}
        self._branches: dict[int, int] = {}
        self._groups: list[_Group] = []
        self._remembered: dict[str, int] = {}

    def number(self, line: str) -> int:
        """Return the ID of a log line's template, or 0 if none matches and no more can be created."""
        return self.number_of_typed(mask_variables(line))

    def number_of_typed(self, form: str) -> int:
        """Return the template ID of a log line that is already redacted and masked.

        Return 0 if no template matches and no more can be created.
        """
        form = form[: MAX_WORDS * _WORD_LIMIT]
        known = self._remembered.get(form)
        if known is None:
            known = self._assign_template(form)
            if len(self._remembered) >= MAX_CACHED_LINES:
                self._remembered.clear()
            self._remembered[form] = known
        return known

    def text(self, number: int) -> str:
        """Return the current text of the log template with the ID ``number``."""
        return " ".join(self._groups[number - 1].words) if number else ANY

    def __len__(self) -> int:
        return len(self._groups)

    def is_failure(self, number: int) -> bool:
        """Check whether the template's lines look like failures (``engine.observe.telemetry.severity``)."""
        return number > 0 and self._groups[number - 1].is_failure

    def _assign_template(self, line: str) -> int:
        words = _words(line)
        branch = self._branch(words)
        groups = self._tree.setdefault(branch, [])
        best, best_similarity = None, -1.0
        for group in groups:
            alike = _similarity(group.words, words)
            if alike > best_similarity:
                best, best_similarity = group, alike
        if best is not None and best_similarity >= SIMILARITY:
            best.words = [a if a == b else ANY for a, b in zip(best.words, words, strict=True)]
            return best.number
        if len(self._groups) >= MAX_TEMPLATES or len(groups) >= MAX_TEMPLATES_PER_BRANCH:
            self.overflowed += 1
            return 0
        group = _Group(len(self._groups) + 1, words, is_failure=looks_like_failure(line))
        self._groups.append(group)
        groups.append(group)
        return group.number

    def _branch(self, words: list[str]) -> tuple[int, str]:
        """Return the key that selects a log line's candidate templates: word count and first fixed word."""
        length = len(words)
        first = next((word for word in words[:3] if not word.startswith("<")), ANY)
        if (length, first) not in self._tree:
            if self._branches.get(length, 0) >= MAX_BRANCHES:
                return length, ANY
            self._branches[length] = self._branches.get(length, 0) + 1
        return length, first


def _similarity(template: list[str], words: list[str]) -> float:
    """Return the fraction of a log line's ``words`` that match ``template``.

    A placeholder in the template counts as half a match.
    """
    if not words:
        return 1.0
    same = sum(1.0 if a == b else 0.5 * (a == ANY) for a, b in zip(template, words, strict=True))
    return same / len(words)
