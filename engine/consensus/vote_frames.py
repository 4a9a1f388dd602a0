"""On-disk format of the vote log: length-prefixed, checksummed groups of records. No I/O.

A group consists of its length, a CRC-32 and the encoded records. Only the last group can be partly
written, and the replica never acted on such a group. Corruption anywhere else is an error.
``vote_log`` handles the file itself.
"""

import zlib
from collections.abc import Sequence

import msgspec

from engine.consensus.effects import AnyRecord, StableCheckpointRecord
from engine.core.codec import encode

MAGIC = b"incident-commander votes 1\n"
GROUP_HEADER_BYTES = 8
"""Size of each group's header: length and CRC-32."""

_decoder = msgspec.msgpack.Decoder(tuple[AnyRecord, ...])


class VoteGroupCorrupt(ValueError):
    """A group of records in the vote log is corrupt, and is not just an interrupted last write.

    ``position`` is its byte offset.
    """

    def __init__(self, position: int) -> None:
        super().__init__(f"damaged at byte {position}")
        self.position = position


def encode_record_group(records: Sequence[AnyRecord]) -> bytes:
    """Encode ``records`` for one write to the vote log, preceded by their length and checksum."""
    group = encode(tuple(records))
    return len(group).to_bytes(4, "big") + zlib.crc32(group).to_bytes(4, "big") + group


def encode_replacing_group(records: Sequence[AnyRecord]) -> bytes:
    """Encode a compacted log as one group that takes the place of all earlier ones.

    A copy of its stable checkpoint marks it. In any other group, that record is alone.
    """
    marker = next(it for it in records if isinstance(it, StableCheckpointRecord))
    return encode_record_group((marker, *records))


def parse_vote_log(data: bytes) -> tuple[tuple[AnyRecord, ...], int]:
    """Parse the contents of a vote log file. Return its records and the length of the intact part.

    ``data`` must start with ``MAGIC``. A partly written group of records at the end is ignored.

    Raises:
        VoteGroupCorrupt: A group other than the last is corrupt.
    """
    records: list[AnyRecord] = []
    position = len(MAGIC)
    while position + GROUP_HEADER_BYTES <= len(data):
        length = int.from_bytes(data[position : position + 4], "big")
        checksum = int.from_bytes(data[position + 4 : position + 8], "big")
        end = position + GROUP_HEADER_BYTES + length
        if end > len(data):
            break
        group = data[position + GROUP_HEADER_BYTES : end]
        # After a crash, a file can end in zeros, which look like empty groups.
        if not group or zlib.crc32(group) != checksum:
            if end == len(data) or not any(data[position:]):
                break
            raise VoteGroupCorrupt(position)
        decoded = _decoder.decode(group)
        if len(decoded) > 1 and isinstance(decoded[0], StableCheckpointRecord):
            records = list(decoded[1:])
        else:
            records.extend(decoded)
        position = end
    return tuple(records), position
