"""What ``engine.remediation.resources.kubernetes`` offered."""

from engine.remediation.orchestrators.kubernetes.change import change, replicas, scale
from engine.remediation.orchestrators.kubernetes.read import Deployments, watch

__all__ = ["Deployments", "change", "replicas", "scale", "watch"]
