"""How each technology marks the level of a log line, and words its failures. No I/O."""

import re
from collections.abc import Mapping
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint

CausePattern = str | tuple[str, str]
"""A lower-case substring of each matching line, with a regular expression if that is ambiguous."""


class LevelPrefix(NamedTuple):
    """A server's own start of a log line."""

    pattern: re.Pattern[str]
    """Matches the whole prefix. Its first group is a key of ``levels``."""
    levels: Mapping[str, str]


class ServerError(NamedTuple):
    """One entry in a database server's table of errors."""

    state: str
    """The SQLSTATE."""
    name: str
    """The server's symbolic name. Without a ``number``, drivers also name an exception class after it."""
    messages: tuple[CausePattern, ...] = ()
    """The server's wording, for the drivers that print nothing else."""
    number: int = 0


class LogPatterns(NamedTuple):
    """The messages of one technology. They count in any log, because clients repeat a server's errors."""

    causes: Mapping[str, tuple[CausePattern, ...]]
    """The patterns by the ids of ``known_causes.CAUSES``. They are tried before that cause's general ones."""
    level_prefix: LevelPrefix | None = None
    errors: tuple[ServerError, ...] = ()
    routine: str = ""
    """A regular expression for the severe lines in a store's own log that refuse no application."""


LOG_PATTERNS = ExtensionPoint[LogPatterns]("log_patterns")
