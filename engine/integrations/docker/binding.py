"""Bindings of a service to a Docker container or a Compose service. No I/O."""

import re
import shlex
from collections.abc import Sequence
from typing import ClassVar

import msgspec

from engine.core.types import Action, RestartService, SetParameter
from engine.observe.platforms.base_binding import RECENT_LOG_LINES, OrchestratorBinding, no_line
from engine.observe.platforms.names import MaxReplicas, check_name

_CONTAINER = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,254}")
_PROJECT = re.compile(r"[a-z0-9][a-z0-9_-]{0,254}")


class _ContainerBinding(OrchestratorBinding, frozen=True):
    """Base class for Docker and Compose bindings, whose state is read in one query."""

    may_be_far: ClassVar[bool] = True
    is_container: ClassVar[bool] = True

    @property
    def read_with(self) -> str:
        """The key that groups services into one status query. All Docker containers share one key."""
        return "docker"

    @classmethod
    def exec_command(cls, container: str) -> tuple[str, ...]:
        """Return the ``docker exec`` command for one container."""
        return ("docker", "exec", container)

    def output_query(self, pids: Sequence[int], container: str, lines: int) -> tuple[str, ...]:
        """Return the command that prints the end of the container's log."""
        return ("docker", "logs", f"--tail={lines}", container) if container else ()


class Docker(_ContainerBinding, frozen=True, forbid_unknown_fields=True, tag="docker"):
    """A Docker container, or a Podman container that is managed through the ``docker`` tool."""

    vanishes_on_crash: ClassVar[bool] = True

    container: str
    """The container's name."""

    def __post_init__(self) -> None:
        """Validate the container name."""
        check_name("container", self.container, _CONTAINER, "orders")

    @property
    def container_key(self) -> str:
        """The container's name."""
        return self.container

    @property
    def recent_log_line(self) -> str:
        """The command for the end of the container's log."""
        return shlex.join(("docker", "logs", f"--tail={RECENT_LOG_LINES}", self.container))

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        if isinstance(action, RestartService):
            return ""
        return 'a plain Docker container cannot be rolled back; use type = "compose"'

    def line_for(self, action: Action) -> str:
        """Return the ``docker`` command for ``action``."""
        if reason := self.why_unsupported(action):
            return no_line(reason)
        return f"docker restart {self.container}"


class Compose(_ContainerBinding, frozen=True, forbid_unknown_fields=True, tag="compose"):
    """A service of a Compose project."""

    has_named_replicas: ClassVar[bool] = True

    project: str
    """The project name, as shown by ``docker compose ls``."""
    service: str
    """The service name in the Compose file."""
    max_replicas: MaxReplicas = msgspec.field(name="most_replicas", default=0)
    """The maximum number of replicas under overload. 0 disables scaling."""

    def __post_init__(self) -> None:
        """Validate the project and service names."""
        check_name("project", self.project, _PROJECT, "shop")
        check_name("service", self.service, _CONTAINER, "orders")

    @property
    def container_key(self) -> str:
        """The project and the service."""
        return f"{self.project}/{self.service}"

    @property
    def change_group(self) -> str:
        """The Compose project."""
        return self.project

    @property
    def knows_releases(self) -> bool:
        """Always True: a rollback uses an earlier image that is still on the host."""
        return True

    @property
    def max_instances(self) -> int:
        """The maximum number of containers."""
        return self.max_replicas

    @property
    def recent_log_line(self) -> str:
        """The command for the end of the containers' logs."""
        project = ("docker", "compose", "-p", self.project)
        return shlex.join((*project, "logs", f"--tail={RECENT_LOG_LINES}", self.service))

    @classmethod
    def replica_line(cls, verb: str, replica: str) -> str:
        """Return the command for one container."""
        return f"docker {verb} {replica}"

    def line_for(self, action: Action) -> str:
        """Return the ``docker compose`` command for ``action``."""
        if isinstance(action, RestartService):
            # Restarting a dependent service needs its own approval.
            return f"docker compose -p {self.project} restart --no-deps {self.service}"
        release = shlex.quote(action.to_release)
        up = f"docker compose -p {self.project} up -d --no-deps {self.service}"
        return f"{up} with its image pinned to {release}"

    def scale_line(self, action: SetParameter) -> str:
        """Return the ``docker compose`` command that scales without recreating running containers."""
        scale = f"--scale {self.service}={shlex.quote(action.new)} {self.service}"
        return f"docker compose -p {self.project} up -d --no-recreate {scale}"
