"""What ``engine.remediation.resources.orchestrators`` offered: words that each binding now has of its own."""

from engine.core.types import Action, SetParameter
from engine.integrations.docker.binding import Compose, Docker
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.systemd.binding import Systemd
from engine.platforms.base_binding import OrchestratorBinding

__all__ = ["Compose", "Docker", "Kubernetes", "Systemd", "command_line", "scale_line"]


def command_line(binding: OrchestratorBinding, action: Action) -> str:
    """What carries ``action`` out, as a person would type it."""
    return binding.line_for(action)


def scale_line(binding: OrchestratorBinding, action: SetParameter) -> str:
    """What gives a service another number of runs, as a person would type it."""
    return binding.scale_line(action)
