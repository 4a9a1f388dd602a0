"""Canonical encoding (MessagePack through msgspec) and SHA-256 digests.

A struct has exactly one valid encoding. ``decode`` rejects input that does not encode back to the same bytes.
"""

import hashlib
import struct
from collections.abc import Callable
from typing import Any

import msgspec

from engine.core.types import Digest, Signed

MAX_FRAME_BYTES = 1 << 20
"""Larger input is rejected without decoding."""

_length_of = struct.Struct(">Q").pack
_encoder = msgspec.msgpack.Encoder(order="deterministic")
_readers: dict[Any, Callable[[bytes], Any]] = {}

NO_DIGEST = Digest(bytes(32))
"""All-zero placeholder for an absent digest."""


class Malformed(ValueError):
    """The input is invalid, for example bytes that are not the canonical encoding of the expected type."""


encode: Callable[[Any], bytes] = _encoder.encode
"""Return the canonical encoding of any msgspec value."""


def make_decoder[T](kind: type[T]) -> Callable[[bytes], T]:
    """Return a faster equivalent of ``decode`` for one type, for use in hot paths.

    ``kind`` may be a union of tagged structs.
    """
    decoder: msgspec.msgpack.Decoder[T] = msgspec.msgpack.Decoder(kind)
    from_bytes, to_bytes = decoder.decode, _encoder.encode
    name = getattr(kind, "__name__", kind)

    def read(data: bytes) -> T:
        if len(data) > MAX_FRAME_BYTES:
            raise Malformed(f"{len(data)} bytes exceed the limit of {MAX_FRAME_BYTES}")
        try:
            value = from_bytes(data)
        except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
            raise Malformed(str(error)) from None
        if to_bytes(value) != data:
            raise Malformed(f"not the canonical encoding of {name}")
        return value

    return read


def make_signed_decoder[T](kind: type[T]) -> Callable[[bytes], T]:
    """Return a function that decodes the payload of a signed message as the type ``kind``.

    The function does not verify the signature. It rejects non-canonical encodings of both envelope
    and payload, as ``make_decoder`` does, and is faster than decoding them separately.
    """
    read_signed = msgspec.msgpack.Decoder(Signed).decode
    decoder: msgspec.msgpack.Decoder[T] = msgspec.msgpack.Decoder(kind)
    from_bytes, to_bytes = decoder.decode, _encoder.encode
    name = getattr(kind, "__name__", kind)

    def read(data: bytes) -> T:
        if len(data) > MAX_FRAME_BYTES:
            raise Malformed(f"{len(data)} bytes exceed the limit of {MAX_FRAME_BYTES}")
        try:
            payload = read_signed(data).payload
            value = from_bytes(payload)
        except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
            raise Malformed(str(error)) from None
        # The canonical envelope is the shortest one, and no envelope adds fewer than 69 bytes, so
        # checking its length is enough.
        around = len(data) - len(payload)
        if (around != 69 and around != _envelope_bytes(payload)) or to_bytes(value) != payload:
            raise Malformed(f"not the canonical encoding of a signed {name}")
        return value

    return read


def _envelope_bytes(payload: bytes) -> int:
    """Return how many bytes the signature and its framing add to ``payload`` in a signed message."""
    size = len(payload)
    return 69 if size < 1 << 8 else 70 if size < 1 << 16 else 72


def split_signed(signed: bytes) -> tuple[bytes, bytes]:
    """Split an encoded signed message into its payload and its signature.

    The encoding must already have been validated. It is canonical and the signature has 64 bytes,
    so both offsets follow from the length.
    """
    size = len(signed)  # A longer payload has a longer length prefix.
    start = 3 if size < 69 + (1 << 8) else 4 if size < 70 + (1 << 16) else 6
    return signed[start:-66], signed[-64:]


def decode[T](data: bytes, kind: type[T]) -> T:
    """Decode ``data``, which must be the canonical encoding of a value of type ``kind``.

    Raises:
        Malformed: The data is too long, not MessagePack, of another type, or not canonical.
    """
    read = _readers.get(kind)
    if read is None:
        read = _readers[kind] = make_decoder(kind)
    value: T = read(data)
    return value


def digest_of(domain: str, *parts: bytes) -> Digest:
    """Return the SHA-256 hash of ``parts``, labelled with ``domain``, the name of the hash's purpose.

    The label and each part are prefixed with their length, so different purposes or splits never
    hash the same bytes.
    """
    return make_digester(domain)(*parts)


def make_digester(domain: str, *first: bytes) -> Callable[..., Digest]:
    """Return a SHA-256 hash function for a fixed purpose label (``domain``) and fixed leading parts.

    The function takes the remaining parts and gives the same result as ``digest_of``. The common
    prefix is hashed only once.
    """
    begun = hashlib.sha256()
    for part in (domain.encode(), *first):
        begun.update(_length_of(len(part)) + part)

    def digest(*parts: bytes) -> Digest:
        hasher = begun.copy()
        for part in parts:
            hasher.update(_length_of(len(part)) + part)
        return Digest(hasher.digest())

    return digest


def encoded_fields(value: msgspec.Struct) -> dict[str, Any]:
    """Return the fields of ``value`` by the names under which they are signed, stored and sent."""
    return dict(zip(value.__struct_encode_fields__, msgspec.structs.astuple(value), strict=True))
