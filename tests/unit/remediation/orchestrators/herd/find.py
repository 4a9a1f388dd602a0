"""Discovery of the services that herd runs."""

import json
from collections.abc import Awaitable, Callable

from engine.core.quantities import pluralize
from engine.observe.platforms.discovered import DiscoveredService, DiscoveryResult
from engine.observe.platforms.discovery_options import DiscoveryOptions
from engine.observe.platforms.tool_query import ToolQueryError, query_tool

__all__ = ["questions"]

NAME = "herd"


def questions(
    _where: DiscoveryOptions, _on_result: Callable[[DiscoveryResult], None]
) -> list[Awaitable[DiscoveryResult]]:
    """Return one query, for the current user's herd."""
    return [_discover()]


async def _discover() -> DiscoveryResult:
    try:
        answer = await query_tool("herd", "list")
    except FileNotFoundError:
        return DiscoveryResult(NAME, False, "not installed")
    except ToolQueryError as error:
        return DiscoveryResult(NAME, False, str(error))
    if answer.code:
        return DiscoveryResult(NAME, False, "it does not answer", "herd list")
    listed = json.loads(answer.text)
    services = tuple(
        DiscoveredService(
            name=it["name"],
            location=NAME,
            resource={"type": NAME, "home": listed["home"], "service": it["name"]},
            state="" if it["state"] == "running" else it["state"],
            pid=it["pid"] if it["state"] == "running" else 0,
            program=it["name"],
        )
        for it in listed["services"]
    )
    return DiscoveryResult(NAME, True, pluralize(len(services), "service"), services=services)
