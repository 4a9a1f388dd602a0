"""What ``engine.remediation.resources.kubernetes`` offered."""

from engine.integrations.kubernetes.change import change, replicas, scale
from engine.integrations.kubernetes.read import WorkloadReader, watch

__all__ = ["WorkloadReader", "change", "replicas", "scale", "watch"]
