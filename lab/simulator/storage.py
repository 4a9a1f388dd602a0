"""Simulated disk for the vote log, using the real byte format and torn writes on a crash."""

from collections.abc import Sequence

from engine.consensus.effects import AnyRecord
from engine.consensus.vote_frames import MAGIC, encode_record_group, parse_vote_log


def torn(records: Sequence[AnyRecord], share: float) -> bytes:
    """Return the bytes that remain if a crash interrupts the write of ``records`` at ``share``."""
    group = encode_record_group(records)
    return group[: int(share * len(group))]


def reread(records: Sequence[AnyRecord], tail: bytes = b"") -> list[AnyRecord]:
    """Encode ``records``, append the torn ``tail``, and parse the bytes as the real vote log does."""
    whole = b"".join(encode_record_group((record,)) for record in records)
    return list(parse_vote_log(MAGIC + whole + tail)[0])
