"""A cheap estimate of how many nested messages an OTLP protobuf request has. No I/O.

It is an upper bound that is computed before decoding. A part (span, point, attribute or value) can
be two bytes on the wire but a hundred in memory, so a compressed kilobyte could exhaust a machine's
memory. Source: Protocol Buffers documentation, "Encoding".
"""

from functools import lru_cache

from google.protobuf.descriptor import Descriptor

_SIZED = 2
"""Wire type of length-delimited fields, which all nested messages use."""
_LAST, _MORE = 0x7F, 0x80


def max_parts_in(body: bytes, kind: Descriptor) -> int:
    """Return an upper bound on the number of nested messages in a request of type ``kind``.

    Each starts with one of ten tag bytes. These bytes also occur elsewhere, so the true count is
    typically a third to a half of the result. An exact count would take longer than decoding.
    """
    return len(body) - len(body.translate(None, _first_bytes(kind)))


@lru_cache(maxsize=8)
def _first_bytes(kind: Descriptor) -> bytes:
    """Return the tag bytes that can start a nested message of ``kind``, at any depth."""
    known, todo, tags = {kind.full_name}, [kind], set[int]()
    while todo:
        for field in todo.pop().fields:
            part = field.message_type
            if part is None:
                continue
            tag = field.number << 3 | _SIZED
            tags.add(tag if tag <= _LAST else tag & _LAST | _MORE)
            if part.full_name not in known:
                known.add(part.full_name)
                todo.append(part)
    return bytes(sorted(tags))
