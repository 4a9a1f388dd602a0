"""The extension points for the logs that ``[[log]]`` names by a unit or by a container."""

from collections.abc import Callable, Sequence
from typing import Protocol

from engine.core.clock import Clock
from engine.core.integrations import ExtensionPoint
from engine.observe.telemetry.followed_logs import LineSource
from engine.observe.telemetry.log_commands import Argv, CommandLog, LogOpener


class Journal(Protocol):
    """The one log in which a service manager keeps the output of several units."""

    @property
    def argv(self) -> Argv:
        """The command that follows all the units."""
        ...

    def recent_line(self, unit: str, lines: int) -> str:
        """Return the shell command that prints the end of a unit's output."""
        ...

    def follow(
        self, clock: Clock, opened: LogOpener | None
    ) -> tuple[CommandLog, Callable[[str], LineSource]]:
        """Return the command to run, and a function that returns one unit's share of its lines.

        If another process runs the command, ``opened`` opens its output.
        """
        ...


JOURNALS = ExtensionPoint[Callable[[Sequence[str], bool, int | None], Journal]]("journal")
"""Each takes the units, whether they are a user's, and that user's id if it is another user."""
CONTAINER_LOGS = ExtensionPoint[Callable[[str], tuple[Argv, LogOpener]]]("container_log")
"""Each takes a container's name, and returns the command for its log and a way to open it without one."""
