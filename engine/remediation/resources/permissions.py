"""The minimal permissions that the actuator's user needs for its services."""

from collections.abc import Mapping, Sequence

from engine.integrations.kubernetes.namespace_settings import KubernetesConfig
from engine.integrations.kubernetes.rights import rights, role
from engine.integrations.systemd.rights import polkit_rule, sudoers_line
from engine.platforms.base_binding import OrchestratorBinding
from engine.platforms.permission import ACCOUNT, RequiredPermission
from engine.platforms.registry import ORCHESTRATORS, permissions_module
from engine.remediation.resources.bindings import Binding, Kubernetes

__all__ = [
    "ACCOUNT",
    "RequiredPermission",
    "polkit_rule",
    "required_permissions",
    "role",
    "sudoers_line",
]


def required_permissions(
    resources: Mapping[str, Binding], user: str, watched: Sequence[KubernetesConfig] = ()
) -> list[RequiredPermission]:
    """Return the permissions that ``user``, who runs the actuator, needs for ``resources``.

    They include those for the ``watched`` Kubernetes namespaces.
    """
    bindings = [it for it in resources.values() if isinstance(it, OrchestratorBinding)]
    return [
        right
        for folder in ORCHESTRATORS
        for right in (
            rights([it for it in bindings if isinstance(it, Kubernetes)], user, watched)
            if folder == "kubernetes"
            else permissions_module(folder).rights(
                [it for it in bindings if it.folder == folder], user
            )
        )
    ]
