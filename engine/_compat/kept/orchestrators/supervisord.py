"""What ``engine.remediation.resources.supervisord`` offered."""

from engine.integrations.supervisord.change import restart
from engine.integrations.supervisord.read import look

__all__ = ["look", "restart"]
