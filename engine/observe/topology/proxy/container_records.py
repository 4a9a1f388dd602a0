"""The record of one container, dead or alive, which the map and the walk share. No I/O."""

from collections.abc import Mapping
from enum import StrEnum
from pathlib import PurePosixPath
from typing import NamedTuple

import msgspec

from engine.core.lifecycle import ContainerHealth
from engine.observe.topology.proxy.model import Address

HOST_NETWORK = "host"
NEW_CONTAINER_S = 3_600


class ContainerState(StrEnum):
    """Whether a container runs, as the rest of a sentence that starts with its name."""

    RUNNING = "is running"
    RESTARTING = "keeps restarting"
    EXITED = "has exited"
    STOPPED = "was stopped"
    CREATED = "was created, but never started"
    MISSING = "does not exist"
    """Its project defines the service, which has no container."""


class NetworkLink(NamedTuple):
    """A container's membership in one network."""

    address: str = ""
    names: frozenset[str] = frozenset()


class ContainerMount(NamedTuple):
    """A volume, or a path of the machine, inside a container."""

    target: str
    source: str
    volume: str = ""
    is_read_only: bool = False


class UnusedVolume(NamedTuple):
    """A volume whose files a container has recreated in another directory."""

    mount: ContainerMount
    directory: str


class ContainerRecord(msgspec.Struct, frozen=True, kw_only=True):
    """What a platform knows about a container. It has no variable's value, which may be a password."""

    name: str
    id: str = ""
    project: str = ""
    service: str = ""
    image: str = ""
    state: ContainerState = ContainerState.RUNNING
    pid: int = 0
    """Its main process, if that runs on this machine."""
    created_s: float = 0
    started_s: float = 0
    finished_s: float = 0
    exit: str = ""
    """How it last exited, also if it has been restarted since."""
    start_error: str = ""
    restart_count: int = 0
    health: ContainerHealth = ContainerHealth.NONE
    health_output: str = ""
    """The output of the last health check, if that has failed."""
    is_check_broken: bool = False
    """Whether the command of its health check cannot run."""
    networks: Mapping[str, NetworkLink] = {}
    network_owner: str = ""
    """The id or the name of the container whose network it uses."""
    ports: frozenset[int] = frozenset()
    """The TCP ports that its image or its definition declares."""
    published: Mapping[Address, int] = {}
    """The port in the container, by the machine's address that leads to it."""
    mounts: tuple[ContainerMount, ...] = ()
    is_read_only: bool = False
    user: str = ""
    directory: str = ""
    memory_limit_bytes: int = 0
    heap_variable: str = ""
    """The variable that limits the heap of its runtime."""
    labels: Mapping[str, str] = {}
    calls: Mapping[Address, tuple[str, ...]] = {}
    """The addresses in its settings, each with the variables that name it."""
    positions: Mapping[str, str] = {}
    """The file and line of its service (""), of each key (``user``) and entry (``labels/NAME``)."""
    start_command: str = ""
    health_command: str = ""
    network_command: str = ""
    former_labels: Mapping[str, str] = {}
    """The labels of a container with another definition that it has just replaced, if that is known."""
    unused_volume: UnusedVolume | None = None

    @property
    def key(self) -> str:
        """The ``container_key`` of its service's binding."""
        return f"{self.project}/{self.service}" if self.service else self.name

    @property
    def is_running(self) -> bool:
        return self.state is ContainerState.RUNNING

    @property
    def is_disconnected(self) -> bool:
        """Whether it has fewer networks than its definition."""
        return len(self.networks) < max(1, len(self.entries("networks")))

    @property
    def addresses(self) -> set[str]:
        return {it.address for it in self.networks.values() if it.address}

    @property
    def names(self) -> set[str]:
        """The host names by which other containers may try to reach it."""
        aliases = (name for it in self.networks.values() for name in it.names)
        return {self.name.lower(), self.service.lower(), *aliases} - {""}

    def is_new_at(self, now_s: float) -> bool:
        """Check whether it was created within the last hour."""
        return now_s - self.created_s < NEW_CONTAINER_S

    def entries(self, key: str) -> list[str]:
        """Return the names below a key of its definition, such as ``environment``."""
        return [it.partition("/")[2] for it in self.positions if it.startswith(f"{key}/")]

    def located(self, text: str, key: str) -> str:
        """Return ``text`` with the file and line of a key or an entry, if those are known."""
        return f"{text} ({self.positions[key]})" if key in self.positions else text

    def mount_of(self, path: str) -> ContainerMount | None:
        """Return the innermost mount that holds a path."""
        holding = (it for it in self.mounts if PurePosixPath(path).is_relative_to(it.target))
        return max(holding, key=lambda it: len(it.target), default=None)
