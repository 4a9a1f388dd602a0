"""Stacks that runtimes print, and the one line of each that says what was thrown (pure).

Most runtimes name it first, with the form of a failure, and then the frames. Python names it last: there it
is whatever stands behind the frames, however its class is called. All else says where, and never what.
"""

import re
from enum import Enum, auto
from functools import lru_cache

from engine.telemetry.loudness import is_frame

__all__ = ["Part", "Stack", "leads_on", "stack_within_limit", "without_frames"]

MOST_BELOW = 32
"""Lines that a runtime prints with a frame, at most: some programs indent whatever they say."""
MAX_STACK = 8_192
"""Characters kept of a stack trace that comes in one record."""
_HEAD = "Traceback (most recent call last):"
_NAMED = re.compile(r"[A-Za-z_][\w.<>]{0,200}(?:: |:?$)")
"""A class, and perhaps its words."""
_LEADS_ON = re.compile(r":(?: \[[^\[\]]{0,80}\]){0,4}$")
"""Rails puts a request's id behind it."""
_NAMED_WITHIN = re.compile(
    # A stack in a stack, and one whose every line is indented; source that throws begins otherwise.
    r"(?:\W|Caused by: |Suppressed: )*(?:\w{1,80}\.){0,20}[A-Z]\w{0,80}(?:Exception|Error|Throwable|Group)(?=:| \(|$)"
)

_OF_RUBY = re.compile(r"[^\s:]{1,300}:\d{1,9}:in [^:]{1,200}: .*\((?:[A-Z]\w*::)*[A-Z]\w*\)$")
"""Where, what and, in brackets, its class."""


class Part(Enum):
    """What a line is to a stack."""

    NONE = auto()
    HEAD = auto()
    """Announces one, and says no more."""
    FRAME = auto()
    """As bad as what it belongs to, an exception or a dump that somebody asked for."""
    BESIDE = auto()
    """Printed with a frame: its source, an error's fields."""
    THROWN = auto()
    """What was thrown, whatever its class is called."""


class Stack:
    """Tells the parts of stacks in one program's lines."""

    def __init__(self) -> None:
        self._is_open = self._ends_with_thrown = False
        self._below = 0
        """Lines since the last frame."""

    def part(self, line: str, *, is_inner: bool) -> Part:
        """What ``line``, without its indentation, is; ``is_inner`` tells whether it had any."""
        self._below += 1
        if "\n" in line or self._below > MOST_BELOW:
            self.end()  # Several lines in one have their whole stack with them.
        if "\n" in line:
            return Part.NONE
        if line.endswith(_HEAD):
            self._below = 0
            self._is_open = self._ends_with_thrown = True
            return Part.HEAD
        if is_frame(line):
            self._below = 0
            self._is_open = True
            return Part.FRAME
        if line.endswith(")") and _OF_RUBY.match(line) is not None:
            return Part.THROWN
        if not self._is_open:
            return Part.NONE
        if is_inner:
            return Part.NONE if _NAMED_WITHIN.match(line) is not None else Part.BESIDE
        is_thrown = self._ends_with_thrown and _NAMED.match(line) is not None
        self.end()
        return Part.THROWN if is_thrown else Part.NONE

    def end(self) -> None:
        """Forget the stack: what comes now is no part of it."""
        self._is_open = self._ends_with_thrown = False


@lru_cache(maxsize=4_096)
def leads_on(template: str) -> bool:
    """Whether a line's template only leads to what the next ones say: it ends in a colon."""
    return _LEADS_ON.search(template) is not None


def stack_within_limit(text: str) -> str:
    """Return ``text`` if it has several lines, without its middle lines if it is too long."""
    if "\n" not in text.strip():
        return ""
    if len(text) <= MAX_STACK:
        return text
    head, tail = text[: MAX_STACK // 2], text[-MAX_STACK // 2 :]
    return "\n".join((head.rpartition("\n")[0], "…", tail.partition("\n")[2]))


def without_frames(text: str) -> str:
    """``text`` of several lines with nothing left of its stacks but what was thrown."""
    if "\n" not in text:
        return text
    stack = Stack()
    kept = [
        line
        for line in text.splitlines()
        if stack.part(line.strip(), is_inner=line[:1] in (" ", "\t")) in (Part.NONE, Part.THROWN)
    ]
    return "\n".join(kept).strip() or text
