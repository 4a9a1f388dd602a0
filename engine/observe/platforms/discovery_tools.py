"""Discovery queries through the user's tools, with a suggested fix for each failure."""

from pathlib import Path
from typing import Any, NamedTuple

from engine.core.io.command_output import parse_json_output
from engine.observe.host import files
from engine.observe.platforms.discovered import UNREACHABLE, DiscoveryResult
from engine.observe.platforms.tool_query import ToolOutput, ToolQueryError, query_tool

_DENIED = ("permission denied", "forbidden", "unauthorized", "must be logged in")


class DiscoveryTool(NamedTuple):
    """Static facts about a command-line tool that discovery uses."""

    asks: str
    """The display name of the system that the tool queries."""
    name: str
    needed_by: Path
    """A file whose presence shows that this machine needs the tool."""
    package: str
    permission_fix: str
    """The command to suggest if permission is denied."""
    for_silence: str
    """The command to suggest if the server does not respond."""


def missing(tool: DiscoveryTool) -> DiscoveryResult:
    """Return the result for a missing tool, with an install command if this machine needs it."""
    hint = f"sudo apt-get install {tool.package}" if files.exists(tool.needed_by) else ""
    return DiscoveryResult(tool.asks, False, f"{tool.name} is not installed", hint, is_absent=True)


async def query_or_explain(tool: DiscoveryTool, *words: str) -> ToolOutput | DiscoveryResult:
    """Run the tool and return its output, or a discovery result that explains the failure."""
    try:
        answer = await query_tool(tool.name, *words)
    except FileNotFoundError:
        return missing(tool)
    except ToolQueryError as error:
        return DiscoveryResult(tool.asks, False, str(error), tool.for_silence)
    # kubectl lists what it is permitted to and reports errors for the rest.
    if not answer.code or answer.text.startswith("{"):
        return answer
    stderr = answer.stderr.lower()
    if any(word in stderr for word in _DENIED):
        return DiscoveryResult(
            tool.asks, False, "permission denied for this user", tool.permission_fix, is_denied=True
        )
    if any(word in stderr for word in UNREACHABLE):
        return DiscoveryResult(tool.asks, False, "cannot connect", tool.for_silence)
    return DiscoveryResult(
        tool.asks, False, f"{tool.name} exited with code {answer.code}", tool.for_silence
    )


def parse_json_or_none(text: str) -> Any:  # noqa: ANN401 -- as the tools print it
    """Parse ``text`` as JSON, or return None if it is invalid."""
    try:
        return parse_json_output(text)
    except ValueError:
        return None
