"""The permissions that are needed to restart and roll back containers. No I/O."""

from collections.abc import Iterator, Sequence

from engine.remediation.orchestrators.docker.binding import Compose, Docker
from engine.remediation.orchestrators.permission import RequiredPermission

__all__ = ["rights"]

_DOCKER = """Docker's socket is as good as root. For restarts alone put a proxy before it, on loopback, and name it in DOCKER_HOST:
linuxserver/socket-proxy with CONTAINERS=1 EVENTS=1 ALLOW_RESTARTS=1 POST=0
"""
_COMPOSE = """A roll back makes containers anew, which no proxy can tell from anything else: it needs Docker's socket itself.
usermod --append --groups docker {user}
"""


def rights(bindings: Sequence[Docker | Compose], user: str) -> Iterator[RequiredPermission]:
    """Yield the permissions that ``user`` needs for the containers and Compose services."""
    if bindings:
        yield RequiredPermission("restart containers", "", _DOCKER)
    if any(isinstance(it, Compose) for it in bindings) and user != "root":
        yield RequiredPermission("roll back services of Compose", "", _COMPOSE.format(user=user))
