"""The interface between a language model and the tools with which it investigates. No I/O.

The MCP server and the investigation loop use only this interface. ``engine.reports.assistant.mcp_tools``
implements it for a running engine and for a recorded incident.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

import msgspec


class ToolSpec(msgspec.Struct, frozen=True):
    """The description of one tool, as a model receives it."""

    name: str
    description: str
    input_schema: dict[str, Any]
    """The JSON Schema of the arguments. Its type is always ``object``."""
    may_contain_logs: bool = False
    """Whether a result can contain log lines. Always false if log lines are switched off."""
    output_schema: dict[str, Any] | None = None
    """The JSON Schema of ``ToolResult.data``, or None if the tool declares none."""
    is_read_only: bool = True
    """False only for the tool that proposes an action, because a proposal is recorded."""


class ToolResult(msgspec.Struct, frozen=True):
    """The result of one tool call, with secrets removed and its size limited."""

    id: str
    """The id that an answer cites, such as ``logs-3``. No other result of the toolbox has it."""
    text: str
    """What a model receives. The first line has the id and marks the rest as untrusted data."""
    data: dict[str, Any] | None = None
    """The same result for programs, or None if the tool returns only text."""
    is_error: bool = False
    """Whether the call failed. ``text`` then states why and how to correct the call."""


class Toolbox(Protocol):
    """A set of tools that a model can call. No tool changes the monitored system."""

    def specs(self) -> Sequence[ToolSpec]:
        """Return the tools that can be called, in the order in which to offer them."""
        ...

    async def call(self, name: str, arguments: Mapping[str, object]) -> ToolResult:
        """Call a tool with the arguments that a model chose.

        An unknown tool, invalid arguments and a source that does not respond raise no exception.
        Each gives a result with ``is_error``.
        """
        ...


def json_schema(form: type) -> dict[str, Any]:
    """Return the JSON Schema of a struct that holds a tool's arguments or its result."""
    (_,), parts = msgspec.json.schema_components([form], ref_template="#/$defs/{name}")
    schema = dict(parts.pop(form.__name__))
    schema.pop("title", None)
    schema.pop("description", None)
    if parts:
        schema["$defs"] = parts
    return schema
