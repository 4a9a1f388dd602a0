"""What ``engine.remediation.resources.docker`` offered."""

from engine.remediation.orchestrators.docker.change import restart
from engine.remediation.orchestrators.docker.read import (
    ContainerReader,
    containers_of,
    project_containers,
)

__all__ = ["ContainerReader", "containers_of", "project_containers", "restart"]
