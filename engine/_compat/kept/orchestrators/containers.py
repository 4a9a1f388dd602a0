"""What ``engine.config.discovery.containers`` offered."""

from engine.remediation.orchestrators.docker.find import docker_host, look_at_docker
from engine.remediation.orchestrators.kubernetes.find import (
    kubernetes_context,
    look_at_kubernetes,
    no_cluster,
)

__all__ = [
    "docker_host",
    "kubernetes_context",
    "look_at_docker",
    "look_at_kubernetes",
    "no_cluster",
]
