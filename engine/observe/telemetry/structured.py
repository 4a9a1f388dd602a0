"""Extraction of the level and message from JSON and ``key=value`` log lines. No I/O.

Collectors often forward a whole structured line as text. Its level and message are then in quotes,
which masking would remove, so they are extracted by field name. The other fields vary and are
discarded.

JSON fields are trusted, because the logger escapes user input. Of ``key=value`` pairs, only the
leading ones with known logger field names are trusted.
"""

import re
from collections.abc import Mapping

import msgspec

from engine.observe.telemetry.error_codes import codes_in
from engine.observe.telemetry.levels import is_error_level, severity_of, severity_of_number
from engine.observe.telemetry.stacks import innermost_first, truncate_stack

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
"""Fields that only some loggers use for the level. They are checked last."""
SYSLOG_LEVELS = ("severity", "priority", "syslog.severity", "syslog.severity.code")
"""Fields whose numeric values are syslog severities. In GELF, ``level`` is one too."""
PYTHON_LEVELS = ("levelno", "record.level.no", "level_number")
"""Fields whose numeric values are Python levels, which are ten below those of bunyan and pino."""
EXCEPTION_FIELDS = (
    *("exception", "exception.type", "exc_type", "error.type", "exc_info", "stack_trace", "stack"),
    *("@x", "err.stack", "error.stack_trace"),
)
"""Field names for an exception. Case is ignored, and a dot denotes a nested object.

These names and those above come from zap, logrus, bunyan, pino, structlog, loguru, tracing,
Serilog, .NET, GELF, ECS, MongoDB, Monolog, PostgreSQL's ``jsonlog``, Windows events and Docker's
log files.
"""
STACKS = ("exception.stacktrace", "stacktrace", "error.stack", "traceback", "backtrace")
"""Further field names for a stack trace."""
ERRORS = (
    *("error.message", "exception.message", "err.message", "error", "err", "error_message"),
    *("fields.error", "fields.err", "record.exception.value", "attr.error", "attr.message"),
    *("attr.message.msg", "attr.error.errmsg"),
)
"""Field names for an error message."""
_CODE_FORMS = {
    **dict.fromkeys(("code", "cause.code"), "code {}"),
    "sqlstate": "SQLSTATE {}",
    # An error's own ``status`` is the one that the service sends.
    "response.status": "request failed with status {}",
}
"""The fields of an error object that hold its code, each with a form that ``codes_in`` reads."""
MAX_CODE_CHARACTERS = 48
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
"""Severities by syslog number (RFC 5424), from 0 (emergency) to 7 (debug). GELF uses them too."""
_SCALES_BY_FIELDS = (
    (frozenset({"short_message"}), SYSLOG_SEVERITIES),
    (frozenset({"reqid", "remoteaddr"}), ("debug", "info", "warning", "error", "critical")),
)
"""Scales for small level numbers, selected by the logger's other fields: GELF, Nextcloud, ownCloud."""
_HEADS = frozenset(
    (*MESSAGES, *LEVELS, "at", "time", "ts", "t", "timestamp", "date", "caller", "logger", "source")
)
"""Keys that loggers write at the start of a ``key=value`` line."""
_TIMES = frozenset({"time", "ts", "t", "timestamp"})
MAX_EXCEPTION_CHARACTERS = 200
"""Maximum number of characters of an exception that are appended to the message."""
MAX_NESTING = 2
"""Maximum depth to which nested lines and objects are unpacked."""

_PAIR = re.compile(r'\s*([A-Za-z@][\w.@-]*)=("(?:[^"\\]|\\.)*"|[^\s"]*)(?=\s|$)')
_ESCAPED = re.compile(r'\\(["\\])')


def structured_message(line: str, nested: int = MAX_NESTING) -> str:
    """Return the message of a JSON or ``key=value`` log line, prefixed with ``ERROR:`` for an error.

    Any other line is returned unchanged.
    """
    start = line.lstrip()[:1]
    found = fields_in(line) if start == "{" else pairs_in(line) if "=" in line else {}
    if not found:
        return line
    message_text = first_text(found, MESSAGES)
    thrown = exception_in(found)
    if not (message_text or thrown):
        return line
    inner = structured_message(message_text.rstrip(), nested - 1) if nested > 1 else message_text
    if thrown:
        inner = f"{inner} [{thrown[:MAX_EXCEPTION_CHARACTERS]}]"
    return f"ERROR: {inner}" if is_error_level(severity_of(level_in(found))) else inner


def first_text(found: Mapping[str, object], names: tuple[str, ...]) -> str:
    """Return the first of the named fields that is a non-empty string, or an empty string."""
    texts = (found.get(name) for name in names)
    return next((text for text in texts if isinstance(text, str) and text), "")


def level_in(found: Mapping[str, object]) -> str:
    """Return a line's level word, converting a numeric level if necessary, or "" if it has none."""
    # Prefer a word to a number, because numeric scales differ between loggers.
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
    """Return an integer or a string of digits as an integer, or else None."""
    if isinstance(value, str) and value.isascii() and value.isdigit() and len(value) < 6:
        return int(value)
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def exception_in(found: Mapping[str, object]) -> str:
    """Return the exception's type, its message or both from a line's fields; "" if there is none."""
    thrown = innermost_first(first_text(found, EXCEPTION_FIELDS))
    words = first_text(found, ERRORS)
    # A wrapper's message must not displace the cause that its trace names.
    if words and words not in thrown and not codes_in(thrown):
        thrown = f"{thrown}: {words}" if thrown and "\n" not in thrown else words
    return with_code(thrown, found)


def with_code(error: str, found: Mapping[str, object]) -> str:
    """Append to an error's text the code that only a field of its log line has."""
    for name, form in _CODE_FORMS.items() if error else ():
        value = found.get(f"err.{name}") or found.get(f"error.{name}")
        code = form.format(value)[:MAX_CODE_CHARACTERS] if isinstance(value, str | int) else ""
        if code and codes_in(f"({code})") and not codes_in(error):
            return f"{error} ({code})"
    return error


def stack_in(found: Mapping[str, object]) -> str:
    """Return the stack trace in a line's fields; empty if no field has one."""
    texts = (found.get(name) for name in (*EXCEPTION_FIELDS, *STACKS))
    return next(filter(None, (truncate_stack(it) for it in texts if isinstance(it, str))), "")


def fields_in(line: str) -> Mapping[str, object]:
    """Return the fields of a JSON object by lower-case name, or none if ``line`` is not an object.

    Fields of nested objects are named ``outer.inner``.
    """
    try:
        # msgspec rejects a subclass of str, which the message of an outer JSON line is.
        found = msgspec.json.decode(str(line), type=dict[str, object])
    except msgspec.DecodeError, UnicodeEncodeError, RecursionError:
        return {}
    fields: dict[str, object] = {}
    _flatten(found, "", MAX_NESTING, fields)
    return fields


def _flatten(
    found: Mapping[str, object], prefix: str, nested: int, fields: dict[str, object]
) -> None:
    for name, value in found.items():
        key_path = prefix + name.lower()
        if isinstance(value, dict) and nested:
            _flatten(value, f"{key_path}.", nested - 1, fields)
        else:
            fields.setdefault(key_path, value)


def pairs_in(line: str) -> Mapping[str, object]:
    """Return the logger's ``key=value`` pairs at the start of ``line``."""
    found: dict[str, object] = {}
    end = 0
    while (pair := _PAIR.match(line, end)) is not None and pair[1].lower() in _HEADS:
        end = pair.end()
        found.setdefault(pair[1].lower(), _unquoted(pair[2]))
    if found.keys() & _TIMES and not found.keys() & LEVELS:
        return _behind_context(line, end) | found
    return found


def _behind_context(line: str, end: int) -> dict[str, object]:
    """Return the logger's ``key=value`` fields in ``line`` after the offset ``end``.

    This handles lines that have other fields between the timestamp and the level. A line that is
    not all pairs, or repeats a key, may contain user input and gives no fields.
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
