"""What ``engine.remediation.resources.systemd`` offered."""

from engine.remediation.orchestrators.systemd.change import change
from engine.remediation.orchestrators.systemd.read import Units

__all__ = ["Units", "change"]
