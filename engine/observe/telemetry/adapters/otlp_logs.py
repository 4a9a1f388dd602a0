"""Conversion of OTLP log records: message, severity and exception. No I/O.

OTLP has a field for each of these, but collectors and logging bridges also put them in attributes,
in a map body or in the text. All these locations are searched, using the common loggers' field
names.
"""

import re
from collections.abc import Container, Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

from engine.observe.telemetry.adapters.log_lines import MAX_LINE_BYTES, LogReader
from engine.observe.telemetry.adapters.otlp_attributes import seconds_of, text_of
from engine.observe.telemetry.adapters.otlp_spans import MAX_SPAN_ATTRIBUTES
from engine.observe.telemetry.adapters.series import Unusable
from engine.observe.telemetry.levels import is_error_level, severity_of
from engine.observe.telemetry.records import MAX_BODY, LogRecord, Record
from engine.observe.telemetry.stacks import truncate_stack, without_frames
from engine.observe.telemetry.structured import (
    ERRORS,
    EXCEPTION_FIELDS,
    LEVELS,
    MAX_NESTING,
    MESSAGES,
    PYTHON_LEVELS,
    SYSLOG_LEVELS,
    exception_in,
    first_text,
    level_in,
    stack_in,
)

if TYPE_CHECKING:
    from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
    from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord as OtlpLog


MAX_UNCLEAR = 64
"""Maximum number of lines without a recognizable level that are reported per request."""
TRACE_BYTES = 16
_STACK = "exception.stacktrace"
_WANTED_ATTRIBUTES = frozenset(
    (*MESSAGES, *LEVELS, *SYSLOG_LEVELS, *PYTHON_LEVELS, *EXCEPTION_FIELDS, *ERRORS, _STACK)
)
"""The log record attributes that are read."""
_OUTER = frozenset(
    name[:end] for name in _WANTED_ATTRIBUTES for end, sign in enumerate(name) if sign == "."
)
"""Attributes that may be maps containing one of the attributes that are read."""
_NON_MESSAGES = frozenset(["true", "false", "<array>", "<bytes>"])
_SEVERITIES = ((21, "critical"), (17, "error"), (13, "warning"), (9, "info"), (0, "debug"))
_FIRST_CAUSE = re.compile(
    # The JVM and .NET print the root cause last; Python prints it first.
    r"(?:^Caused by: |^ ?---> )(?P<last>[^\n]{1,500})"
    r"|^(?P<first>\S[^\n]{0,500})\n\nThe above exception was the direct cause",
    re.MULTILINE,
)


@lru_cache(maxsize=64)
def _severity(number: int) -> str:
    return next(word for min_number, word in _SEVERITIES if number >= min_number)


def log_of(service: str, row: OtlpLog, reader: LogReader, unclear: list[str]) -> list[Record]:
    """Convert one OTLP log record. ``reader`` infers the severity of records that have none.

    Raises:
        Unusable: The record has no service, timestamp or message.
    """
    at_ns = row.time_unix_nano or row.observed_time_unix_nano
    attributes = _flatten_attributes(row.attributes, _WANTED_ATTRIBUTES)
    text = row.body.string_value
    body_fields = {} if text else _flatten_attributes(row.body.kvlist_value.values)
    body = (
        text
        or _body_text(row.body, body_fields)
        or first_text(attributes, MESSAGES)
        or row.event_name
    )
    fields = attributes | body_fields
    thrown = _exception_text(fields, body) if fields else ""
    if not service or not at_ns or not (body or thrown):
        raise Unusable("a log record without service, time or body")
    at_s = seconds_of(at_ns)
    if row.severity_number:
        severity = _severity(row.severity_number)
    else:
        severity = severity_of(row.severity_text) or severity_of(level_in(fields))
    if not severity:
        # A file collector forwards raw lines, and may report "stderr" as the severity.
        line = reader.read(body[:MAX_LINE_BYTES].encode(errors="replace"), at_s)
        severity, body = (line.severity, line.body) if line is not None else ("info", body)
        if reader.is_unclear and thrown:
            severity = "error"
        elif reader.is_unclear and len(unclear) < MAX_UNCLEAR:
            unclear.append(body[:MAX_BODY])
    stack = stack_in(fields) or truncate_stack(body) if is_error_level(severity) else ""
    body = without_frames(body)
    if thrown:
        body = f"{body} [{thrown}]" if body else thrown
    trace_id = row.trace_id[:TRACE_BYTES].hex()
    return [LogRecord(at_s, service, severity, body[:MAX_BODY], trace_id, stack)]


def _exception_text(fields: Mapping[str, str], body: str) -> str:
    """Return the exception in a log record's ``fields`` and its root cause, as text.

    Text that the log message ``body`` already contains is omitted.
    """
    new = {key: it for key, it in fields.items() if it not in body and it not in _NON_MESSAGES}
    thrown = exception_in(new)
    stack = fields.get(_STACK, "")[:MAX_LINE_BYTES]
    causes = list(_FIRST_CAUSE.finditer(stack))
    cause = (causes[0]["first"] or causes[-1]["last"] or "").strip() if causes else ""
    if not cause or cause in thrown or cause in body:
        return thrown
    return f"{thrown}; caused by {cause}" if thrown else cause


def _body_text(body: AnyValue, fields: Mapping[str, str]) -> str:
    """Return a log body as text: a map's message field, or a list's items joined by spaces."""
    if body.WhichOneof("value") == "array_value":
        return " ".join(text_of(value) for value in body.array_value.values[:MAX_SPAN_ATTRIBUTES])
    if body.WhichOneof("value") != "kvlist_value":
        return text_of(body)
    pairs = " ".join(f"{key}={value}" for key, value in fields.items())
    return first_text(fields, MESSAGES) or pairs


def _flatten_attributes(
    pairs: Sequence[KeyValue],
    wanted: Container[str] | None = None,
    prefix: str = "",
    nested: int = MAX_NESTING,
) -> dict[str, str]:
    """Return OTLP attributes as a flat dict of strings, keyed by lower-case name.

    Only the first ``MAX_SPAN_ATTRIBUTES`` are read, optionally limited to certain names
    (``wanted``). Attributes of nested maps are named ``outer.inner``.
    """
    found: dict[str, str] = {}
    for pair in pairs[:MAX_SPAN_ATTRIBUTES]:
        name = prefix + pair.key.lower()
        if wanted is not None and name not in wanted and name not in _OUTER:
            continue  # Skip early: most attributes are irrelevant, and reading values is slow.
        if nested and pair.value.WhichOneof("value") == "kvlist_value":
            found |= _flatten_attributes(
                pair.value.kvlist_value.values, wanted, f"{name}.", nested - 1
            )
        elif wanted is None or name in wanted:
            found[name] = text_of(pair.value)
    return found
