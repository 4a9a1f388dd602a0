"""The minimal permissions that the actuator's user needs for its services."""

from collections.abc import Mapping

from engine.remediation.orchestrators.base_binding import Bound
from engine.remediation.orchestrators.kubernetes.rights import role
from engine.remediation.orchestrators.permission import ACCOUNT, Right
from engine.remediation.orchestrators.registry import ORCHESTRATORS, needs
from engine.remediation.orchestrators.systemd.rights import polkit_rule, sudoers_line
from engine.remediation.resources.bindings import Binding

__all__ = ["ACCOUNT", "Right", "polkit_rule", "rights_for", "role", "sudoers_line"]


def rights_for(resources: Mapping[str, Binding], user: str) -> list[Right]:
    """Return the permissions that ``user``, who runs the actuator, needs for ``resources``."""
    bindings = [it for it in resources.values() if isinstance(it, Bound)]
    return [
        right
        for folder in ORCHESTRATORS
        for right in needs(folder).rights([it for it in bindings if it.folder == folder], user)
    ]
