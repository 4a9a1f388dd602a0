"""The remediation actions that the engine supports for a discovered service. No I/O."""

from collections.abc import Mapping

import msgspec

from engine.core.codec import Malformed
from engine.core.types import Action, Generation, RestartService, RollBack, ServiceName
from engine.remediation.orchestrators.discovered import Found
from engine.remediation.resources.bindings import Binding, action_by
from engine.remediation.resources.validation import read_resources

__all__ = ["abilities", "binding_of", "with_objection"]

_SERVICE, _RUN = ServiceName("service"), Generation(1, 1, "1")
_ACTIONS: dict[str, Action] = {
    "restart": RestartService(_SERVICE, _RUN),
    "roll back": RollBack(_SERVICE, _RUN, "0"),
}


def binding_of(resource: Mapping[str, str | int]) -> Binding | None:
    """Parse ``resource`` as a ``[resources]`` entry, or return None if it is not valid."""
    try:
        return _bound("service", resource)
    except (Malformed, msgspec.ValidationError):
        return None


def with_objection(service: Found) -> Found:
    """Return ``service``, with the error added to ``missing`` if its resource is not valid."""
    try:
        if service.resource:
            _bound(service.name, service.resource)
    except (Malformed, msgspec.ValidationError) as error:
        return msgspec.structs.replace(service, missing=(*service.missing, f"repairs ({error})"))
    return service


def _bound(name: str, resource: Mapping[str, str | int]) -> Binding:
    binding: Binding = msgspec.convert(read_resources({name: dict(resource)})[name], Binding)
    return binding


def abilities(resource: Mapping[str, str | int]) -> tuple[str, ...]:
    """Return which of ``restart`` and ``roll back`` the ``[resources]`` entry supports."""
    binding = binding_of(resource) if resource else None
    if binding is None:
        return ()
    return tuple(
        name
        for name, action in _ACTIONS.items()
        if not action_by(binding, action).startswith("nothing")
    )
