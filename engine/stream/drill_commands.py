"""Signed operator commands that start drills, which bypass the consensus log.

The agents read the log and must not learn what is about to break. The command therefore goes only
to the engine's drill controller, after checks as strict as those for a logged operation (see
``direct_commands``).
"""

from typing import Protocol

import msgspec

from engine.core.types import AuthorId, Digest
from engine.stream.state import DrillRow

ABOUT = "drill"
"""The value of ``SignedCommand.about`` for drill commands."""


class DrillCommand(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An operator's request to run a drill experiment on the fleet."""

    cluster: Digest
    author: AuthorId
    counter: int
    experiment: str
    """The experiment's name, as listed in ``DrillRow.offers``."""
    seed: int
    """Random seed for the fault's start time, and for its target if the experiment does not fix one."""
    not_after_ms: int


class DrillController(Protocol):
    """The engine's interface to drills. ``main.py`` injects it to keep fault injection out of the engine."""

    @property
    def row(self) -> DrillRow:
        """The drill status for UI clients. It never reveals the target of a running drill."""
        ...

    async def order(self, order: DrillCommand) -> str:
        """Start the requested drill. Return the reason if it is rejected, or else an empty string."""
        ...

    async def close(self) -> None:
        """Stop the drill if it is still running, after removing its fault."""
        ...
