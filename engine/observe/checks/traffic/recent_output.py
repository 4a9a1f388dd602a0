"""How a platform prints the recent output of a service. No I/O."""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint

MAX_LINES, SHOWN_LINES = 3_000, 200


class OutputCommands(NamedTuple):
    """The commands that print the last lines of one service."""

    commands: list[list[str]]
    """Each prints at most ``MAX_LINES`` lines, which start with a timestamp and a space."""
    shown: list[str]
    """The command with which a person sees ``SHOWN_LINES`` lines."""
    header_end: bytes = b""
    """What ends the platform's further fields between the timestamp and the service's text."""


RECENT_OUTPUTS = ExtensionPoint[Callable[[Sequence[str], Sequence[int]], OutputCommands | None]](
    "recent_output"
)
"""Takes a service's containers, or else all its processes. Returns None for another platform's service."""
