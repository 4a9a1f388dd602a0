"""A real Docker daemon in its own namespaces, with images built from this machine's files."""

import os
import re
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.fleet.namespaces import KINDS, first_process, needs_namespaces
from tests.programs import installed
from tests.until import wait_until

DAEMON = ("dockerd", "containerd", "runc")
BOOT = r"""
set -eu
mount --make-rprivate /
mount -t proc proc /proc
umount -R /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir /sys/fs/cgroup/init
echo $$ >/sys/fs/cgroup/init/cgroup.procs
mount -t tmpfs tmpfs /run
ip link set lo up
PATH=$TEST_MACHINE_PATH dockerd --host "unix://$1/docker.sock" --data-root "$1/data" --exec-root /run/docker --pidfile /run/docker.pid \
    --iptables=false --ip6tables=false --ip-masq=false $2 &
wait
"""


def needs_docker(*programs: str) -> list[pytest.MarkDecorator]:
    """Return the markers of a test that starts a daemon and ``programs``."""
    return needs_namespaces("docker", "ip", "ldd", *DAEMON, *programs)


def needs_compose(*programs: str) -> list[pytest.MarkDecorator]:
    """Return the markers of a test that also uses Compose 2."""
    tool = compose_tool()
    has_compose = pytest.mark.skipif(not tool, reason="not installed: Docker Compose 2")
    return [has_compose, *needs_docker(*tool[:1], *programs)]


def compose_tool() -> tuple[str, ...]:
    """Return the Compose command of this machine, or an empty tuple if it is not installed."""
    for tool in (("docker", "compose"), ("docker-compose",)):
        if program := installed(tool[0]):
            argv = (program, *tool[1:], "version", "--short")
            result = subprocess.run(argv, capture_output=True, check=False)
            # Compose version 1 uses a different file format.
            if not result.returncode and not result.stdout.startswith(b"1."):
                return tool
    return ()


class DockerMachine:
    """A Docker daemon that ``docker`` connects to while this context is open."""

    def __init__(self, directory: Path, init: int) -> None:
        self.directory = directory
        self.init = init

    def run(self, *argv: str, cwd: Path | None = None, **more: str) -> str:
        """Run a command as a user would, and return its output."""
        done = subprocess.run(
            argv, cwd=cwd, env=os.environ | more, capture_output=True, text=True, check=False
        )
        assert not done.returncode, f"{argv}: {done.stderr}"
        return (done.stdout + done.stderr).strip()

    def is_up(self) -> bool:
        """Check whether the daemon responds."""
        result = subprocess.run(["docker", "version"], capture_output=True, check=False)
        return not result.returncode

    def make_image(self, name: str, release: str) -> None:
        """Build an image with this machine's ``sh`` and ``sleep`` and a file naming the release."""
        archive = self.directory / "image.tar"
        with tarfile.open(archive, "w") as image:
            for file in sorted(_with_libraries("sh", "sleep")):
                image.add(file.resolve(), arcname=str(file))
            release_file = self.directory / "release"
            release_file.write_text(release)
            image.add(release_file, arcname="/release")
        self.run("docker", "import", "--change", 'CMD ["sleep", "1000"]', str(archive), name)


def _with_libraries(*programs: str) -> set[Path]:
    found: set[Path] = set()
    for program in programs:
        path = installed(program)
        ldd_output = subprocess.run(
            ["ldd", path], capture_output=True, text=True, check=False
        ).stdout
        found |= {Path(path), *map(Path, re.findall(r"(/\S+) \(0x", ldd_output))}
    return found


@contextmanager
def docker_machine(directory: Path, *, shares_network: bool = False) -> Iterator[DockerMachine]:
    """Run a daemon with its data in ``directory``. With ``shares_network`` it leaves the network as is."""
    before = os.environ.get("DOCKER_HOST")
    kinds = [kind for kind in KINDS if not (shares_network and kind == "net")]
    bridge = "--bridge=none" if shares_network else ""
    with first_process(
        BOOT, str(directory), bridge, log=directory / "boot.log", kinds=kinds
    ) as init:
        machine = DockerMachine(directory, init)
        os.environ["DOCKER_HOST"] = f"unix://{directory}/docker.sock"
        try:
            wait_until(machine.is_up)
            yield machine
        finally:
            del os.environ["DOCKER_HOST"]
            if before is not None:
                os.environ["DOCKER_HOST"] = before
