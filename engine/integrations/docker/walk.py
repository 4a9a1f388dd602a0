"""Docker's answers to a walk: the output, the start error and the ports of containers."""

import errno
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from engine.host import clock
from engine.host.files import real_path
from engine.integrations.docker import client
from engine.integrations.docker.log_stream import FrameDecoder
from engine.walk.model import WalkedService
from engine.walk.read.platforms import (
    MAX_LINES,
    TOOL_TIMEOUT_S,
    LastStart,
    OutputLine,
    WalkPlatform,
    query_tool,
)

MAX_CONTAINERS, MAX_START_LINES = 2, 50
MAX_RESPONSE_BYTES = 16 << 20
_ERROR = "{{.State.Error}}"
_PORTS = "{{range .HostConfig.PortBindings}}{{range .}}port={{.HostPort}} {{end}}{{end}}"


class _State(msgspec.Struct, rename="pascal"):
    error: str = ""


class _PortBinding(msgspec.Struct, rename="pascal"):
    host_port: str = ""


class _HostConfig(msgspec.Struct, rename="pascal"):
    port_bindings: dict[str, list[_PortBinding] | None] | None = None


class _Inspected(msgspec.Struct, rename="pascal"):
    state: _State = msgspec.field(default_factory=_State)
    host_config: _HostConfig = msgspec.field(default_factory=_HostConfig)


class DockerWalk(WalkPlatform):
    """Answers the questions about containers and Compose services.

    A running instance asks a local daemon through its socket. Otherwise ``docker`` is started.
    """

    def __init__(self, failures: dict[str, str]) -> None:
        super().__init__(failures)
        self._is_answering = self._can_inspect = True
        self._inspected: dict[tuple[str, str], str] = {}
        """The answers by container and template. A walk asks for each definition several times."""

    @classmethod
    def describe(cls, service: WalkedService, resource: Mapping[str, str]) -> WalkedService:
        match resource:
            case {"type": "compose", "project": project, "service": name}:
                command = ["docker", "compose", "-p", project, "logs", "--tail=50", name]
            case {"type": "docker", "container": name}:
                command = ["docker", "logs", "--tail=50", name]
                service = replace(service, containers=service.containers or (name,))
            case _:
                return service
        return replace(service, is_container=True, log_command=shlex.join(command))

    def owns(self, service: WalkedService) -> bool:
        return service.is_container or bool(service.containers)

    def output_sources(self, service: WalkedService) -> Sequence[str]:
        return [_output_name(it) for it in service.containers]

    def output(self, service: WalkedService, since_s: float) -> Sequence[OutputLine]:
        found: list[OutputLine] = []
        for name in service.containers[:MAX_CONTAINERS]:
            rows: list[str] = []
            with self.noting(_output_name(name)):
                rows = self._logs(name, since_s)
            for row in rows:
                stamp, _, text = row.partition(" ")
                with suppress(ValueError):
                    found.append(OutputLine(datetime.fromisoformat(stamp).timestamp(), text))
        return sorted(found, key=lambda it: it.at_s)

    def _logs(self, container: str, since_s: float) -> list[str]:
        if not self._is_answering:
            raise TimeoutError("Docker does not answer")
        try:
            output = _read_logs(container, since_s)
        except OSError:
            self._is_answering = False  # Each further call would wait as long.
            raise
        if output is None:
            raise OSError(errno.EIO, "`docker logs` has failed")
        return output.decode(errors="replace").splitlines()

    def last_start(self, service: WalkedService, run_id: str) -> LastStart:
        # If Docker could not start a container, that container's own output is older.
        if refusal := self._inspect_stopped(service, _ERROR).strip().splitlines():
            return LastStart([OutputLine(0, it) for it in refusal], is_complete=True)
        return LastStart(self.output(service, 0)[-MAX_START_LINES:])

    def start_user(self, service: WalkedService) -> None:
        """Return None, because a container has its own files."""

    def definition(self, service: WalkedService) -> str:
        return self._inspect_stopped(service, _PORTS)

    def _inspect_stopped(self, service: WalkedService, template: str) -> str:
        if service.pids or not (service.containers and self._is_answering):
            return ""
        key = (service.containers[0], template)
        if key not in self._inspected and self._can_inspect:
            try:
                self._inspected[key] = _inspect(*key)
            except OSError:
                self._can_inspect = False  # Each further call would wait as long.
        return self._inspected.get(key, "")

    def unfreeze_command(self, service: WalkedService, group: str) -> str:
        is_own = service.containers and not group.endswith(".slice")
        return shlex.join(("docker", "unpause", *service.containers)) if is_own else ""


def _read_logs(container: str, since_s: float) -> bytes | None:
    """Return a container's last lines with their times, or None if Docker rejects the request."""
    if socket := client.known_socket():
        query = f"stdout=1&stderr=1&timestamps=1&tail={MAX_LINES}&since={since_s:.3f}"
        body = _get(socket, container, f"logs?{query}")
        return body and FrameDecoder().feed(body)
    options = ("--timestamps", f"--tail={MAX_LINES}", f"--since={since_s:.3f}")
    result = query_tool("docker", "logs", *options, "--", container)
    return None if result.returncode else result.stdout + result.stderr


def _inspect(container: str, template: str) -> str:
    """Return what ``docker inspect`` prints for ``_ERROR`` or ``_PORTS``."""
    if not (socket := client.known_socket()):
        shown = query_tool("docker", "inspect", f"--format={template}", "--", container)
        return shown.stdout.decode(errors="replace")
    try:
        found = msgspec.json.decode(_get(socket, container, "json") or b"{}", type=_Inspected)
    except msgspec.DecodeError:
        return ""
    bound = (found.host_config.port_bindings or {}).values()
    ports = "".join(f"port={it.host_port} " for own in bound for it in own or ())
    return found.state.error if template == _ERROR else ports


def _get(socket: str, container: str, route: str) -> bytes | None:
    target = f"/containers/{quote(container, safe='')}/{route}"
    limits = (MAX_RESPONSE_BYTES, TOOL_TIMEOUT_S, clock.monotonic_s() + TOOL_TIMEOUT_S)
    is_found, body = client.request_pinned(Path(real_path(socket)), target, *limits)
    return body if is_found else None


def _output_name(container: str) -> str:
    return f"the output of the container {container}"


WALK = DockerWalk
