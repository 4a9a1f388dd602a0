"""Decoding of untrusted JSON with limits on the number of values and on nesting. No I/O.

A limit on bytes does not bound memory: an empty list is two bytes of JSON and sixty in memory.
Values are therefore counted before decoding. Each network reader sets a limit far above what real
senders need.
"""

import gc
from collections.abc import Generator
from contextlib import contextmanager

import msgspec

from engine.core.codec import Malformed

MAX_DEPTH = 64
"""Maximum nesting of arrays and objects. Real documents have about a dozen levels."""


class JsonLimitExceeded(Malformed):
    """The input exceeds a limit, whether or not it is valid JSON. The message gives the limit."""


_NON_STRUCTURAL_BYTES = bytes(set(range(256)) - set(b'[]{},"'))
_BRACKETS = bytes.maketrans(b"{}", b"[]")


def check(data: bytes, max_values: int, max_depth: int = MAX_DEPTH) -> None:
    """Reject JSON data that is too large or too deeply nested. The JSON syntax is not checked.

    Raises:
        JsonLimitExceeded: The number of values or of nesting levels exceeds its given limit.
    """
    begun = data.count(b"[") + data.count(b"{")
    if begun <= max_depth and begun + data.count(b",") <= max_values:
        return
    signs = _structural_bytes(data)
    values = signs.count(b",") + signs.count(b"[") + signs.count(b"{")
    if values > max_values:
        raise JsonLimitExceeded(f"{values:,} values exceed the limit of {max_values:,}")
    # Each round removes the innermost pairs of brackets, which is one level of nesting.
    brackets = signs.translate(_BRACKETS, b",")
    for _ in range(max_depth):
        brackets = brackets.replace(b"[]", b"")
        if b"[]" not in brackets:
            break
    if b"[]" in brackets or len(brackets) > max_depth:
        raise JsonLimitExceeded(f"the JSON is nested more than {max_depth} levels deep")


def _structural_bytes(data: bytes) -> bytes:
    """Return the commas and brackets of ``data`` that are outside strings."""
    if b"\\" in data:
        data = data.replace(b"\\\\", b"").replace(b'\\"', b"")
    # Two adjacent quotes have no comma or bracket between them, so the pair can be dropped.
    signs = data.translate(None, _NON_STRUCTURAL_BYTES).replace(b'""', b"")
    return b"".join(signs.split(b'"')[::2]) if b'"' in signs else signs


@contextmanager
def gc_paused() -> Generator[None]:
    """Disable the garbage collector while many objects are created.

    Decoded values contain no cycles. Without collection, decoding takes half the time and scales
    linearly with the input.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def read[T](data: bytes | str, kind: type[T], max_values: int, max_depth: int = MAX_DEPTH) -> T:
    """Decode JSON data as a value of the given type, with limits on size and nesting.

    Raises:
        JsonLimitExceeded: The number of values or of nesting levels exceeds its given limit.
        Malformed: The data is not JSON or does not match the type.
    """
    if isinstance(data, str):
        data = data.encode(errors="replace")
    check(data, max_values, max_depth)
    try:
        with gc_paused():
            return msgspec.json.decode(data, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(str(error)) from None
