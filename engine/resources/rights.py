"""The minimal permissions that the actuator's user needs for its services."""

from collections.abc import Mapping

from engine.orchestrators.bound import Bound
from engine.orchestrators.kubernetes.rights import role
from engine.orchestrators.registry import ORCHESTRATORS, needs
from engine.orchestrators.right import ACCOUNT, Right
from engine.orchestrators.systemd.rights import polkit_rule, sudoers_line
from engine.resources.bindings import Binding

__all__ = ["ACCOUNT", "Right", "polkit_rule", "rights_for", "role", "sudoers_line"]


def rights_for(resources: Mapping[str, Binding], user: str) -> list[Right]:
    """Return the permissions that ``user``, who runs the actuator, needs for ``resources``."""
    bindings = [it for it in resources.values() if isinstance(it, Bound)]
    return [
        right
        for folder in ORCHESTRATORS
        for right in needs(folder).rights([it for it in bindings if it.folder == folder], user)
    ]
