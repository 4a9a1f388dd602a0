"""The minimal permissions that the actuator's user needs for its services."""

from collections.abc import Mapping, Sequence

from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.permission import RequiredPermission
from engine.observe.platforms.registry import ORCHESTRATORS, binding_types, permissions_module
from engine.remediation.resources.bindings import Binding


def required_permissions(
    resources: Mapping[str, Binding], user: str, watched: Sequence[object] = ()
) -> list[RequiredPermission]:
    """Return the permissions that ``user``, who runs the actuator, needs for ``resources``.

    They include those for the ``watched`` namespaces of clusters.
    """
    bindings = [it for it in resources.values() if isinstance(it, OrchestratorBinding)]
    found: list[RequiredPermission] = []
    for directory in ORCHESTRATORS:
        own, permissions = (
            [it for it in bindings if it.package_name == directory],
            permissions_module(directory).permissions,
        )
        is_cluster = any(it.is_in_cluster for it in binding_types(directory))
        found += permissions(own, user, watched) if is_cluster else permissions(own, user)
    return found
