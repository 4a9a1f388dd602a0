"""The extension point through which an orchestrator shows whether a service is still defined."""

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, NamedTuple

import msgspec

from engine.core.integrations import ExtensionPoint
from engine.observe.platforms.tool_query import ToolQueryError, query_tool


class Definition(msgspec.Struct, frozen=True, omit_defaults=True):
    """What can be learned about a service only while it exists."""

    is_transient: bool = False
    """Whether it vanishes when it ends, so that a crash looks like a removal."""
    is_interactive: bool = False
    """Whether it is a container that nothing would start again, and that a client is attached to."""
    files: tuple[str, ...] = ()
    """The Compose files that define it."""
    daemon_ns: int = 0
    """When the PM2 daemon that lists it started."""


class DefinitionQueries(NamedTuple):
    """An orchestrator's answers about one of its bindings."""

    is_undefined: Callable[[Any, Definition, Iterable[object]], Awaitable[bool]]
    """Checks for proof of a deletion, given the last definition and the bindings that still exist."""
    read: Callable[[Any], Awaitable[Definition]] | None = None
    """Returns how an existing service is defined."""


DEFINITIONS = ExtensionPoint[DefinitionQueries]("definition")


async def query_output(*argv: str) -> str:
    """Return what a tool prints, or raise ``ToolQueryError`` if it fails."""
    answer = await query_tool(*argv)
    if answer.code:
        raise ToolQueryError(f"{argv[0]} exited with code {answer.code}")
    return answer.text
