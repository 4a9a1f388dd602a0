"""Decides when free disk space is low enough for a warning, or too low for agents to vote. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from engine.core.installation import COMMAND
from engine.core.io.files import MIN_FREE_BYTES
from engine.core.quantities import format_size
from engine.server.data_dir.contents import GIB, FileUsage

LOW_SHARE = 10
"""A notification is sent when less than 1/``LOW_SHARE`` of the disk is free."""
LOW_BYTES = 4 * GIB
"""Upper limit of the low-space threshold. This leaves time to free space however fast logs grow."""


class DiskCapacity(NamedTuple):
    """The free and total size of a file system, in bytes."""

    free: int
    total: int


def low_space_threshold(space: DiskCapacity) -> int:
    """Return the figure for a "less than N bytes free" warning, or 0 if the disk has enough space.

    The figure falls in halving steps, so that the warning does not change with every byte written.
    """
    bound = max(min(space.total // LOW_SHARE, LOW_BYTES), 4 * MIN_FREE_BYTES)
    if space.free >= bound:
        return 0
    while bound // 2 > max(space.free, MIN_FREE_BYTES):
        bound //= 2
    return bound


def describe_low_disk(space: DiskCapacity, root: str) -> str:
    """Describe the effect of low disk space on the instance in ``root``. Return "" if there is enough."""
    # True wherever the agents run: those on other nodes do not use this disk.
    effect = "agents on this node can vote only until their reserved space is used up"
    if space.free < MIN_FREE_BYTES:
        return f"the disk of {root} is full: {effect}"
    if bound := low_space_threshold(space):
        return (
            f"the disk of {root} has less than {format_size(bound)} free: when it is full, {effect}"
        )
    return ""


def describe_disk_remedy(uses: Sequence[FileUsage], root: str) -> str:
    """Return advice for freeing disk space. The given file sizes must be sorted with the largest first."""
    total = sum(it.size for it in uses)
    largest = (
        f", and the largest part is {uses[0].name} ({format_size(uses[0].size)})" if uses else ""
    )
    return (
        f"free up space on that disk; the data directory uses {format_size(total)}{largest}; "
        f"see {COMMAND} doctor --data-dir {root}"
    )
