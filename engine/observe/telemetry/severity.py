"""Classification of a log line's severity, from its level or else from its text. No I/O.

Some loggers give no level, or print stack traces at the normal level. A line therefore also counts
as high severity if it looks like a failure: an exception class name, a stack frame, or a level word
in the usual position. Only the masked line (``engine.observe.telemetry.templates.mask_variables``) is examined, so
user input in quotes or after ``=`` cannot raise the severity.
"""

import re
from functools import lru_cache

from engine.observe.telemetry.levels import LEVEL_WORDS, is_error_level, severity_of

LOW_SEVERITY, WARNING_SEVERITY, HIGH_SEVERITY = 0, 1, 2
_GLOG = ("E", "F")

MAX_LEVEL_OFFSET = 80
"""A level word must be within this many characters of the start of a line."""

_ERROR_WORDS = tuple(
    word
    for word in (
        *filter(lambda it: is_error_level(LEVEL_WORDS[it]), LEVEL_WORDS),
        *("fail", "failure", "failed", "exception", "traceback"),
    )
    if len(word) > 2 or not word.isascii()
)
_LEVEL = "|".join(re.escape(word.upper()) for word in _ERROR_WORDS)
_FORM = re.compile(
    # A separate upper-case level word, or a leading one in any case followed by a colon.
    rf"^.{{0,{MAX_LEVEL_OFFSET}}}?(?<![\w.])(?:{_LEVEL})(?=[\s\]:)>|,]|$)"
    rf"|^\W*(?i:{_LEVEL})\s*:"
    # An exception class name, as in most languages.
    r"|(?<![\w.])(?:\w+\.)*[A-Z]\w*(?P<named>Exception|Error|Throwable|Fault)\b(?![\w.]{0,64}=)"
    # glog's prefix for error and fatal lines.
    r"|^[EF]\d{4} <time>"
    # Stack trace headers: the JVM, Python, Go, Rust, C.
    r"|^\s*(?:Caused by|Traceback|panic(?!\())\b"
    r"|: panic serving\b"
    # Node error codes.
    r"|(?<![\w=])ERR_[A-Z]{2}"
    # AWS Lambda terminations, which are logged without a level.
    r"|\b(?:Task timed out after|Runtime exited with|Process exited before completing)\b"
    r"|\bpanicked at\b|\b(?i:segmentation fault|core dumped|stack ?trace)\b"
    # The plural usually describes error handling, not an error.
    r"|\b(?i:unhandled|uncaught)\b(?! (?:exceptions|errors|rejections)\b)"
)


_ALL_HINTS = (
    *(*_ERROR_WORDS, "throwable", "fault", "caused by", "core dumped", "stack"),
    *("unhandled", "uncaught", "timed out after", "exited with", "exited before"),
)
_HINTS = tuple(
    it for it in _ALL_HINTS if not any(other in it and other != it for other in _ALL_HINTS)
)
"""Substrings that occur in every failure line except glog's. Lines without one skip the regex."""
_REGISTERED = re.compile(
    r"(?i)\b(?:regist(?:er|ered|ering|ration)|mapped|mapper|mapping|ignor(?:e|ed|ing)|expected)\b"
)
"""Words before an exception name that show that it is only mentioned, not thrown."""
_NUMBER = r"(?:\d+|<number>)"
_FRAME = re.compile(
    # The JVM and .NET; JavaScript; Python; Go; Ruby; native code.
    r"\s*(?:at [^\s(]{1,300}\(|at [^(]{1,300} \([^()]{0,300}(?:\d|<|native)"
    rf"|at (?:async )?\S{{1,300}}:{_NUMBER}:{_NUMBER}$"
    rf"|File (?:\"|<text>).{{0,300}}line |\.\.\. {_NUMBER} (?:more|common frames)"
    rf"|goroutine {_NUMBER} ?\[|from \S{{1,300}}:{_NUMBER}:in "
    rf"|(?:{_NUMBER}:|#{_NUMBER}) +(?:0x[0-9a-f]{{6,16}}|<hex>)(?: |$))"
)
_THROWN = re.compile(
    # An exception class, recognized by its suffix or by its module.
    r"(?<![\w.])(?:\w+(?:\.|::|\\))*[A-Z]\w*(?:Exception|Error|Throwable)\b(?!=)"
    r"|(?<![\w.])(?:\w+\.)*(?:errors?|exceptions?|exc)\.[A-Z]\w*(?=: |$)"
    # A Ruby exception class, before a message in parentheses or in parentheses after it.
    r"|(?<![\w.])(?:[A-Z]\w*::)+[A-Z]\w*(?= \(|\)$)"
    # JavaScript's base class, at the start of a line or in a structured line's exception field.
    r"|(?:^|\[)Error: "
    # Messages of a crashed program or request.
    r"|\b(?i:uncaught|unhandled|panicked at|segmentation fault|core dumped|fatal error|panic serving)\b|^\W*panic:"
)


def severity_rank(severity: str) -> int:
    """Return the severity rank of a level word: 2 for an error, 1 for a warning, else 0."""
    found = severity_of(severity)
    return (
        HIGH_SEVERITY
        if is_error_level(found)
        else WARNING_SEVERITY
        if found == "warning"
        else LOW_SEVERITY
    )


def is_frame(line: str) -> bool:
    """Check whether a line is a stack frame. A frame has the severity of the entry it belongs to."""
    return _FRAME.match(line) is not None


def looks_like_failure(typed_line: str) -> bool:
    """Check whether a masked line looks like a failure, regardless of its level."""
    lowered = typed_line.lower()
    if typed_line[:1] not in _GLOG and not any(hint in lowered for hint in _HINTS):
        return False
    found = _FORM.search(typed_line)
    if found is None:
        return False
    is_thrown = found["named"] is None or typed_line.startswith(":", found.end())
    return is_thrown or _REGISTERED.search(typed_line, 0, found.start()) is None


@lru_cache(maxsize=4_096)
def names_exception(template: str) -> bool:
    """Check whether a template names an exception or a crash."""
    return _THROWN.search(template) is not None
