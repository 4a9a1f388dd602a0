"""What ``engine.remediation.resources.systemd`` offered."""

from engine.integrations.systemd.change import change
from engine.integrations.systemd.read import UnitReader

__all__ = ["UnitReader", "change"]
