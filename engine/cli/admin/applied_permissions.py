"""Instructions for removing Kubernetes permissions that the user applied manually."""

from pathlib import Path

from engine.config.loader import EngineSettings, read_settings
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.permissions import revoke_commands


def print_permission_cleanup(config: Path) -> None:
    """Print the commands that remove this program's permissions from a Kubernetes cluster.

    These are the permissions that ``connect --print-permissions`` printed for the user to apply.
    """
    try:
        settings = read_settings(config)[0] if config.exists() else EngineSettings()
    except Malformed:
        return  # Without readable settings the cluster is unknown.
    listed = [it for it in settings.resources.values() if isinstance(it, Kubernetes)]
    watched = [it.binding(name) for it in settings.kubernetes for name in it.namespaces]
    lines = [*revoke_commands([*listed, *watched])]
    if lines:
        print(
            f"if you applied the permissions from {COMMAND} connect --print-permissions, "
            "remove them with:"
        )
        print(*(f"  {line}" for line in lines), sep="\n")
