"""OTLP's log records: what each says, how bad that is, and what was thrown (pure).

The protocol has a place for each of these, but collectors and bridges of loggers also write them into
attributes, into a body that is a map, or leave them in the text. So each is looked for wherever it may stand,
by the names that loggers have for it.
"""

import re
from collections.abc import Container, Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

from engine.telemetry.adapters.log_lines import MAX_LINE_BYTES, LogReader
from engine.telemetry.adapters.otlp_attributes import seconds_of, text_of
from engine.telemetry.adapters.otlp_spans import MAX_LOOKED_AT
from engine.telemetry.adapters.series import Unusable
from engine.telemetry.levels import is_loud, severity_of
from engine.telemetry.records import MAX_BODY, LogRecord, Record
from engine.telemetry.stacks import stack_within_limit, without_frames
from engine.telemetry.structured import (
    ERRORS,
    LEVELS,
    MESSAGES,
    NESTED,
    PYTHON_LEVELS,
    SYSLOG_LEVELS,
    THROWN,
    first_text,
    level_in,
    stack_in,
    thrown_in,
)

if TYPE_CHECKING:
    from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
    from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord as OtlpLog

__all__ = ["log_of"]

MOST_UNCLEAR = 64
"""Lines without a level that are told of, of one request."""
TRACE_BYTES = 16
_STACK = "exception.stacktrace"
_LOOKED_FOR = frozenset(
    (*MESSAGES, *LEVELS, *SYSLOG_LEVELS, *PYTHON_LEVELS, *THROWN, *ERRORS, _STACK)
)
"""Attributes of a line that are read."""
_OUTER = frozenset(
    name[:end] for name in _LOOKED_FOR for end, sign in enumerate(name) if sign == "."
)
"""Those that may be maps with such attributes in them."""
_NO_WORDS = frozenset(["true", "false", "<array>", "<bytes>"])
_SEVERITIES = ((21, "critical"), (17, "error"), (13, "warning"), (9, "info"), (0, "debug"))
_FIRST_CAUSE = re.compile(
    # The JVM, .NET; Python prints it before what came of it.
    r"(?:^Caused by: |^ ?---> )(?P<last>[^\n]{1,500})"
    r"|^(?P<first>\S[^\n]{0,500})\n\nThe above exception was the direct cause",
    re.MULTILINE,
)


@lru_cache(maxsize=64)
def _severity(number: int) -> str:
    return next(word for least, word in _SEVERITIES if number >= least)


def log_of(service: str, row: "OtlpLog", reader: LogReader, unclear: list[str]) -> list[Record]:
    """The record of one line; ``reader`` reads those whose text alone tells how bad they are.

    Raises:
        Unusable: it lacks its service, a time or words.
    """
    at_ns = row.time_unix_nano or row.observed_time_unix_nano
    told = _said(row.attributes, _LOOKED_FOR)
    text = row.body.string_value
    within = {} if text else _said(row.body.kvlist_value.values)
    body = text or _words(row.body, within) or first_text(told, MESSAGES) or row.event_name
    fields = told | within
    thrown = _thrown(fields, body) if fields else ""
    if not service or not at_ns or not (body or thrown):
        raise Unusable("a log record without service, time or body")
    at_s = seconds_of(at_ns)
    if row.severity_number:
        severity = _severity(row.severity_number)
    else:
        severity = severity_of(row.severity_text) or severity_of(level_in(fields))
    if not severity:
        # A collector that reads files hands lines on as they stand there, and may call stderr a severity.
        line = reader.read(body[:MAX_LINE_BYTES].encode(errors="replace"), at_s)
        severity, body = (line.severity, line.body) if line is not None else ("info", body)
        if reader.is_unclear and thrown:
            severity = "error"
        elif reader.is_unclear and len(unclear) < MOST_UNCLEAR:
            unclear.append(body[:MAX_BODY])
    stack = stack_in(fields) or stack_within_limit(body) if is_loud(severity) else ""
    body = without_frames(body)
    if thrown:
        body = f"{body} [{thrown}]" if body else thrown
    trace_id = row.trace_id[:TRACE_BYTES].hex()
    return [LogRecord(at_s, service, severity, body[:MAX_BODY], trace_id, stack)]


def _thrown(fields: Mapping[str, str], body: str) -> str:
    """What was thrown, as far as ``body`` does not say it, and what that came of."""
    new = {key: it for key, it in fields.items() if it not in body and it not in _NO_WORDS}
    thrown = thrown_in(new)
    stack = fields.get(_STACK, "")[:MAX_LINE_BYTES]
    causes = list(_FIRST_CAUSE.finditer(stack))
    cause = (causes[0]["first"] or causes[-1]["last"] or "").strip() if causes else ""
    if not cause or cause in thrown or cause in body:
        return thrown
    return f"{thrown}; caused by {cause}" if thrown else cause


def _words(body: "AnyValue", fields: Mapping[str, str]) -> str:
    """What a log line says: of a map, which has ``fields``, its message; of a list all of its texts."""
    if body.WhichOneof("value") == "array_value":
        return " ".join(text_of(value) for value in body.array_value.values[:MAX_LOOKED_AT])
    if body.WhichOneof("value") != "kvlist_value":
        return text_of(body)
    pairs = " ".join(f"{key}={value}" for key, value in fields.items())
    return first_text(fields, MESSAGES) or pairs


def _said(
    pairs: "Sequence[KeyValue]",
    wanted: Container[str] | None = None,
    within: str = "",
    nested: int = NESTED,
) -> dict[str, str]:
    """The texts of the first ``pairs`` by their names in small letters; all, or those that are ``wanted``.

    Those of a map within are named ``outer.inner``.
    """
    found: dict[str, str] = {}
    for pair in pairs[:MAX_LOOKED_AT]:
        name = within + pair.key.lower()
        if wanted is not None and name not in wanted and name not in _OUTER:
            continue  # Most are neither, and a look at their values takes the longest.
        if nested and pair.value.WhichOneof("value") == "kvlist_value":
            found |= _said(pair.value.kvlist_value.values, wanted, f"{name}.", nested - 1)
        elif wanted is None or name in wanted:
            found[name] = text_of(pair.value)
    return found
