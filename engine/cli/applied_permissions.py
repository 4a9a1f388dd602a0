"""Instructions for removing Kubernetes permissions that the user applied manually."""

from pathlib import Path

from engine.config.loader import read_settings
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.remediation.orchestrators.kubernetes.binding import Kubernetes
from engine.remediation.orchestrators.kubernetes.rights import without_rights

__all__ = ["print_permission_cleanup"]


def print_permission_cleanup(config: Path) -> None:
    """Print the commands that remove this program's permissions from a Kubernetes cluster.

    These are the permissions that ``connect --print-permissions`` printed for the user to apply.
    """
    try:
        resources = read_settings(config)[0].resources.values() if config.exists() else ()
    except Malformed:
        return  # Without readable settings the cluster is unknown.
    lines = [*without_rights(it for it in resources if isinstance(it, Kubernetes))]
    if lines:
        print(
            f"if you applied the permissions from {COMMAND} connect --print-permissions, "
            "remove them with:"
        )
        print(*(f"  {line}" for line in lines), sep="\n")
