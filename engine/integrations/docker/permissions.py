"""The permissions that are needed to restart and roll back containers. No I/O."""

from collections.abc import Iterator, Sequence

from engine.integrations.docker.binding import Compose, Docker
from engine.observe.platforms.permission import RequiredPermission

_DOCKER = (
    "Access to Docker's socket is equivalent to root. To allow only restarts, put a proxy in "
    "front of it on loopback, and set DOCKER_HOST to the proxy:\n"
    "linuxserver/socket-proxy with CONTAINERS=1 EVENTS=1 ALLOW_RESTARTS=1 POST=0\n"
)
_COMPOSE = (
    "A rollback creates containers, which a proxy cannot restrict safely, so it needs direct "
    "access to Docker's socket.\n"
    "usermod --append --groups docker {user}\n"
)


def permissions(bindings: Sequence[Docker | Compose], user: str) -> Iterator[RequiredPermission]:
    """Yield the permissions that ``user`` needs for the containers and Compose services."""
    if bindings:
        yield RequiredPermission("restart containers", "", _DOCKER)
    if any(isinstance(it, Compose) for it in bindings) and user != "root":
        yield RequiredPermission("roll back Compose services", "", _COMPOSE.format(user=user))
