"""Queries to external MCP servers about an incident, limited to the configured tools.

``main.py mcp ask`` and the LLM briefings use this module. No LLM chooses a tool or an argument, and
results are treated as untrusted data (``engine.llm.mcp.tool_results``).
"""

import asyncio
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from contextlib import asynccontextmanager

from engine.core.codec import Malformed
from engine.llm.mcp import transports as wires
from engine.llm.mcp.client import Client
from engine.llm.mcp.settings import Case, ForeignServer, arguments_for, objection_to
from engine.llm.mcp.tool_results import Told, short, silent, told
from engine.stream.past_incidents import PastIncident

BEFORE_MS = 600_000
"""The time range passed to a tool starts this long before the incident was detected."""


def case_of(incident: PastIncident, now_ms: int) -> Case:
    """Return the values of ``incident`` that can be substituted into tool arguments."""
    return Case(
        incident=incident.key,
        service=incident.service or next(iter(incident.services), ""),
        kind=incident.kind,
        title=incident.title,
        since_ms=incident.opened_ms - BEFORE_MS,
        until_ms=incident.closed_ms or now_ms,
    )


async def ask_all(servers: Mapping[str, ForeignServer], case: Case) -> Sequence[Told]:
    """Call every configured tool for ``case`` and return the results in the settings' order.

    A failed call produces a result that contains the error.
    """
    found = await asyncio.gather(*(_ask(name, server, case) for name, server in servers.items()))
    return [it for answers in found for it in answers]


async def offered_by(server: ForeignServer) -> Collection[str]:
    """Return the names of all tools that ``server`` offers.

    Raises:
        Malformed: The server cannot be queried.
    """
    try:
        async with (
            asyncio.timeout(server.timeout_s),
            _greeted(server) as client,
        ):
            return set(await client.tools())
    except TimeoutError:
        raise Malformed(f"it took more than {server.timeout_s:g} s") from None
    except Malformed as error:
        raise Malformed(short(str(error))) from None


@asynccontextmanager
async def _greeted(server: ForeignServer) -> AsyncGenerator[Client]:
    wire = (
        wires.behind(server.url, server.token_variable)
        if server.url
        else wires.process(server.command, server.environment)
    )
    async with wire as opened:
        client = Client(opened)
        await client.hello()
        yield client


async def _ask(name: str, server: ForeignServer, case: Case) -> list[Told]:
    answers: list[Told] = []
    why_not = ""
    try:
        async with asyncio.timeout(server.timeout_s):
            async with _greeted(server) as client:
                offered = await client.tools()
                for tool in server.tools:
                    # Append one at a time, so that results received before a timeout are kept.
                    answers.append(await _call(name, server, tool, case, client, offered))  # noqa: PERF401
    except TimeoutError:
        why_not = f"it took more than {server.timeout_s:g} s"
    except Malformed as error:
        why_not = str(error)
    rest = list(server.tools)[len(answers) :]
    return [*answers, *(silent(name, tool, why_not) for tool in rest)]


async def _call(
    name: str,
    server: ForeignServer,
    tool: str,
    case: Case,
    client: Client,
    offered: Mapping[str, Mapping[str, object]],
) -> Told:
    if tool not in offered:
        known = ", ".join(offered) or "nothing"
        return silent(name, tool, f"the server has no such tool; it offers {known}")
    arguments = arguments_for(case, server.tools[tool])
    try:
        objection_to(arguments, offered[tool])
        return told(name, tool, await client.call(tool, arguments))
    except Malformed as error:
        return silent(name, tool, str(error))
