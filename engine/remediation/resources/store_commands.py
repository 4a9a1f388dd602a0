"""The extension point through which a data store states the commands of its fixes. No I/O."""

from collections.abc import Callable
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint


class StoreCommands(NamedTuple):
    """The commands that a person would run for the fixes that one kind of store supports."""

    cancel_query: Callable[[str], str] | None = None
    """Returns the statement that cancels the query of the session with an id."""
    end_session: Callable[[str], str] | None = None
    """Returns the statement that ends the session with an id."""
    end_session_line: Callable[[str], str] | None = None
    """Returns the shell command for ``EndSession``."""
    cache_size_line: Callable[[str], str] | None = None
    """Returns the shell command that limits the cache to a number of megabytes."""
    flush_line: str = ""
    """The shell command that empties the cache."""


STORE_COMMANDS = ExtensionPoint[StoreCommands]("fix_commands")
