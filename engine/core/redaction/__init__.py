"""The redactor. No I/O.

Each function removes all that the one before it does, and more. ``rules`` has the forms of secrets
and of personal data. ``values`` and ``prose`` have what is known to be harmless in a setting and in
an error, where everything else is masked.
"""

import json
import re
import unicodedata
from functools import lru_cache

from engine.core.redaction.names import MASK, MIN_SECRET_CHARS
from engine.core.redaction.rules import ADDRESS, Level, apply_rules

__all__ = [
    "ADDRESS",
    "MASK",
    "MAX_CHARACTERS",
    "printable",
    "redact",
    "redact_configuration",
    "redact_example",
    "redact_export",
    "redact_output",
]

MAX_CHARACTERS = 16_384
"""Text from a monitored system is truncated to this length before redaction."""
MAX_CACHED_CHARS = 512
"""With this limit, the cache of texts takes a few MiB at most."""
_JSON_STRING = re.compile(r'("[\w.-]{1,80}" ?: ?)?("[^"\\]*(?:\\.[^"\\]*)*")')
_ESCAPES = re.compile(
    # CSI, OSC and other strings, and two-character sequences (ECMA-48). rsyslog and JSON spell ESC out.
    r"(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]|\x1b[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)?|\x1b[@-~]?"
    r"|(?:#033|\\u001b|\\e|\\x1[bB])\[[\d;]*m"
)
_ENCODED_QUOTE = re.compile(r"&quot;|&#34;|\\x22|\\u0022|%22|[“”]")


def redact_output(text: str) -> str:
    """Return any text that leaves a process without secrets. Names, ids and valid JSON stay."""
    if len(text) <= MIN_SECRET_CHARS:
        return text
    return _output(text) if len(text) <= MAX_CACHED_CHARS else _output.__wrapped__(text)


def redact(text: str) -> str:
    """Return incoming telemetry without secrets and personal data. Ids that only look random stay."""
    return apply_rules(text[:MAX_CHARACTERS], Level.TELEMETRY)


def redact_export(text: str) -> str:
    """Return output for a third party, such as a model, which also gets no personal data."""
    return redact_output(redact(text))


def redact_configuration(line: str) -> str:
    """Return a line of a configuration file without credentials and random keys. Addresses stay."""
    return apply_rules(line[:MAX_CHARACTERS], Level.SETTING)


def redact_example(text: str, level: Level = Level.SCREEN) -> str:
    """Return a log line or a stack trace for a screen. In doubt, this removes too much."""
    # Escapes go first: a colour code may stand between a name and its value.
    return apply_rules(_ENCODED_QUOTE.sub('"', printable(text[:MAX_CHARACTERS])), level)


def printable(text: str) -> str:
    """Return ``text`` without terminal escapes and invisible characters. Newlines stay."""
    if (text := _ESCAPES.sub("", text)).isprintable():
        return text
    kept = (
        it if it == "\n" or it.isprintable() else "" if unicodedata.category(it) == "Cf" else " "
        for it in text
    )
    return "".join(kept)


@lru_cache(maxsize=4_096)
def _output(text: str) -> str:
    try:
        is_json = text[0] in "[{" and bool(json.loads(text))
    except ValueError, RecursionError:
        is_json = False
    return _JSON_STRING.sub(_json_string, text) if is_json else apply_rules(text, Level.OUTPUT)


def _is_labelled_secret(label: str, text: str) -> bool:
    field = label + text.replace('"', "")
    return redact_output(field) != field


def _json_string(match: re.Match[str]) -> str:
    label, text = match[1] or "", json.loads(match[2])
    shown = redact_output(text)
    if label and shown == text and " " not in text and _is_labelled_secret(label, text):
        shown = MASK
    return match[0] if shown == text else label + json.dumps(shown)
