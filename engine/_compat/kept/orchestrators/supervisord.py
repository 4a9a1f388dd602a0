"""What ``engine.remediation.resources.supervisord`` offered."""

from engine.remediation.orchestrators.supervisord.change import restart
from engine.remediation.orchestrators.supervisord.read import look

__all__ = ["look", "restart"]
