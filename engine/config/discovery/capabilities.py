"""The remediation actions that the engine supports for a discovered service. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.core.codec import Malformed
from engine.core.types import Action, InstanceId, RestartService, RollBack, ServiceName
from engine.observe.platforms.discovered import DiscoveredService
from engine.remediation.resources.bindings import Binding, supports
from engine.remediation.resources.validation import read_resources

_SERVICE, _PROCESS_INSTANCE = ServiceName("service"), InstanceId(1, 1, "1")
_ACTIONS: dict[str, Action] = {
    "restart": RestartService(_SERVICE, _PROCESS_INSTANCE),
    "roll back": RollBack(_SERVICE, _PROCESS_INSTANCE, "0"),
}


def binding_of(resource: Mapping[str, str | int]) -> Binding | None:
    """Parse a ``[resources]`` entry of the settings, which says what runs a service. None if invalid."""
    try:
        return _parse_binding("service", resource)
    except Malformed, msgspec.ValidationError:
        return None


def with_resource_error(service: DiscoveredService) -> DiscoveredService:
    """Validate a service's ``[resources]`` entry, and add any error to the service's ``missing`` list."""
    try:
        if service.resource:
            _parse_binding(service.name, service.resource)
    except (Malformed, msgspec.ValidationError) as error:
        return msgspec.structs.replace(service, missing=(*service.missing, f"fixes ({error})"))
    return service


def _parse_binding(name: str, resource: Mapping[str, str | int]) -> Binding:
    binding: Binding = msgspec.convert(read_resources({name: dict(resource)})[name], Binding)
    return binding


def supported_actions(resource: Mapping[str, str | int]) -> tuple[str, ...]:
    """Return which of ``restart`` and ``roll back`` the ``[resources]`` entry supports."""
    binding = binding_of(resource) if resource else None
    if binding is None:
        return ()
    return tuple(name for name, action in _ACTIONS.items() if supports(binding, action))
