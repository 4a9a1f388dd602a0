"""What ``engine.remediation.resources.docker`` offered."""

from engine.integrations.docker.change import restart
from engine.integrations.docker.read import (
    ContainerReader,
    containers_of,
    project_containers,
)

__all__ = ["ContainerReader", "containers_of", "project_containers", "restart"]
