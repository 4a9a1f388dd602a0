"""Reads the state of herd services, with one query per service."""

import json
import shlex

from engine.integrations.herd.binding import Herd
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError

__all__ = ["read_state"]


async def read_state(binding: Herd) -> ObservedState:
    """Return the service's current state as herd reports it.

    Raises:
        StateUnavailableError: herd does not respond or does not know the service.
    """
    argv = binding.argv("list")
    listed = json.loads(await tools.tool_stdout(argv, fix=shlex.join(argv)))
    it = next((it for it in listed["services"] if it["name"] == binding.service), None)
    if it is None:
        raise StateUnavailableError(f"herd has no service {binding.service!r}", shlex.join(argv))
    run = f"{it['pid']} {it['started_ms']}" if it["pid"] else ""
    if it["state"] == "running":
        return ObservedState(True, run, it["pid"], it["started_ms"])
    return ObservedState(
        False,
        run,
        started_ms=it["started_ms"],
        exit=f"signal {-it['code']}" if it["code"] < 0 else f"code {it['code']}",
        on_purpose=it["state"] == "stopped",
        ended_ms=it["ended_ms"],
    )
