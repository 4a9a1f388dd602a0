"""Bundling of the payloads of one event loop iteration into few bus messages. No I/O.

A replica with eight batches in flight sends several payloads to the same peers in one iteration,
and the client's cost per message exceeds its cost for the bytes. Order is preserved within a
subject. Incoming bundles are untrusted, and are limited in bytes and in payloads.
"""

from collections.abc import Iterator
from typing import Annotated

import msgspec

from engine.core.codec import Malformed, encode

MAX_BUNDLE_BYTES = 64 << 10
"""Maximum total size of the payloads in one bundle. A larger payload is sent alone."""
MAX_PAYLOADS = 256

_decoder = msgspec.msgpack.Decoder(
    Annotated[tuple[bytes, ...], msgspec.Meta(max_length=MAX_PAYLOADS)]
)


class PayloadBundler:
    """A queue that combines the outgoing payloads of one event loop iteration, by NATS subject."""

    def __init__(self, max_bytes: int) -> None:
        """Create an empty queue that holds at most the given number of bytes."""
        self._max_bytes = max_bytes
        self._bytes = 0
        self._waiting: dict[str, list[bytes]] = {}

    def put(self, subject: str, payload: bytes) -> bool:
        """Queue an outgoing payload for the next bundled bus message. Return False if the queue is full."""
        if self._bytes + len(payload) > self._max_bytes:
            return False
        self._bytes += len(payload)
        waiting = self._waiting.get(subject)
        if waiting is None:
            self._waiting[subject] = [payload]
        else:
            waiting.append(payload)
        return True

    def take(self) -> Iterator[tuple[str, int, bytes]]:
        """Empty the queue, yielding the subject, payload count and encoded bundle of each message."""
        waiting, self._waiting, self._bytes = self._waiting, {}, 0
        for subject, payloads in waiting.items():
            first = size = 0
            for index, payload in enumerate(payloads):
                size += len(payload)
                if index > first and (size > MAX_BUNDLE_BYTES or index - first == MAX_PAYLOADS):
                    yield subject, index - first, encode(payloads[first:index])
                    first, size = index, len(payload)
            yield subject, len(payloads) - first, encode(payloads[first:])

    def __bool__(self) -> bool:
        return bool(self._waiting)


def split_bundle(data: bytes) -> tuple[bytes, ...]:
    """Split a bus message that bundles several payloads, and return them in order.

    Raises:
        Malformed: The data is not a bundle, or has more than ``MAX_PAYLOADS`` payloads.
    """
    try:
        payloads: tuple[bytes, ...] = _decoder.decode(data)
    except (msgspec.DecodeError, RecursionError) as error:
        raise Malformed(f"invalid message bundle: {error}") from None
    return payloads
