"""How the tools that follow logs report their own errors. No I/O."""

from typing import NamedTuple

from engine.core.integrations import ExtensionPoint


class LogTool(NamedTuple):
    """A command-line tool that follows a log."""

    program: str
    failures: tuple[tuple[bytes, str], ...] = ()
    """Lowercase parts of the messages that it prints among the log's lines, each with the reason to show."""
    has_own_stderr: bool = False
    """Whether its stderr has only its own messages, and not the service's stderr."""
    harmless_prefixes: tuple[bytes, ...] = ()
    """How those of its own messages start that are no errors."""


LOG_TOOLS = ExtensionPoint[LogTool]("log_tool")
