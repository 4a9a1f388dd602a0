"""What ``engine.config.discovery.containers`` offered."""

from engine.remediation.orchestrators.docker.find import discover_containers, docker_host
from engine.remediation.orchestrators.kubernetes.find import (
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
