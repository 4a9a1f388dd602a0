"""What ``engine.remediation.resources.systemd`` offered."""

from engine.remediation.orchestrators.systemd.change import change
from engine.remediation.orchestrators.systemd.read import UnitReader

__all__ = ["UnitReader", "change"]
