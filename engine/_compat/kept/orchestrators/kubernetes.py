"""What ``engine.remediation.resources.kubernetes`` offered."""

from engine.remediation.orchestrators.kubernetes.change import change, replicas, scale
from engine.remediation.orchestrators.kubernetes.read import WorkloadReader, watch

__all__ = ["WorkloadReader", "change", "replicas", "scale", "watch"]
