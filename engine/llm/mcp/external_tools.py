"""Queries to external MCP servers about an incident, limited to the configured tools.

``admin mcp ask`` and the LLM briefings use this module. No LLM chooses a tool or an argument, and
results are treated as untrusted data (``engine.llm.mcp.tool_results``).
"""

import asyncio
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager

from engine.core.codec import Malformed
from engine.llm.mcp import transports
from engine.llm.mcp.client import McpClient
from engine.llm.mcp.settings import (
    ExternalMcpServerConfig,
    ToolCallContext,
    arguments_for,
    validate_arguments,
)
from engine.llm.mcp.tool_results import (
    ExternalToolResult,
    failed_result,
    parse_tool_result,
    sanitize_and_truncate,
)
from engine.stream.past_incidents import PastIncident

QUERY_LOOKBACK_MS = 600_000
"""The time range passed to a tool starts this long before the incident was detected."""


def tool_context_for(incident: PastIncident, now_ms: int) -> ToolCallContext:
    """Return the values of ``incident`` that can be substituted into tool arguments."""
    return ToolCallContext(
        incident=incident.key,
        service=incident.service or next(iter(incident.services), ""),
        kind=incident.kind,
        title=incident.title,
        since_ms=incident.opened_ms - QUERY_LOOKBACK_MS,
        until_ms=incident.closed_ms or now_ms,
    )


async def call_configured_tools(
    servers: Mapping[str, ExternalMcpServerConfig], case: ToolCallContext
) -> Sequence[ExternalToolResult]:
    """Call every configured MCP tool about an incident, and return the results in the settings' order.

    The incident's values are substituted into the tools' arguments. A failed call produces a result
    that contains the error.
    """
    found = await asyncio.gather(
        *(_query_server(name, server, case) for name, server in servers.items())
    )
    return [it for answers in found for it in answers]


async def list_server_tools(server: ExternalMcpServerConfig) -> Collection[str]:
    """Return the names of all tools that ``server`` offers.

    Raises:
        Malformed: The server cannot be queried.
    """
    try:
        async with (
            asyncio.timeout(server.timeout_s),
            _connect_client(server) as client,
        ):
            return set(await client.tools())
    except TimeoutError:
        raise Malformed(f"no response within {server.timeout_s:g} s") from None
    except Malformed as error:
        raise Malformed(sanitize_and_truncate(str(error))) from None


@asynccontextmanager
async def _connect_client(server: ExternalMcpServerConfig) -> AsyncGenerator[McpClient]:
    wire = (
        transports.open_http_transport(server.url, server.token_variable)
        if server.url
        else transports.open_stdio_transport(server.command, server.environment)
    )
    async with wire as opened:
        client = McpClient(opened)
        await client.hello()
        yield client


async def _query_server(
    name: str, server: ExternalMcpServerConfig, case: ToolCallContext
) -> list[ExternalToolResult]:
    answers: list[ExternalToolResult] = []
    why_not = ""
    try:
        async with asyncio.timeout(server.timeout_s):
            async with _connect_client(server) as client:
                offered = await client.tools()
                for tool in server.tools:
                    # Append one at a time, so that results received before a timeout are kept.
                    answers.append(await _call(name, server, tool, case, client, offered))  # noqa: PERF401
    except TimeoutError:
        why_not = f"no response within {server.timeout_s:g} s"
    except Malformed as error:
        why_not = str(error)
    rest = list(server.tools)[len(answers) :]
    return [*answers, *(failed_result(name, tool, why_not) for tool in rest)]


async def _call(
    name: str,
    server: ExternalMcpServerConfig,
    tool: str,
    case: ToolCallContext,
    client: McpClient,
    offered: Mapping[str, Mapping[str, object]],
) -> ExternalToolResult:
    if tool not in offered:
        known = ", ".join(offered) or "nothing"
        return failed_result(name, tool, f"the server has no such tool; it offers {known}")
    arguments = arguments_for(case, server.tools[tool])
    try:
        validate_arguments(arguments, offered[tool])
        return parse_tool_result(name, tool, await client.call(tool, arguments))
    except Malformed as error:
        return failed_result(name, tool, str(error))
