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


class LogPatterns(NamedTuple):
    """The messages of one technology. They count in any log, because clients repeat a server's errors."""

    causes: Mapping[str, tuple[CausePattern, ...]]
    """The patterns by the ids of ``known_causes.CAUSES``. They are tried before that cause's general ones."""
    level_prefix: LevelPrefix | None = None


LOG_PATTERNS = ExtensionPoint[LogPatterns]("log_patterns")
