"""Describes discovered services for the collectors of the checks."""

from collections.abc import Sequence
from contextlib import suppress

import msgspec

from engine.config.services import internal_name
from engine.core.codec import Malformed
from engine.observe.checks.collector import ServiceTarget
from engine.observe.platforms.discovered import (
    DiscoveredService,
    service_kind,
)
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.platforms.registry import binding_type
from engine.remediation.resources.bindings import Binding, on_this_machine
from engine.remediation.resources.sources import polling_groups, read_service_state
from engine.remediation.resources.validation import read_resources


async def read_states(services: Sequence[DiscoveredService]) -> dict[str, ObservedState]:
    """Ask the orchestrators for the state of ``services``. A state that cannot be read is left out."""
    bindings: dict[str, Binding] = {}
    for it in services:
        try:
            bindings |= msgspec.convert(read_resources({it.name: it.resource}), dict[str, Binding])
        except Malformed, msgspec.ValidationError:
            continue  # Discovery found no way to manage this service.
    local = on_this_machine(bindings)
    states: dict[str, object] = {}
    for group in polling_groups(local):
        states |= await group.poll(*group.bindings)
    for name in local.keys() - states.keys():
        try:
            states[name] = await read_service_state(local[name])
        except StateUnavailableError:
            continue
    return {name: it for name, it in states.items() if isinstance(it, ObservedState)}


def service_target(
    service: DiscoveredService, state: ObservedState | None, calls: Sequence[str]
) -> ServiceTarget:
    """Return ``service`` with the processes of all its replicas."""
    containers = state.containers if state is not None else ()
    kind = binding_type(service.resource)
    return ServiceTarget(
        name=service.name,
        kind=service_kind(service.program),
        pids=tuple(pid for _, pid in containers) or tuple(it for it in service.pids if it > 1),
        containers=tuple(container for container, _ in containers),
        calls=tuple(calls),
        is_monitored_only=kind is not None and kind.is_monitored_only,
        is_job=service.job,
        container_key=_container_key(service),
        configured_name=internal_name(service.name),
    )


def _container_key(service: DiscoveredService) -> str:
    kind = binding_type(service.resource)
    with suppress(Malformed, msgspec.ValidationError):
        if kind is not None and kind.is_container:
            return msgspec.convert(service.resource, kind).container_key
    return ""
