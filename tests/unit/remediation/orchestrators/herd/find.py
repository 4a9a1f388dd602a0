"""Asks herd what it runs (a shell)."""

import json
from collections.abc import Awaitable, Callable

from engine.remediation.orchestrators.discovered import Found, Looked, counted
from engine.remediation.orchestrators.discovery_options import Where
from engine.remediation.orchestrators.tool_query import Silent, ask

__all__ = ["questions"]

NAME = "herd"


def questions(_where: Where, _tell: Callable[[Looked], None]) -> list[Awaitable[Looked]]:
    """One, to the herd of this user."""
    return [_look()]


async def _look() -> Looked:
    try:
        answer = await ask("herd", "list")
    except FileNotFoundError:
        return Looked(NAME, False, "not installed")
    except Silent as error:
        return Looked(NAME, False, str(error))
    if answer.code:
        return Looked(NAME, False, "it does not answer", "herd list")
    listed = json.loads(answer.text)
    services = tuple(
        Found(
            name=it["name"],
            place=NAME,
            resource={"type": NAME, "home": listed["home"], "service": it["name"]},
            state="" if it["state"] == "running" else it["state"],
            pid=it["pid"] if it["state"] == "running" else 0,
            program=it["name"],
        )
        for it in listed["services"]
    )
    return Looked(NAME, True, counted(len(services), "service"), services=services)
