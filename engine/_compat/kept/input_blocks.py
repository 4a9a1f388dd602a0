"""Encodes a list of inputs as a block. The journal now uses ``BlockBuilder``. No I/O."""

import struct
import zlib
from collections.abc import Sequence

import msgspec

from engine.recording.inputs import StoredInput


def encode_block(inputs: Sequence[StoredInput]) -> bytes:
    """Return ``inputs`` as one block of a journal file."""
    compressed = zlib.compress(msgspec.msgpack.encode(inputs), 1)
    return struct.pack(">I", len(compressed)) + compressed
