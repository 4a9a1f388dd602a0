"""A launcher that runs the emulator's containers as plain local processes.

The emulator starts containers through the Docker SDK. This module implements the calls that it
uses: a known image maps to a program in this repository, a container is a process with its own log,
and a volume is a directory. ECS tasks therefore really run, exit and get replaced, and SSM commands
run in a real shell. There is no isolation: tasks share the machine and its loopback interface
(``lab.aws_emulator.addresses``) and run as the user who started the emulator.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from infra.localaws.processes import kill_all_in
from lab.aws_emulator.addresses import TaskAddresses
from lab.aws_emulator.spawner import SpawnRequest, spawn

REPOSITORY = Path(__file__).resolve().parents[2]
MAX_EXITED_CONTAINERS = 64
"""Number of exited containers that are retained so that their exit codes can be queried."""
FOLLOW_EVERY_S = 0.1
EXEC_TIMEOUT_S = 300.0
PRODUCT_ENDPOINT_FILE = "product-endpoint"
"""A file in the emulator's directory with the URL through which the product's tasks call AWS."""
DOCKERS_HOST = "host.docker.internal"
IMAGE_APP_DIR = "/app"
"""Application directory inside our image. The emulator maps it to this repository."""
NAME = "com.amazonaws.ecs.container-name"
ADDRESS = {"NetworkSettings": {"Networks": {"loopback": {"IPAddress": "127.0.0.1"}}}}


class DockerNotFound(Exception):
    """No container or image has this name or ID."""


class UnknownImage(DockerNotFound):
    """The image is not mapped to a local program."""


def _our_program() -> tuple[str, ...]:
    return (sys.executable, str(REPOSITORY / "main.py"))


def _watched_service() -> tuple[str, ...]:
    return (sys.executable, "-m", "lab.aws_emulator.watched_service")


def _forwarder() -> tuple[str, ...]:
    return (sys.executable, "-m", "lab.aws_emulator.forwarder")


IMAGES: Mapping[str, Callable[[], tuple[str, ...]]] = {
    "incident-commander": _our_program,
    # The service that a deployment rehearsal monitors.
    "watched-service": _watched_service,
    # The tunnel through which UI clients reach the engine.
    "tunnel": _forwarder,
    # Image for EC2 instances. It has no entrypoint, so only the given command runs.
    "shell": lambda: (),
    # The emulator starts it first in a task with several containers.
    "pause": lambda: ("sleep", "infinity"),
}
"""The local program for each image, keyed by the last part of the repository name."""


def image_entrypoint(image: str) -> tuple[str, ...]:
    """Return the entrypoint command of an image.

    Raises:
        UnknownImage: The image is not supported. The message lists the supported images.
    """
    name = image.rpartition("/")[2].partition("@")[0].partition(":")[0]
    if name not in IMAGES:
        raise UnknownImage(f"image {image}: the emulator supports only {', '.join(IMAGES)}")
    return IMAGES[name]()


@dataclass
class ProcessContainer:
    """A local process with the interface of a Docker SDK container."""

    id: str
    name: str
    labels: Mapping[str, str]
    log: Path
    process: subprocess.Popen[bytes]
    directory: Path
    environment: Mapping[str, str]
    forget: Callable[[str], None]
    attrs: dict[str, Any] = field(default_factory=lambda: dict(ADDRESS))

    @property
    def status(self) -> str:
        """The container's state: ``running`` or ``exited``."""
        return "running" if self.process.poll() is None else "exited"

    def reload(self) -> None:
        """Do nothing, because ``status`` is always current."""

    def wait(self) -> dict[str, int]:
        """Wait for the exit code. A signal is reported as 128 plus its number, as in Docker."""
        code = self.process.wait()
        return {"StatusCode": 128 - code if code < 0 else code}

    def stop(self, timeout: float = 10) -> None:
        """Send SIGTERM to the process group, then SIGKILL after ``timeout`` seconds."""
        self._signal(signal.SIGTERM)
        try:
            self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            self._signal(signal.SIGKILL)
            self.process.wait()

    def remove(self, *, v: bool = False, force: bool = False) -> None:
        """Remove the container from the launcher.

        Args:
            v: Also remove anonymous volumes. Ignored, because there are none.
            force: Kill the container first if it is still running.

        Raises:
            RuntimeError: The container is running and ``force`` is not set.
        """
        if self.process.poll() is None:
            if not force:
                raise RuntimeError(f"{self.name} is running")
            self._signal(signal.SIGKILL)
            self.process.wait()
        kill_all_in(self.directory)  # As in a container, nothing outlives the main process.
        self.forget(self.id)

    def logs(
        self,
        *,
        stream: bool = False,
        follow: bool = False,
        stdout: bool = True,
        stderr: bool = True,
        tail: int | str = "all",
    ) -> bytes | Iterator[bytes]:
        """Return the container's output: all of it, the last ``tail`` lines, or a stream."""
        if stream:
            return self._follow() if follow else iter([self.log.read_bytes()])
        content = self.log.read_bytes()
        return content if isinstance(tail, str) else b"".join(content.splitlines(True)[-tail:])

    def exec_run(self, argv: list[str], *, demux: bool = False) -> ContainerExecResult:
        """Run a command in the container's directory and environment, and wait for it."""
        try:
            ran = subprocess.run(
                argv,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                env=dict(self.environment),
                cwd=self.directory,
                timeout=EXEC_TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return ContainerExecResult(124, (b"", b"not done within 300 s") if demux else b"")
        output = (ran.stdout, ran.stderr) if demux else ran.stdout + ran.stderr
        return ContainerExecResult(ran.returncode, output)

    def _follow(self) -> Iterator[bytes]:
        with self.log.open("rb") as file:
            while True:
                ended = self.process.poll() is not None
                chunk = file.read()
                if chunk:
                    yield chunk
                elif ended:
                    return
                else:
                    # Poll, because another process writes the file and there is no event to wait
                    # for.
                    time.sleep(FOLLOW_EVERY_S)

    def _signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)


@dataclass(frozen=True)
class ContainerExecResult:
    """Exit code and output of a command that ran inside a container."""

    exit_code: int
    output: bytes | tuple[bytes, bytes]


@dataclass(frozen=True)
class Image:
    """A local image that never needs to be pulled."""

    id: str
    attrs: Mapping[str, Any]

    def tag(self, _repository: str, tag: str = "latest") -> bool:
        """Accept any non-empty tag without storing it."""
        return bool(tag)


class Launcher:
    """A replacement for the Docker SDK client. It also serves as its own ``containers`` API."""

    def __init__(self, directory: Path, addresses: TaskAddresses, token: str = "") -> None:
        """Create a launcher without any containers.

        Args:
            directory: Directory for the logs and working directories of the ECS tasks.
            addresses: Allocator of the tasks' loopback IP addresses.
            token: Token with which tasks fetch the credentials of their IAM roles.
        """
        self._directory = directory
        self._token = token
        self._addresses = addresses
        self._lock = threading.Lock()
        self._running: dict[str, ProcessContainer] = {}
        self.containers = self
        self.images = _Images()

    def run(
        self,
        image: str,
        command: list[str] | str | None = None,
        **options: Any,  # noqa: ANN401 - Docker's keywords
    ) -> ProcessContainer:
        """Start a container as a local process. Most Docker options are ignored.

        Raises:
            UnknownImage: The image is not mapped to a local program.
            OSError: The program cannot be started.
        """
        words = [command] if isinstance(command, str) else list(command or [])
        identity = uuid.uuid4().hex + uuid.uuid4().hex
        volumes = Volumes([f"{REPOSITORY}:{IMAGE_APP_DIR}:ro", *(options.get("volumes") or [])])
        name = str(options.get("name") or identity[:12])
        labels: Mapping[str, str] = options.get("labels") or {}

        def here(word: str) -> str:
            return self._addresses.here(volumes.here(word), labels.get(NAME, name))

        environment = {
            "PATH": os.environ.get("PATH", os.defpath),
            "HOME": str(self._directory),
            "LANG": "C.UTF-8",
            "PYTHONUNBUFFERED": "1",
            # An installed package finds its optional packages through this variable.
            "PYTHONPATH": os.pathsep.join(
                filter(None, (str(REPOSITORY), os.environ.get("PYTHONPATH")))
            ),
            "AWS_EC2_METADATA_DISABLED": "true",
            **{
                # The Docker host is the local machine.
                variable: here(str(value).replace(DOCKERS_HOST, "127.0.0.1"))
                for variable, value in (options.get("environment") or {}).items()
            },
            # Override the token that the emulator generates, which it never checks.
            "AWS_CONTAINER_AUTHORIZATION_TOKEN": self._token,
        }
        if "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" in environment:
            raise OSError("the task would request its credentials outside the emulator")
        proxy = self._directory.parent / PRODUCT_ENDPOINT_FILE
        if image_entrypoint(image) == _our_program() and proxy.exists():
            environment["AWS_ENDPOINT_URL"] = proxy.read_text(encoding="ascii")
        directory = self._directory / identity[:12]
        directory.mkdir(mode=0o700, parents=True)
        argv = (*image_entrypoint(image), *map(here, words))
        log = directory / "log"
        process = spawn(SpawnRequest(argv, environment, directory, log))
        container = ProcessContainer(
            identity,
            name,
            labels,
            log,
            process,
            directory,
            environment,
            self._forget,
        )
        with self._lock:
            self._running[identity] = container
        self._bound()
        return container

    def get(self, name: str) -> ProcessContainer:
        """Return the container with the given ID or name.

        Raises:
            DockerNotFound: There is no such container.
        """
        with self._lock:
            found = self._running.get(name) or next(
                (one for one in self._running.values() if one.name == name), None
            )
        if found is None:
            raise DockerNotFound(f"no container {name}")
        return found

    def list(self, **_: object) -> list[ProcessContainer]:
        """Return all known containers."""
        with self._lock:
            return [*self._running.values()]

    def end_all(self) -> None:
        """Kill and remove all containers."""
        for container in self.list():
            container.remove(force=True)

    def _forget(self, identity: str) -> None:
        with self._lock:
            self._running.pop(identity, None)

    def _bound(self) -> None:
        """Drop the oldest exited containers, so that a crash loop cannot exhaust memory."""
        with self._lock:
            ended = [one for one in self._running.values() if one.process.poll() is not None]
            for one in ended[:-MAX_EXITED_CONTAINERS]:
                del self._running[one.id]


class Volumes:
    """Mapping from a container's mount points to local directories.

    A local process has no mounts, so any path in its command or environment that starts with a
    mount point is rewritten to the directory.
    """

    def __init__(self, binds: list[str]) -> None:
        """Parse ``binds``, which are in Docker's format: ``directory:mount point:rw``."""
        self._directories: list[tuple[str, str]] = []
        for bind in binds:
            directory, mount, *_ = bind.split(":")
            Path(directory).mkdir(mode=0o700, parents=True, exist_ok=True)
            self._directories.append((mount.rstrip("/"), directory))
        # Match the longest mount point first, so that nested mounts win.
        self._directories.sort(key=lambda pair: -len(pair[0]))

    def here(self, word: str) -> str:
        """Replace a container mount point at the start of a string with its local directory."""
        for mount, directory in self._directories:
            if word == mount or word.startswith(f"{mount}/"):
                return directory + word[len(mount) :]
        return word


class _Images:
    """The launcher's replacement for the Docker SDK's ``images`` API."""

    def get(self, image: str) -> Image:
        """Return a supported image.

        Raises:
            UnknownImage: The image is not supported.
        """
        words = image_entrypoint(image)
        return Image(f"local:{image}", {"Config": {"Entrypoint": list(words) or None}})

    def pull(self, image: str, **_: object) -> Image:
        """Return a supported image without downloading anything."""
        return self.get(image)

    def get_registry_data(self, image: str, **_: object) -> Image:
        """Reject the call, because the launcher has no registry.

        Raises:
            UnknownImage: Always.
        """
        raise UnknownImage(f"image {image}: the emulator has no registry")
