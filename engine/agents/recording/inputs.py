"""The inputs of one agent, and their encoding in compressed blocks. No I/O.

A journal file is a sequence of blocks. Each block has a four-byte length, followed by MessagePack
that is compressed with zlib. The MessagePack is a list of ``[time, kind, value]``.
"""

import struct
import zlib
from collections.abc import Iterator

import msgspec

from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    AlertObservation,
    ChangesObservation,
    ChecksObservation,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    RelayMarker,
    ServiceMetricsObservation,
    StatusObservation,
    TargetObservation,
    UsageObservation,
)

MAX_BLOCK_BYTES = 4 << 20
"""The limit on the size of one block before compression."""
_LENGTH = struct.Struct(">I")


class EntryApplied(msgspec.Struct, frozen=True):
    """The agent applied a ledger entry."""

    number: int


class TelemetryReset(msgspec.Struct, frozen=True):
    """The agent started with no telemetry, because its process began or the wall clock jumped."""


class InputsDropped(msgspec.Struct, frozen=True):
    """Inputs are missing here, because they arrived faster than the journal's limit allows."""

    count: int


RawRecord = MetricPoint | LogRecord | TraceSpan
Input = Observation | RawRecord | EntryApplied | TelemetryReset | InputsDropped

INPUT_TYPES: dict[str, type[Input]] = {
    "link": LinkObservation,
    "service": ServiceMetricsObservation,
    "health": HealthObservation,
    "status": StatusObservation,
    "log-count": LogObservation,
    "alert": AlertObservation,
    "usage": UsageObservation,
    "missed": MissedScrape,
    "relay": RelayMarker,
    "checks": ChecksObservation,
    "changes": ChangesObservation,
    "target": TargetObservation,
    "metric": MetricPoint,
    "log": LogRecord,
    "span": TraceSpan,
    "entry": EntryApplied,
    "reset": TelemetryReset,
    "dropped": InputsDropped,
}
"""The type of each kind of input. Stored recordings contain these names, so they never change."""
_KINDS = {kind: name for name, kind in INPUT_TYPES.items()}
_DECODERS = {name: msgspec.msgpack.Decoder(kind) for name, kind in INPUT_TYPES.items()}
_encode = msgspec.msgpack.Encoder().encode


class StoredInput(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One encoded input, with the Unix time in milliseconds at which the agent received it."""

    at_ms: int
    kind: str
    value: msgspec.Raw

    @classmethod
    def of(cls, at_ms: int, received: Input) -> StoredInput:
        """Encode an input."""
        return cls(at_ms, _KINDS[type(received)], msgspec.Raw(_encode(received)))

    def decode(self) -> Input:
        """Return the input.

        Raises:
            DecodeError: This release cannot read the input.
        """
        if self.kind not in _DECODERS:
            raise msgspec.ValidationError(f"unknown kind of input {self.kind[:40]!r}")
        return _DECODERS[self.kind].decode(self.value)


_BLOCK = msgspec.msgpack.Decoder(list[StoredInput])


class BlockBuilder:
    """Collects inputs for one block in a single buffer, which is far smaller than an object for each."""

    def __init__(self) -> None:
        self._items = bytearray()
        self.count = 0
        self.first_ms = 0

    @property
    def size(self) -> int:
        """The bytes of the inputs before compression."""
        return len(self._items)

    def add(self, at_ms: int, received: Input) -> None:
        """Append an input, or raise ``UnicodeEncodeError`` or ``OverflowError`` and change nothing."""
        self._items += _encode((at_ms, _KINDS[type(received)], received))
        if not self.count:
            self.first_ms = at_ms
        self.count += 1

    def encode(self) -> bytes:
        """Return the inputs as one block of a journal file."""
        # MessagePack encodes None in one byte, so this leaves the header of a list of this length.
        header = _encode([None] * self.count)[: -self.count or None]
        stream = zlib.compressobj(1)
        compressed = stream.compress(header) + stream.compress(self._items) + stream.flush()
        return _LENGTH.pack(len(compressed)) + compressed


def decode_blocks(content: bytes) -> Iterator[StoredInput]:
    """Yield the inputs in a journal file, up to its end or its first incomplete or damaged block."""
    offset = 0
    while offset + _LENGTH.size <= len(content):
        start = offset + _LENGTH.size
        offset = start + _LENGTH.unpack_from(content, offset)[0]
        try:
            block = zlib.decompressobj().decompress(content[start:offset], 2 * MAX_BLOCK_BYTES)
            yield from _BLOCK.decode(block)
        except zlib.error, msgspec.DecodeError:
            return
