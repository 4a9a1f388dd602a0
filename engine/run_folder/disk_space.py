"""Whether the disk of a run has room: when people are told, and when votes stop (pure)."""

from collections.abc import Sequence
from typing import NamedTuple

from engine.files import FULL_BYTES
from engine.run_folder.contents import GIB, KIB, MIB, Use

LOW_SHARE = 10
"""People are told when less than one part in so many is free …"""
LOW_BYTES = 4 * GIB
"""… but no sooner than at this: there is time to make room then, however fast logs grow."""


class Space(NamedTuple):
    """A file system, in bytes."""

    free: int
    total: int


def bound_of(space: Space) -> int:
    """The bound that free space fell below last; 0 while there is plenty.

    Each is half of the one before, so that what is told does not change with every byte.
    """
    bound = max(min(space.total // LOW_SHARE, LOW_BYTES), 4 * FULL_BYTES)
    if space.free >= bound:
        return 0
    while bound // 2 > max(space.free, FULL_BYTES):
        bound //= 2
    return bound


def in_words(size: int) -> str:
    """A number of bytes for people."""
    for unit, name in ((GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")):
        if size >= unit:
            return f"{size / unit:.1f} {name}" if size < 10 * unit else f"{size // unit} {name}"
    return f"{size} bytes"


def trouble_in_words(space: Space, root: str) -> str:
    """What a low disk means for the run in ``root``; empty while there is plenty."""
    # True wherever the agents run: those on other nodes do not use this disk.
    effect = (
        "agents on this node vote on nothing, and repairs stop unless other nodes have a quorum"
    )
    if space.free < FULL_BYTES:
        return f"the disk of {root} is full: {effect}"
    if bound := bound_of(space):
        return f"the disk of {root} has under {in_words(bound)} left: when it is full, {effect}"
    return ""


def remedy_in_words(uses: Sequence[Use], root: str) -> str:
    """What to do about it; ``uses`` begins with the largest file."""
    total = sum(it.size for it in uses)
    largest = f", most of it {uses[0].name} ({in_words(uses[0].size)})" if uses else ""
    return f"make room there; the run itself has {in_words(total)}{largest}: main.py doctor --run-dir {root}"
