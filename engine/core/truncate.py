"""Truncation of long text that keeps the most informative parts. No I/O.

In a log line the error and its location come last, after the time, process and wrappers. A long
line therefore loses its prefix first, then its middle, and its end only as a last resort. The
result depends only on the line's constant parts, so similar lines keep the same template.
"""

import re

CUT = "…"
_ASIDE = re.compile(r" \((?:[^()]|\([^()]*\))*\)")
_CLAUSE_END = re.compile(r"[.;] (?![^“]*”)")
_FILE_LINES = re.compile(r" \(/[^()]{1,500}:\d{1,9}\)")
_CONSEQUENCE = re.compile(r", so [^“”]{1,200}$|(?<=: )[^:,“”]{1,100}, because (?=the )")
_QUOTATION = re.compile(r"(?<=“)[^“”]+(?=”)")
_STATUS = re.compile(r"(?: \(\w{1,20}\)|; [\w ]{1,30})?$")
"""A qualifier of a whole statement, such as ``(suspected)``."""
MIN_QUOTED = 40
"""A shorter rest of a quotation would not show its error."""
_HEAD = re.compile(
    # Logger prefixes: times, numbers, IDs and levels, in any brackets.
    # A native stack frame keeps its number and address, by which it is recognized.
    r"^(?!(?:<number>:|#<number>) +<hex> )"
    r"(?:[\W_]*(?:<(?:time|number|id|hex|address)>|(?i:emerg|alert|crit(?:ical)?|error|warn(?:ing)?|notice|info))"
    r"(?=[\W_]|$))+[\W_]*"
)
_WRAPPER = re.compile(r"^[^:<>]{1,40}: +[^\w<]{0,2}(?=[\w<])")
"""The prefix of a forwarded message, such as ``FastCGI sent in stderr: "PHP message: ``."""
_SOURCE_LOCATION = re.compile(
    r"\b(?:in|at|on|File) [\w<>./-]{1,60}(?::| on line |, line |\()<number>[:<>\w)]{0,20}"
    r"|\([\w.-]{1,60}:<number>\)"
)
"""A source code location in a masked line."""
_FAILURE = re.compile(r"[A-Z]\w{2,80}(?:Exception|Error|Throwable)\b")
_SOURCE = re.compile(
    # After these words, a path is a source file and not a requested URL.
    r"(?:(?<=\bin )|(?<=\bat )|(?<=\())(?:/[\w.@%-]+)*/(?P<file>[\w-]{1,40}\.(?:php|py|jsx?|mjs|cjs|tsx?|rb|go|rs|pl|ex|exs|cs|java|kt))"
    r"(?=:\d|\(\d| on line \d)"
)


_UPSTREAM_ERROR = re.compile(
    # The formats of nginx and Apache.
    r"^.{0,200}(?: sent in stderr: \"|: Got error ')(?:PHP message: )?(?P<said>.+?)(?:[\"'](?: while .*)?)?$"
)
_UPSTREAM_MARKERS = (" sent in stderr: ", ": Got error '")


def is_upstream_error(text: str) -> bool:
    """Check whether a proxy's log line forwards an upstream program's error output."""
    return any(it in text for it in _UPSTREAM_MARKERS)


def unwrap_upstream_error(text: str) -> str:
    """Extract the upstream program's error message from a proxy's log line, if it has one.

    Source file paths are also shortened to file names. Otherwise both would be lost when the line's
    quoted strings and paths are replaced by placeholders.
    """
    if is_upstream_error(text):
        text = _UPSTREAM_ERROR.sub(lambda found: found["said"], text)
    return _SOURCE.sub(lambda found: found["file"], text) if "/" in text else text


def truncate_log_line(line: str, max_chars: int) -> str:
    """Truncate a log line to the given number of characters, keeping the error and its source location.

    The line's variable parts must already be replaced by placeholders such as ``<number>``.
    """
    if len(line) <= max_chars:
        return line
    message = _HEAD.sub("", line)
    while len(message) > max_chars and (wrapper := _WRAPPER.match(message)) is not None:
        message = message[wrapper.end() :]
    if len(message) <= max_chars:
        return message
    for form in (_FAILURE, _SOURCE_LOCATION):
        beyond = next((it for it in form.finditer(message) if it.end() > max_chars), None)
        if beyond is not None:
            end = (
                message[beyond.start() :][: max_chars // 2]
                if form is _FAILURE
                else beyond[0][: max_chars // 2]
            )
            return f"{message[: max_chars - len(end) - 3].rstrip()} {CUT} {end}"
    return message[:max_chars]


def truncate_middle(text: str, max_chars: int) -> str:
    """Truncate ``text`` to the given number of characters by removing its middle.

    Names are usually at the start and reasons at the end.
    """
    if len(text) <= max_chars:
        return text
    tail = (max_chars - 1) * 3 // 5
    return (
        f"{text[: max_chars - 1 - tail]}{CUT}{text[len(text) - tail :]}"
        if tail > 0
        else text[:max_chars]
    )


def shorten_statement(text: str, max_chars: int) -> str:
    """Shorten a sentence about a cause to the given number of characters, so that it stays readable.

    It loses its references to files, its consequence, the start of a quotation and its last words,
    in that order. A final qualifier is kept.
    """
    if len(text) <= max_chars:
        return text
    body = _STATUS.sub("", text)
    status = text[len(body) :]
    max_chars -= len(status)
    for detail in (_FILE_LINES, _CONSEQUENCE):
        body = detail.sub("", body) if len(body) > max_chars else body
    quoted = max(_QUOTATION.findall(body), key=len, default="")
    if len(body) > max_chars and len(quoted) > MIN_QUOTED:
        end = quoted[-max(MIN_QUOTED, len(quoted) - (len(body) - max_chars) - len(CUT)) :]
        body = body.replace(quoted, CUT + end.split(" ", 1)[-1])
    if len(body) > max_chars:
        body = body[: max(0, max_chars - len(CUT))].rsplit(" ", 1)[0].rstrip(",;:.") + CUT
    return body + status


def first_clause(text: str) -> str:
    """Cut prose at its first full stop or semicolon outside a quotation, and drop its parentheses."""
    return _CLAUSE_END.split(_ASIDE.sub("", text), maxsplit=1)[0]
