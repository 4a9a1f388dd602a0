"""Simulated disk for the vote log, using the real byte format and torn writes on a crash."""

from collections.abc import Sequence

from engine.consensus.effects import AnyRecord
from engine.consensus.vote_frames import MAGIC, encode_record_group, parse_vote_log


def torn(records: Sequence[AnyRecord], share: float) -> bytes:
    """Return the bytes left on disk if a crash interrupts the write of the given vote records.

    Only the given fraction of the bytes was written.
    """
    group = encode_record_group(records)
    return group[: int(share * len(group))]


def reread(records: Sequence[AnyRecord], tail: bytes = b"") -> list[AnyRecord]:
    """Return the vote records that a replica would read back from disk after a crash.

    ``records`` were written completely, and ``tail`` holds the bytes of an interrupted write. The
    real vote log parser is used.
    """
    whole = b"".join(encode_record_group((record,)) for record in records)
    return list(parse_vote_log(MAGIC + whole + tail)[0])
