"""Dispatch of state polls and actions to the orchestrator of each service.

All services of one orchestrator are read in one query, because a call per service every second
would cost more than everything else.
"""

from collections.abc import Hashable, Mapping

from engine.core.types import Action
from engine.remediation.orchestrators import user_commands as running
from engine.remediation.orchestrators.action_context import Effect
from engine.remediation.orchestrators.event_stream import EventStream
from engine.remediation.orchestrators.observed_state import Look, Unreadable
from engine.remediation.orchestrators.parse_errors import MISREAD, misread
from engine.remediation.orchestrators.registry import Source, changes, reads
from engine.remediation.resources.bindings import Command, LocalBinding

__all__ = ["Source", "Together", "change", "look_at", "sources_of"]


class Together:
    """A group of services that are read in one query, with the watch that schedules its polls."""

    def __init__(self, source: Source, watch: EventStream) -> None:
        self.bindings: dict[str, LocalBinding] = {}
        self.watch = watch
        self._source = source

    async def look(self, *services: str) -> dict[str, Look | Unreadable]:
        """Return the current state of each of ``services``, or the error that prevented reading it."""
        try:
            return await self._source.look({name: self.bindings[name] for name in services})
        except Unreadable as error:
            return dict.fromkeys(services, error)
        except MISREAD as error:
            return dict.fromkeys(services, Unreadable(misread(error)))


def sources_of(bindings: Mapping[str, LocalBinding]) -> list[Together]:
    """Group the ``bindings`` that can be read in one query."""
    found: dict[Hashable, Together] = {}
    for service, binding in bindings.items():
        key = binding.read_with
        if key is None:
            continue
        if key not in found:
            source, watch = reads(binding).source(binding)
            found[key] = Together(source, EventStream(watch))
        found[key].bindings[service] = binding
    return list(found.values())


async def look_at(binding: LocalBinding) -> Look:
    """Return the current state of one service.

    Raises:
        Unreadable: The state cannot be read. The error has the reason and the fix.
    """
    if isinstance(binding, Command):
        return await running.look(binding)
    if binding.read_with is None:
        try:
            return await reads(binding).look(binding)
        except MISREAD as error:
            raise Unreadable(f"{binding.folder}: {misread(error)}") from None
    (together,) = sources_of({"": binding})
    seen = (await together.look(""))[""]
    if isinstance(seen, Unreadable):
        raise seen
    return seen


async def change(binding: LocalBinding, action: Action, effect: Effect) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        Refused: Nothing was changed. The error has the reason and what an operator can do.
        Unreadable: The orchestrator does not respond.
    """
    assert not isinstance(binding, Command), "it has commands of its own"
    return await changes(binding).change(binding, action, effect)
