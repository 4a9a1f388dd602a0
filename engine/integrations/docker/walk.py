"""Docker's answers to a walk: the output, the start error and the ports of containers."""

import errno
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime

from msgspec.structs import replace

from engine.walk.model import WalkedService
from engine.walk.read.platforms import (
    MAX_LINES,
    LastStart,
    OutputLine,
    WalkPlatform,
    query_tool,
)

MAX_CONTAINERS, MAX_START_LINES = 2, 50
_PORTS = "{{range .HostConfig.PortBindings}}{{range .}}port={{.HostPort}} {{end}}{{end}}"


class DockerWalk(WalkPlatform):
    """Answers the questions about containers and Compose services."""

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
        options = ("--timestamps", f"--tail={MAX_LINES}", f"--since={since_s:.3f}")
        try:
            result = query_tool("docker", "logs", *options, "--", container)
        except OSError:
            self._is_answering = False  # Each further call would wait as long.
            raise
        if result.returncode:
            raise OSError(errno.EIO, "`docker logs` has failed")
        return (result.stdout + result.stderr).decode(errors="replace").splitlines()

    def last_start(self, service: WalkedService, run_id: str) -> LastStart:
        # If Docker could not start a container, that container's own output is older.
        if refusal := self._inspect_stopped(service, "{{.State.Error}}").strip().splitlines():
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
                shown = query_tool("docker", "inspect", f"--format={template}", "--", key[0])
                self._inspected[key] = shown.stdout.decode(errors="replace")
            except OSError:
                self._can_inspect = False  # Each further call would wait as long.
        return self._inspected.get(key, "")

    def unfreeze_command(self, service: WalkedService, group: str) -> str:
        is_own = service.containers and not group.endswith(".slice")
        return shlex.join(("docker", "unpause", *service.containers)) if is_own else ""


def _output_name(container: str) -> str:
    return f"the output of the container {container}"


WALK = DockerWalk
