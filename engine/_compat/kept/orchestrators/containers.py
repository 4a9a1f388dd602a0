"""What ``engine.config.discovery.containers`` offered."""

from engine.integrations.docker.find import discover_containers, docker_host
from engine.integrations.kubernetes.find import (
    discover_workloads,
    kubernetes_context,
    no_cluster,
)

__all__ = [
    "discover_containers",
    "discover_workloads",
    "docker_host",
    "kubernetes_context",
    "no_cluster",
]
