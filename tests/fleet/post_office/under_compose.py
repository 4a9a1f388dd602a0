"""The post office with each service in a container of a Compose project."""

import signal
import sys
from pathlib import Path

import yaml

from tests.fleet.commands import by_hand
from tests.fleet.docker_machine import DockerMachine, compose_tool
from tests.fleet.post_office import PostOffice

IMAGE = "post:1"
LENT = ("/usr", "/lib", "/lib64", "/bin", "/etc", "/opt", sys.prefix, sys.base_prefix)
"""Host paths mounted into the containers, so that no Python or Node.js image is downloaded."""


class ComposedOffice(PostOffice):
    """The post office under Compose. Commands run in the daemon's PID namespace to match its PIDs."""

    def __init__(self, directory: Path, machine: DockerMachine) -> None:
        super().__init__(directory)
        self._machine = machine
        self.inside = ("nsenter", f"--target={machine.init}", "--pid", "--mount", "--")

    def open(self) -> list[str]:
        self._machine.make_image(IMAGE, "1")
        lent = [f"{path}:{path}:ro" for path in LENT if Path(path).exists()]
        services = {
            name: {
                "image": IMAGE,
                "command": line,
                "environment": variables,
                "network_mode": "host",
                "working_dir": str(self.directory),
                "volumes": [*lent, f"{self.directory}:{self.directory}"],
                "init": True,
            }
            for name, (line, variables) in self.programs().items()
        }
        project = {"name": "post", "services": services}
        (self.directory / "compose.yaml").write_text(yaml.safe_dump(project))
        self._compose("up", "--detach")
        by_hand(lambda: len(self.pids()) == len(services), 60, "not all containers run")
        return ["--only", "docker"]

    def _compose(self, *words: str) -> str:
        return self._machine.run(*compose_tool(), *words, cwd=self.directory)

    def pids(self) -> dict[str, int]:
        name_format = "{{.Names}}"
        running = self._machine.run("docker", "ps", "--format", name_format).split()
        inspect_lines = [
            self._machine.run("docker", "inspect", "--format", "{{.Name}} {{.State.Pid}}", name)
            for name in running
        ]
        return {it.split()[0].split("-")[1]: int(it.split()[1]) for it in inspect_lines}

    def restart(self, program: str) -> None:
        self._compose("restart", "--timeout", "1", program)

    def signal(self, program: str, number: signal.Signals) -> None:
        if number is signal.SIGSTOP:
            # The container's PID 1 only forwards signals.
            self._machine.run("docker", "exec", f"post-{program}-1", "sh", "-c", "kill -STOP -1")
        else:
            self._machine.run("docker", "kill", f"--signal={number.name}", f"post-{program}-1")

    def stop(self) -> None:
        super().stop()
        self._compose("down", "--timeout", "1")
