"""A real Docker daemon in its own namespaces, with images built from this machine's files."""

import os
import re
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.fleet.namespaces import KINDS, first_process, what_is_missing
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
dockerd --host "unix://$1/docker.sock" --data-root "$1/data" --exec-root /run/docker --pidfile /run/docker.pid \
    --iptables=false --ip6tables=false --ip-masq=false $2 &
wait
"""


def docker_is_missing(*more: str) -> str:
    """Return why no daemon can start here, or an empty string if one can."""
    return what_is_missing("docker", *DAEMON, *more)


def compose_tool() -> tuple[str, ...]:
    """Return the Compose command of this machine, or an empty tuple if it is not installed."""
    plugin = ("docker", "compose")
    if not shutil.which("docker"):
        return ()
    if not subprocess.run((*plugin, "version"), capture_output=True, check=False).returncode:
        return plugin
    # Compose version 1 uses a different file format.
    said = (
        subprocess.run(("docker-compose", "version", "--short"), capture_output=True, check=False)
        if shutil.which("docker-compose")
        else None
    )
    return ("docker-compose",) if said is not None and not said.stdout.startswith(b"1.") else ()


class DockerMachine:
    """A Docker daemon that ``docker`` connects to while this context is open."""

    def __init__(self, folder: Path, init: int) -> None:
        self.folder = folder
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
        asked = subprocess.run(["docker", "version"], capture_output=True, check=False)
        return not asked.returncode

    def make_image(self, name: str, release: str) -> None:
        """Build an image with this machine's ``sh`` and ``sleep`` and a file naming the release."""
        archive = self.folder / "image.tar"
        with tarfile.open(archive, "w") as image:
            for file in sorted(_with_libraries("sh", "sleep")):
                image.add(file.resolve(), arcname=str(file))
            told = self.folder / "release"
            told.write_text(release)
            image.add(told, arcname="/release")
        self.run("docker", "import", "--change", 'CMD ["sleep", "1000"]', str(archive), name)


def _with_libraries(*programs: str) -> set[Path]:
    found: set[Path] = set()
    for program in programs:
        path = shutil.which(program)
        assert path is not None
        said = subprocess.run(["ldd", path], capture_output=True, text=True, check=False).stdout
        found |= {Path(path), *map(Path, re.findall(r"(/\S+) \(0x", said))}
    return found


@contextmanager
def docker_machine(folder: Path, *, shares_network: bool = False) -> Iterator[DockerMachine]:
    """Run a daemon with its data in ``folder``. With ``shares_network`` it leaves the network as is."""
    before = os.environ.get("DOCKER_HOST")
    kinds = [kind for kind in KINDS if not (shares_network and kind == "net")]
    bridge = "--bridge=none" if shares_network else ""
    with first_process(BOOT, str(folder), bridge, log=folder / "boot.log", kinds=kinds) as init:
        machine = DockerMachine(folder, init)
        os.environ["DOCKER_HOST"] = f"unix://{folder}/docker.sock"
        try:
            wait_until(machine.is_up)
            yield machine
        finally:
            del os.environ["DOCKER_HOST"]
            if before is not None:
                os.environ["DOCKER_HOST"] = before
