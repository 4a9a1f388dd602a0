"""The other fields of a JSON log line, for people who read the log. No decision uses them. No I/O."""

import re
from collections.abc import Iterator, Mapping

import msgspec

from engine.observe.telemetry.structured import LEVELS, MESSAGES, STACKS, fields_in, first_text

MAX_SOURCE_CHARS = 2_048
"""The fields of a longer line are not shown, because each service's newest lines stay in memory."""
MAX_VALUE_CHARS = 200
_HIDDEN = frozenset(
    (*LEVELS, *MESSAGES, *STACKS, "ts", "time", "timestamp", "t", "@timestamp", "@t", "asctime")
) | {"trace_id", "traceid", "span_id", "spanid", "request_id", "pid", "hostname", "service", "v"}
"""Fields that a log view has as columns, or whose values would keep repeated lines from folding."""
_SECRET_NAME = re.compile(
    "auth|bearer|cookie|credential|jwt|key|pass|pwd|secret|session|signature|token"
    r"|(?<![a-z])(?:card|cv[cv]|t?otp|iban|ssn)(?:_?(?:code|number))?(?![a-z])"
)
KEY_MATERIAL = re.compile(r"\s*[A-Za-z0-9+/]{60,}={0,2}\s*")
"""A line of a PEM file. Redaction recognizes a key only by its header, which is on another line."""
_BARE = re.compile(r'[^\s"=]+')


class StructuredMessage(str):
    """The message of a JSON log line. It is a string, because released callbacks receive one."""

    __slots__ = ("source",)
    source: str
    """The whole line, which is not redacted."""


def with_source(message: str, source: str) -> str:
    """Return ``message`` with the JSON line ``source`` attached, unless that is empty or too long."""
    if not 0 < len(source) <= MAX_SOURCE_CHARS:
        return message
    found = StructuredMessage(message)
    found.source = source
    return found


def source_of(text: str) -> str:
    """Return the JSON line that ``text`` is the message of, or that it is itself; otherwise ""."""
    if isinstance(text, StructuredMessage):
        return text.source
    return text if text.startswith("{") and len(text) <= MAX_SOURCE_CHARS else ""


def with_fields(text: str, source: str) -> str:
    """Return a line's message followed by the fields of ``source``: ``call failed callee=payments``.

    The result still needs redaction.
    """
    fields = fields_in(source)
    message = first_text(fields, MESSAGES) if text.startswith("{") else text
    message = "<secret>" if KEY_MATERIAL.fullmatch(message) else message
    return " ".join((message, *_pairs(fields, message))) if message else text


def _pairs(fields: Mapping[str, object], message: str) -> Iterator[str]:
    for name, value in fields.items():
        if name in _HIDDEN or value == "" or not isinstance(value, str | int | float):
            continue
        if isinstance(value, str) and f"[{value}]" in message:
            continue  # The exception, which the message already ends with.
        if _SECRET_NAME.search(name) or KEY_MATERIAL.fullmatch(str(value)):
            yield f"{name}=<secret>"
        elif isinstance(value, str) and len(value) > MAX_VALUE_CHARS:
            yield f"{name}=…"  # Redaction would not recognize a secret that is cut in two.
        elif isinstance(value, str):
            yield f"{name}={value}" if _BARE.fullmatch(value) else f'{name}="{value}"'
        else:
            yield f"{name}={msgspec.json.encode(value).decode()}"
