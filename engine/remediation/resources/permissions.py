"""The minimal permissions that the actuator's user needs for its services."""

from collections.abc import Mapping

from engine.remediation.orchestrators.base_binding import OrchestratorBinding
from engine.remediation.orchestrators.kubernetes.rights import role
from engine.remediation.orchestrators.permission import ACCOUNT, RequiredPermission
from engine.remediation.orchestrators.registry import ORCHESTRATORS, permissions_module
from engine.remediation.orchestrators.systemd.rights import polkit_rule, sudoers_line
from engine.remediation.resources.bindings import Binding

__all__ = [
    "ACCOUNT",
    "RequiredPermission",
    "polkit_rule",
    "required_permissions",
    "role",
    "sudoers_line",
]


def required_permissions(resources: Mapping[str, Binding], user: str) -> list[RequiredPermission]:
    """Return the permissions that ``user``, who runs the actuator, needs for ``resources``."""
    bindings = [it for it in resources.values() if isinstance(it, OrchestratorBinding)]
    return [
        right
        for folder in ORCHESTRATORS
        for right in permissions_module(folder).rights(
            [it for it in bindings if it.folder == folder], user
        )
    ]
