"""What a log line says that is itself an object, or begins with ``key=value`` pairs (pure).

Loggers write for machines, and what collects their output often hands the whole line on as the
text. Its level and its words then stand in quotes, where nothing counts that a user could have
written; so they are taken out by their names. Nothing else of such a line is kept: the other
fields are what varies. An object's fields are the logger's own, since it escapes what users write;
of pairs only those at the beginning are, before the first whose name is not one of a logger's.
"""

import re
from collections.abc import Mapping

import msgspec

from engine.telemetry.levels import is_loud, severity_of, severity_of_number
from engine.telemetry.stacks import stack_within_limit, without_frames

MESSAGES = (
    *("msg", "message", "body", "log", "event", "@message", "@m", "@mt", "short_message"),
    *("renderedmessage", "messagetemplate", "fields.message", "record.message"),
    *("body.stringvalue", "text", "error.message", "jsonpayload.message", "textpayload"),
)
LEVELS = (
    *("level", "severity", "lvl", "log.level", "levelname", "severity_text", "@l", "loglevel"),
    *(
        "record.level.name",
        "level.name",
        "severitytext",
        "level_name",
        "log_level",
        "syslog.severity.name",
    ),
    *("leveldisplayname", "entrytype", "err_severity", "error_severity"),
)
VAGUE_LEVELS = ("s", "status", "at", "label")
"""Fields that others use for something else: looked at where no other tells."""
SYSLOG_LEVELS = ("severity", "priority", "syslog.severity", "syslog.severity.code")
"""Where a number is one of syslog's; ``level`` too, in GELF."""
PYTHON_LEVELS = ("levelno", "record.level.no", "level_number")
"""Where it is one of Python's, ten below those of bunyan and pino."""
THROWN = (
    *("exception", "exception.type", "exc_type", "error.type", "exc_info", "stack_trace", "stack"),
    *("@x", "err.stack", "error.stack_trace"),
)
"""What loggers call each part: zap, logrus, bunyan, pino, structlog, loguru, tracing, Serilog, .NET, GELF,
ECS, MongoDB, Monolog, PostgreSQL's ``jsonlog``, Windows' events, Docker's files. Letter case does not matter; a name with a point stands for a
field of an object within."""
STACKS = ("exception.stacktrace", "stacktrace", "error.stack", "traceback", "backtrace")
"""Further names of a field with a stack trace."""
ERRORS = (
    *("error.message", "exception.message", "err.message", "error", "err", "error_message"),
    *("fields.error", "fields.err", "record.exception.value", "attr.error", "attr.message"),
    *("attr.message.msg", "attr.error.errmsg"),
)
"""What they call an error's own words."""
SYSLOG_SEVERITIES = (
    "critical",
    "critical",
    "critical",
    "error",
    "warning",
    "info",
    "info",
    "debug",
)
"""By syslog's numbers (RFC 5424): 0 emergency to 7 debug. GELF uses them for its level."""
_SCALES_BY_FIELDS = (
    (frozenset({"short_message"}), SYSLOG_SEVERITIES),
    (frozenset({"reqid", "remoteaddr"}), ("debug", "info", "warning", "error", "critical")),
)
"""Small numbers mean something only beside a logger's other fields: those of GELF, of Nextcloud and ownCloud."""
_HEADS = frozenset(
    (*MESSAGES, *LEVELS, "at", "time", "ts", "t", "timestamp", "date", "caller", "logger", "source")
)
"""Names of the pairs with which a logger begins a line."""
_TIMES = frozenset({"time", "ts", "t", "timestamp"})
MOST_THROWN = 200
"""Characters of an exception that are kept with the words."""
NESTED = 2
"""Lines within lines, and objects within objects, that are looked into."""

_PAIR = re.compile(r'\s*([A-Za-z@][\w.@-]*)=("(?:[^"\\]|\\.)*"|[^\s"]*)(?=\s|$)')
_ESCAPED = re.compile(r'\\(["\\])')


def opened(line: str, nested: int = NESTED) -> str:
    """What ``line`` says, after ``ERROR:`` where its own level says that; itself if it is plain."""
    start = line.lstrip()[:1]
    found = fields_in(line) if start == "{" else pairs_in(line) if "=" in line else {}
    if not found:
        return line
    said = first_text(found, MESSAGES)
    thrown = thrown_in(found)
    if not (said or thrown):
        return line
    inner = opened(said.rstrip(), nested - 1) if nested > 1 else said
    if thrown:
        inner = f"{inner} [{thrown[:MOST_THROWN]}]"
    return f"ERROR: {inner}" if is_loud(severity_of(level_in(found))) else inner


def first_text(found: Mapping[str, object], names: tuple[str, ...]) -> str:
    """The first of the named fields that is a text and says something; else empty."""
    texts = (found.get(name) for name in names)
    return next((text for text in texts if isinstance(text, str) and text), "")


def level_in(found: Mapping[str, object]) -> str:
    """The logger's word for how bad a line is, or what its number means; empty where it gives none."""
    # Where a logger writes both, the word is plain, and the number one of many scales.
    word = next(
        (it for it in map(found.get, LEVELS) if isinstance(it, str) and not it.isdigit()), ""
    )
    if word:
        return word
    number = _number(found.get("level"))
    for names, scale in _SCALES_BY_FIELDS:
        if number is not None and 0 <= number < len(scale) and names <= found.keys():
            return scale[number]
    if number is not None:
        return severity_of_number(number)
    for name in SYSLOG_LEVELS:
        number = _number(found.get(name))
        if number is not None:
            is_syslog = 0 <= number < len(SYSLOG_SEVERITIES)
            return SYSLOG_SEVERITIES[number] if is_syslog else severity_of_number(number)
    number = next(
        (it for it in map(_number, map(found.get, PYTHON_LEVELS)) if it is not None), None
    )
    if number is not None:
        return severity_of_number(number + 10)
    number = _number(found.get("severitynumber"))
    if number is not None:
        return severity_of_number(number)
    tags = found.get("tags")
    tag = tags[0] if isinstance(tags, list) and tags and isinstance(tags[0], str) else ""
    vague = (found.get(name) for name in VAGUE_LEVELS)
    return next((it for it in vague if isinstance(it, str) and severity_of(it)), tag)


def _number(value: object) -> int | None:
    """A level that is a number, or the text of one."""
    if isinstance(value, str) and value.isascii() and value.isdigit() and len(value) < 6:
        return int(value)
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def thrown_in(found: Mapping[str, object]) -> str:
    """What was thrown: its type, its words, or both; empty where nothing was."""
    thrown = without_frames(first_text(found, THROWN))
    words = first_text(found, ERRORS)
    if not words or words in thrown:
        return thrown
    return f"{thrown}: {words}" if thrown and "\n" not in thrown else words


def stack_in(found: Mapping[str, object]) -> str:
    """Return the stack trace in a line's fields; empty if no field has one."""
    texts = (found.get(name) for name in (*THROWN, *STACKS))
    return next(filter(None, (stack_within_limit(it) for it in texts if isinstance(it, str))), "")


def fields_in(line: str) -> Mapping[str, object]:
    """The fields of an object by their names in small letters; empty where ``line`` is none.

    Those of an object within are named ``outer.inner``.
    """
    try:
        found = msgspec.json.decode(line, type=dict[str, object])
    except (msgspec.DecodeError, UnicodeEncodeError, RecursionError):
        return {}
    fields: dict[str, object] = {}
    _flatten(found, "", NESTED, fields)
    return fields


def _flatten(
    found: Mapping[str, object], within: str, nested: int, fields: dict[str, object]
) -> None:
    for name, value in found.items():
        place = within + name.lower()
        if isinstance(value, dict) and nested:
            _flatten(value, f"{place}.", nested - 1, fields)
        else:
            fields.setdefault(place, value)


def pairs_in(line: str) -> Mapping[str, object]:
    """The pairs with which a logger begins ``line``."""
    found: dict[str, object] = {}
    end = 0
    while (pair := _PAIR.match(line, end)) is not None and pair[1].lower() in _HEADS:
        end = pair.end()
        found.setdefault(pair[1].lower(), _unquoted(pair[2]))
    if found.keys() & _TIMES and not found.keys() & LEVELS:
        return _behind_context(line, end) | found
    return found


def _behind_context(line: str, end: int) -> dict[str, object]:
    """Return the logger's pairs after ``end``, where it writes context between time and level.

    A line that is not all pairs, or repeats a name, may contain a visitor's text and yields none.
    """
    pairs: dict[str, object] = {}
    while (pair := _PAIR.match(line, end)) is not None and pair[1].lower() not in pairs:
        end = pair.end()
        pairs[pair[1].lower()] = _unquoted(pair[2])
    if line[end:].strip() or not (pairs.keys() & LEVELS and pairs.keys() & MESSAGES):
        return {}
    return {name: value for name, value in pairs.items() if name in _HEADS}


def _unquoted(value: str) -> str:
    return _ESCAPED.sub(r"\1", value[1:-1]) if value.startswith('"') else value
