"""Dispatch of state polls and actions to the orchestrator of each service.

All services of one orchestrator are read in one query, because a call per service every second
would cost more than everything else.
"""

from collections.abc import Hashable, Mapping

from engine.core.types import Action
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.event_stream import EventStream
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.parse_errors import PARSE_ERRORS, describe_parse_error
from engine.observe.platforms.registry import BatchStateReader, change_module, state_module
from engine.remediation.resources.bindings import LocalBinding


class PollingGroup:
    """A group of services that are read in one query, with the watch that schedules its polls."""

    def __init__(self, source: BatchStateReader, watch: EventStream) -> None:
        self.bindings: dict[str, LocalBinding] = {}
        self.watch = watch
        self._source = source

    async def poll(self, *services: str) -> dict[str, ObservedState | StateUnavailableError]:
        """Return the current state of each of ``services``, or the error that prevented reading it."""
        try:
            return await self._source.poll({name: self.bindings[name] for name in services})
        except StateUnavailableError as error:
            return dict.fromkeys(services, error)
        except PARSE_ERRORS as error:
            return dict.fromkeys(services, StateUnavailableError(describe_parse_error(error)))


def polling_groups(bindings: Mapping[str, LocalBinding]) -> list[PollingGroup]:
    """Group the ``bindings`` that can be read in one query."""
    found: dict[Hashable, PollingGroup] = {}
    for service, binding in bindings.items():
        key = binding.read_with
        if key is None:
            continue
        if key not in found:
            source, watch = state_module(binding).source(binding)
            events = watch if isinstance(watch, EventStream) else EventStream(watch)
            found[key] = PollingGroup(source, events)
        found[key].bindings[service] = binding
    return list(found.values())


async def read_service_state(binding: LocalBinding) -> ObservedState:
    """Return the current state of one service.

    Raises:
        StateUnavailableError: The state cannot be read. The error has the reason and the fix.
    """
    if binding.read_with is None:
        try:
            return await state_module(binding).read_state(binding)
        except PARSE_ERRORS as error:
            raise StateUnavailableError(
                f"{binding.package_name}: {describe_parse_error(error)}"
            ) from None
    (together,) = polling_groups({"": binding})
    seen = (await together.poll(""))[""]
    if isinstance(seen, StateUnavailableError):
        raise seen
    return seen


async def change(binding: LocalBinding, action: Action, effect: ActionContext) -> str:
    """Execute ``action``. Return the failure reason, or an empty string on success.

    Raises:
        ActionRefusedError: Nothing was changed. The error has the reason and what an operator can do.
        StateUnavailableError: The orchestrator does not respond.
    """
    return await change_module(binding).change(binding, action, effect)
