"""Reading of the state of supervisord programs, with one request for each."""

from collections.abc import Mapping
from typing import Any
from xmlrpc.client import Fault

from msgspec.structs import replace

from engine.core.lifecycle import Who
from engine.remediation.orchestrators.observed_state import ObservedState, StateUnavailableError
from engine.remediation.orchestrators.status_parsing import previous_exit, state_from_supervisord
from engine.remediation.orchestrators.supervisord.binding import Supervisord
from engine.remediation.orchestrators.supervisord.client import call_supervisord

__all__ = ["look", "names_of"]

BAD_NAME = 10
NEW_PROCESS_S = 10
"""How long after a start the log is read for the previous exit. By then all agents have seen it."""
LOG_TAIL_BYTES = 16_384


async def look(binding: Supervisord) -> ObservedState:
    """Return the current state of a program.

    Raises:
        StateUnavailableError: supervisord does not respond or has no such program. The error gives the fix.
    """
    try:
        info = await call_supervisord(binding, "getProcessInfo", binding.program)
    except Fault as error:
        if error.faultCode != BAD_NAME:
            raise StateUnavailableError(
                f"supervisord returned an error: {error.faultString}"
            ) from None
        raise await _unknown_program_error(binding) from None
    if not isinstance(info, Mapping):
        raise StateUnavailableError(f"{binding.socket} returned an invalid supervisord response")
    seen = state_from_supervisord(info)
    if not seen.alive or info.get("now", 0) - info.get("start", 0) > NEW_PROCESS_S:
        return seen
    by, how = previous_exit(seen.pid, str(info.get("name")), await _newest_log(binding))
    return replace(seen, replaced_by=by, last_exit=how if by is Who.ORCHESTRATOR else "")


async def _newest_log(binding: Supervisord) -> str:
    """Return the tail of supervisord's own log, or an empty string if it keeps none."""
    try:
        return str(await call_supervisord(binding, "readLog", -LOG_TAIL_BYTES, 0))
    except Fault:
        return ""


def names_of(info: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the valid names of a program, starting with the one ``supervisorctl status`` shows."""
    name, group = str(info["name"]), str(info["group"])
    return (name, f"{group}:{name}") if name == group else (f"{group}:{name}",)


async def _unknown_program_error(binding: Supervisord) -> StateUnavailableError:
    try:
        found = [names_of(it)[0] for it in await call_supervisord(binding, "getAllProcessInfo")]
    except Fault:
        found = []
    names = ", ".join(found[:20]) + (f" and {len(found) - 20} more" if len(found) > 20 else "")
    why = f"supervisord has no program {binding.program!r}; its programs are: {names or 'none'}"
    return StateUnavailableError(why, f"supervisorctl -s unix://{binding.socket} status")
