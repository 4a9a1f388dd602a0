"""What the body of a response must contain, for probes, health checks and flows. No I/O."""

import codecs
import hashlib
import html
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec

MAX_BODY_BYTES = 1 << 20
"""How much of a body is examined, after decompression."""
TEXT_MISSING = "the expected text is missing from the response"
TEXT_PRESENT = "the response contains a text that must be absent"
NOT_JSON = "the response is not JSON"
JSON_DIFFERS = "a JSON field does not have the expected value"
REASONS = (TEXT_MISSING, TEXT_PRESENT, NOT_JSON, JSON_DIFFERS)

_DECLARED_CHARSET = re.compile(rb"""(?:charset|encoding)\s*=\s*["']?([\w-]{1,40})""", re.IGNORECASE)
_BYTE_ORDER_MARKS = {
    codecs.BOM_UTF8: "utf-8-sig",
    codecs.BOM_UTF16_LE: "utf-16",
    codecs.BOM_UTF16_BE: "utf-16",
}


class Mismatch(NamedTuple):
    """An expectation that a body does not meet."""

    reason: str
    """One of ``REASONS``."""
    expected: str = ""
    """The text or the JSON path from the settings. It is never taken from the response."""


class BodyExpectation(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What the first MiB of a healthy response contains. All conditions must hold."""

    text: str | tuple[str, ...] = ()
    """A text, or a list of texts, that the body must contain. Case matters."""
    absent_text: str | tuple[str, ...] = ()
    """A text, or a list of texts, that the body must not contain."""
    json: dict[str, Any] = {}
    """The values that the JSON body must contain, keyed by a path such as ``checks.db.status`` or ``nodes.0.up``."""

    def __post_init__(self) -> None:
        """Require at least one condition, and values that can be compared."""
        if not (self.text or self.absent_text or self.json):
            raise ValueError('expect has no condition. Use one like expect = { text = "Welcome" }')
        for key, texts in (("text", self.text), ("absent_text", self.absent_text)):
            if not all(map(str.strip, _each(texts))):
                raise ValueError(f"{key}: a text is empty. Remove it")
        for path, value in _leaves(self.json):
            if not isinstance(value, str | int | float):
                raise ValueError(
                    f"json: the value of {path!r} is not a string, a number or a boolean. "
                    'Compare one field, as in json = { "nodes.0.status" = "UP" }'
                )

    def mismatch(self, body: str) -> Mismatch | None:
        """Return the first condition that ``body`` does not meet, or None."""
        for text in _each(self.absent_text):
            if _contains(body, text):
                return Mismatch(TEXT_PRESENT, text)
        for text in _each(self.text):
            if not _contains(body, text):
                return Mismatch(TEXT_MISSING, text)
        if self.json and (document := parse_json(body)) is not None:
            for path, expected in _leaves(self.json):
                found = json_value(document, path)
                if found != expected or isinstance(found, bool) != isinstance(expected, bool):
                    return Mismatch(JSON_DIFFERS, path)
        elif self.json:
            return Mismatch(NOT_JSON)
        return None


def check_key(url: str, expect: BodyExpectation | None) -> str:
    """Return the name under which a check's first success is recorded.

    A changed expectation makes a new check, so that a typing error in it opens no incident.
    """
    if expect is None:
        return url
    return f"{url} expecting {hashlib.sha256(msgspec.json.encode(expect)).hexdigest()[:16]}"


def decode_body(body: bytes, charset: str | None) -> str:
    """Decode a body by its byte order mark, the header's ``charset``, its own declaration or UTF-8."""
    marked = next((it for mark, it in _BYTE_ORDER_MARKS.items() if body.startswith(mark)), None)
    declared = _DECLARED_CHARSET.search(body[:1_024])
    name = marked or charset or (declared[1].decode() if declared else "utf-8")
    try:
        codec = codecs.lookup(name).name
        # Browsers read Latin-1 as Windows-1252. Punycode takes quadratic time.
        codec = {"iso8859-1": "cp1252", "punycode": "utf-8"}.get(codec, codec)
        return body.decode(codec, errors="replace")
    except LookupError, ValueError:
        return body.decode(errors="replace")


def parse_json(body: str) -> object:
    """Return the JSON document in ``body``, or None if there is none."""
    try:
        return msgspec.json.decode(body)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return None


def json_value(document: object, path: str) -> object:
    """Return the value at a path such as ``nodes.0.up`` or ``$.nodes[0].up``, or None."""
    parts = re.sub(r"\[(\d+)\]", r".\1", path).removeprefix("$.").removeprefix(".").split(".")
    while parts:
        if isinstance(document, list):
            document = {str(index): it for index, it in enumerate(document)}
        if not isinstance(document, dict):
            return None
        # A key may itself contain dots.
        count = next((n for n in range(len(parts), 0, -1) if ".".join(parts[:n]) in document), 1)
        document, parts = document.get(".".join(parts[:count])), parts[count:]
    return document


def _contains(body: str, text: str) -> bool:
    return text in body or ("&" in body and text in html.unescape(body))


def _each(texts: str | tuple[str, ...]) -> tuple[str, ...]:
    return (texts,) if isinstance(texts, str) else texts


def _leaves(table: Mapping[str, object], prefix: str = "") -> Iterator[tuple[str, object]]:
    """Yield each path with its value. TOML turns a key with unquoted dots into nested tables."""
    for key, value in table.items():
        if isinstance(value, dict) and value:
            yield from _leaves(value, f"{prefix}{key}.")
        else:
            yield prefix + key, value
