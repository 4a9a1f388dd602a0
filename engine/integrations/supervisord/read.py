"""Reading of the state of supervisord programs, with one request for all of them."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

from msgspec.structs import replace

from engine.core.types import ChangeInitiator as Who
from engine.integrations.supervisord.binding import Supervisord
from engine.integrations.supervisord.client import call_supervisord
from engine.integrations.supervisord.state import (
    UNKNOWN_SIGNAL,
    logged_signal,
    previous_exit,
    state_from_supervisord,
)
from engine.observe.host import clock
from engine.observe.host.procfs import read_oom_kills
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.oom_kills import OomKillMatcher
from engine.observe.platforms.release_links import live_release

NEW_PROCESS_S = 10
"""How long after a start the log is read for the previous exit. By then all agents have seen it."""
LOG_TAIL_BYTES = 16_384


def source(_binding: Supervisord) -> tuple[ProgramReader, Sequence[str]]:
    """Return the reader of program states and an empty watch command, so it is polled every second."""
    return ProgramReader(), ()


class ProgramReader:
    """Reads the state of all monitored programs of one supervisord."""

    def __init__(self) -> None:
        self._kills = OomKillMatcher()

    async def poll(
        self, bindings: Mapping[str, Supervisord]
    ) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each service in ``bindings``, which share one supervisord.

        Raises:
            StateUnavailableError: supervisord does not respond.
        """
        first = next(iter(bindings.values()))
        try:
            infos = await call_supervisord(first, "getAllProcessInfo")
        except Fault as error:
            raise StateUnavailableError(
                f"supervisord returned an error: {error.faultString}"
            ) from None
        if not isinstance(infos, list) or not all(isinstance(it, Mapping) for it in infos):
            raise StateUnavailableError(f"{first.socket} returned an invalid supervisord response")
        named = {name: it for it in infos for name in names_of(it)}
        self._kills.record_count(read_oom_kills(), clock.monotonic_s())
        states = {
            service: await _state(it, named[it.program])
            if it.program in named
            else _unknown_program_error(it, infos)
            for service, it in bindings.items()
        }
        return {
            service: self._kills.with_exit_reason(service, it)
            if isinstance(it, ObservedState)
            else it
            for service, it in states.items()
        }


async def read_state(binding: Supervisord) -> ObservedState:
    """Return the current state of a program.

    Raises:
        StateUnavailableError: supervisord does not respond or has no such program. The error gives the fix.
    """
    seen = (await ProgramReader().poll({"": binding}))[""]
    if isinstance(seen, StateUnavailableError):
        raise seen
    return seen


async def _state(
    binding: Supervisord, info: Mapping[str, Any]
) -> ObservedState | StateUnavailableError:
    seen = state_from_supervisord(info)
    if binding.release_link:
        # supervisord rounds the start time down to a second.
        latest_ms = seen.started_ms and seen.started_ms + 999
        try:
            seen = replace(seen, release=live_release(Path(binding.release_link), latest_ms))
        except StateUnavailableError as error:
            return error
    if seen.exit == UNKNOWN_SIGNAL and not seen.on_purpose:
        return replace(seen, exit=logged_signal(str(info.get("name")), await _newest_log(binding)))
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


def _unknown_program_error(
    binding: Supervisord, infos: Sequence[Mapping[str, Any]]
) -> StateUnavailableError:
    found = [names_of(it)[0] for it in infos]
    names = ", ".join(found[:20]) + (f" and {len(found) - 20} more" if len(found) > 20 else "")
    why = f"supervisord has no program {binding.program!r}; its programs are: {names or 'none'}"
    return StateUnavailableError(why, f"supervisorctl -s unix://{binding.socket} status")
