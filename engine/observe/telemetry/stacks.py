"""Recognition of stack traces in logs, and of their innermost exceptions. No I/O.

Most runtimes print the exception before the frames. Python prints it last, so the line after its
frames is the exception, whatever its class name. All other lines only give locations.
"""

import re
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache

from engine.observe.telemetry.error_codes import codes_in
from engine.observe.telemetry.severity import is_frame

MAX_LINES_PER_FRAME = 32
"""Maximum number of lines that belong to one frame, because some programs indent all output."""
MAX_STACK = 8_192
"""Maximum number of characters kept of a stack trace that arrives in one record."""
PYTHON_TRACEBACK_HEAD = "Traceback (most recent call last):"
_NAMED = re.compile(r"[A-Za-z_][\w.<>]{0,200}(?:: |:?$)")
"""A class name, optionally followed by a message."""
_LEADS_ON = re.compile(r":(?: \[[^\[\]]{0,80}\]){0,4}$")
"""A trailing colon. Rails may append a request ID."""
_NESTED_EXCEPTION = re.compile(
    # An indented exception line, in a nested or fully indented trace. Source lines that raise one
    # start differently. Node.js's class "Error" has been removed as the line's level.
    r"\[cause\]: |(?:\W|Caused by: |Suppressed: |cause\]: )*"
    r"(?:(?:\w{1,80}\.){0,20}[A-Z]\w{0,80}(?:Exception|Error|Throwable|Group)(?=:| \(|$)|Error: )"
)

_RUBY_EXCEPTION = re.compile(
    r"[^\s:]{1,300}:\d{1,9}:in [^:]{1,200}: .*\((?:[A-Z]\w*::)*[A-Z]\w*\)$"
)
"""A Ruby exception line: location, message and the class in parentheses."""
_EXCEPTION_LINE = re.compile(
    # A class with a usual suffix, one in a module of errors, one of Ruby, and PHP's uncaught one.
    r"\[?(?:[\w$]{1,80}(?:\.|::|\\)){0,20}(?:[A-Z][\w$]{0,80})?(?:Exception|Error|Throwable)(?:\$\w{1,80})?(?:: |:?$| [(\[])"
    r"|(?:\w{1,80}\.){0,20}(?:errors?|exceptions?|exc)\.[A-Z]\w{0,80}: |(?:[A-Z]\w{0,80}::){1,20}[A-Z]\w{0,80}(?:: | \()"
    r"|.{0,80}\bFatal error: +Uncaught "
)
_LINK = re.compile(
    # The JVM, Rails, pino; Node.js; .NET; Laravel. Then Python's two sentences, and PHP.
    r"(?P<cause>(?:[Cc]aused by:|Causes:|\[cause\]:|--->|\[previous exception\]) *)"
    r"|(?P<wrapper>The above exception was the direct cause.*|Next (?=[\w\\]{1,200}: ))"
    r"|(?P<handler>During handling of the above exception.*)"
)
"""What announces another exception of the same trace: a deeper one, or one that wraps those above it."""
_FAILED_LOOKUP = re.compile(
    r"[\w.]{0,200}(?:(?:Key|Index|Attribute)Error|DoesNotExist|StopIteration)\b"
)
"""Python code catches these as a matter of course, so they do not explain an error in their handler."""


class StackLineKind(Enum):
    """The role of a log line in a stack trace."""

    NONE = auto()
    HEAD = auto()
    """The header line that starts a traceback."""
    FRAME = auto()
    """A frame. It has the severity of its entry, which may be an exception or a requested dump."""
    BESIDE = auto()
    """A line printed with a frame, such as source code or an error's fields."""
    THROWN = auto()
    """The exception line, whatever its class name."""


class Stack:
    """Classifies one program's consecutive log lines as parts of stack traces."""

    def __init__(self) -> None:
        self._is_open = self._ends_with_thrown = False
        self._below = 0
        """Number of lines since the last frame."""

    def part(self, line: str, *, is_inner: bool) -> StackLineKind:
        """Classify ``line``, given without indentation. ``is_inner`` is whether it was indented."""
        self._below += 1
        if "\n" in line or self._below > MAX_LINES_PER_FRAME:
            self.end()  # A multi-line record contains its whole trace.
        if "\n" in line:
            return StackLineKind.NONE
        if line.endswith(PYTHON_TRACEBACK_HEAD):
            self._below = 0
            self._is_open = self._ends_with_thrown = True
            return StackLineKind.HEAD
        if is_frame(line):
            self._below = 0
            self._is_open = True
            return StackLineKind.FRAME
        if line.endswith(")") and _RUBY_EXCEPTION.match(line) is not None:
            return StackLineKind.THROWN
        if not self._is_open:
            return StackLineKind.NONE
        if is_inner:
            return (
                StackLineKind.NONE
                if _NESTED_EXCEPTION.match(line) is not None
                else StackLineKind.BESIDE
            )
        is_thrown = self._ends_with_thrown and _NAMED.match(line) is not None
        self.end()
        return StackLineKind.THROWN if is_thrown else StackLineKind.NONE

    def end(self) -> None:
        """End the current stack trace, so that later lines are not part of it."""
        self._is_open = self._ends_with_thrown = False


def exception_chains(lines: Sequence[str]) -> list[list[int]]:
    """Return the indexes of the exception lines of each trace in ``lines``, the innermost first.

    Exceptions with a code come before those without one.
    """
    chains: list[list[int]] = []
    stack, link, after_ruby = Stack(), "", False
    for index, line in enumerate(lines):
        text = line.strip().lstrip("| ")
        part = stack.part(text, is_inner=line[:1] in (" ", "\t"))
        if marker := _LINK.match(text):
            link, text = marker.lastgroup or "", text[marker.end() :]
        if not text or part in (StackLineKind.FRAME, StackLineKind.HEAD):
            continue
        # Ruby prints a cause right after the frames of its wrapper.
        is_ruby = part is StackLineKind.THROWN and _RUBY_EXCEPTION.match(text) is not None
        if is_ruby and after_ruby and line != lines[min(chains[-1])]:
            link = "cause"
        after_ruby = is_ruby
        if not (marker or part is StackLineKind.THROWN or _EXCEPTION_LINE.match(text)):
            continue
        if not (link and chains):
            chains.append([index])
        elif link == "cause" or (link == "handler" and _FAILED_LOOKUP.match(lines[chains[-1][0]])):
            chains[-1].insert(0, index)
        else:
            chains[-1].append(index)
        link = ""
    for chain in chains:
        if len(chain) > 1:
            chain.sort(key=lambda index: not codes_in(lines[index]))
    return chains


def is_named_as_cause(line: str) -> bool:
    """Check whether a line is marked as the cause of the exception above it."""
    marker = _LINK.match(line.lstrip())
    return marker is not None and marker.lastgroup == "cause"


def innermost_first(trace: str) -> str:
    """Return ``trace`` without its frames, and with the innermost exception of a chain at its start."""
    lines = trace.splitlines()
    chain = next((it for it in exception_chains(lines) if len(it) > 1), None)
    if chain is None:
        return without_frames(trace)
    exceptions = (_LINK.sub("", lines[index].strip(), count=1) for index in chain)
    return "\n".join(dict.fromkeys(exceptions))


@lru_cache(maxsize=4_096)
def introduces_next_line(template: str) -> bool:
    """Check whether a log template ends in a colon, and so only introduces the lines after it."""
    return _LEADS_ON.search(template) is not None


def truncate_stack(text: str) -> str:
    """Return the stack trace ``text``, with its middle removed if it is too long.

    Return an empty string if ``text`` is a single line, which is not a stack trace.
    """
    if "\n" not in text.strip():
        return ""
    if len(text) <= MAX_STACK:
        return text
    head, tail = text[: MAX_STACK // 2], text[-MAX_STACK // 2 :]
    return "\n".join((head.rpartition("\n")[0], "…", tail.partition("\n")[2]))


def without_frames(text: str) -> str:
    """Remove the stack frames from multi-line ``text``, keeping the exception lines."""
    if "\n" not in text:
        return text
    stack = Stack()
    kept = [
        line
        for line in text.splitlines()
        if stack.part(line.strip(), is_inner=line[:1] in (" ", "\t"))
        in (StackLineKind.NONE, StackLineKind.THROWN)
    ]
    return "\n".join(kept).strip() or text
