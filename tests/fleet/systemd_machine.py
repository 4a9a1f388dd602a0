"""A real systemd with its journal, running as PID 1 on a copy-on-write view of this machine."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.fleet.namespaces import first_process, needs_namespaces, tool_inside
from tests.until import wait_until

BOOT = r"""
set -eu
shared=$1 view=$1/view root=$1/view/root
mount --make-rprivate /
mount -t tmpfs tmpfs "$view"
mkdir "$view/upper" "$view/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$view/upper,workdir=$view/work" "$root"
mkdir -p "$root/proc" "$root/sys" "$root/dev" "$root/run" "$root/old" "$root$shared"
mount --bind "$shared" "$root$shared"
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
for device in null zero full random urandom tty; do
    touch "$root/dev/$device"
    mount --bind "/dev/$device" "$root/dev/$device"
done
ln -s /proc/self/fd "$root/dev/fd"
# Only what the tests start, and the journal; none of the machine's own services.
printf '[Unit]\nRequires=systemd-journald.service\nAfter=systemd-journald.service\nAllowIsolate=yes\n' \
    >"$root/etc/systemd/system/test.target"
for unit in systemd-tmpfiles-setup systemd-sysctl; do
    ln -sf /dev/null "$root/etc/systemd/system/$unit.service"
done
cd "$root"
pivot_root . old
PATH=$TEST_MACHINE_PATH  # The new root lacks the restricted PATH if /tmp is a filesystem of its own.
umount -l /old
exec env -i container=test PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd --system --unit=test.target --show-status=no
"""


def needs_systemd(*programs: str) -> list[pytest.MarkDecorator]:
    """Return the markers of a test that boots such a machine and starts ``programs``."""
    return needs_namespaces("systemctl", "journalctl", "pivot_root", "runuser", *programs)


class SystemdMachine:
    """A systemd machine whose real tools come before the host's on ``PATH``."""

    def __init__(self, init: int, directory: Path) -> None:
        self.init = init
        self._directory = directory
        self.tools = self.tools_of("root")

    def tools_of(self, user: str) -> Path:
        """Return a directory of tools that run as ``user`` in the machine."""
        directory = self._directory / f"tools-{user}"
        directory.mkdir()
        for tool in ("systemctl", "journalctl"):
            tool_inside(self.init, tool, directory, user)
        return directory

    def run(self, *argv: str, given: str = "") -> str:
        """Run a command in the machine and return its output."""
        done = self._try(*argv, given=given)
        assert not done.returncode, f"{argv}: {done.stderr}"
        return done.stdout.strip()

    def _try(self, *argv: str, given: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            ("nsenter", f"--target={self.init}", "--all", "--", *argv),
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
            cwd="/",
            input=given,
            capture_output=True,
            text=True,
            check=False,
        )

    def install(self, unit: str, text: str) -> None:
        """Write a unit file and reload systemd."""
        self.run("tee", f"/etc/systemd/system/{unit}", given=text)
        self.run("systemctl", "daemon-reload")

    def kill(self, unit: str) -> None:
        """Kill a unit's process as the OOM killer would."""
        self.run("systemctl", "kill", "--kill-who=main", "--signal=KILL", unit)

    def is_up(self) -> bool:
        """Check whether systemd has finished booting."""
        return not self._try("systemctl", "is-active", "--quiet", "test.target").returncode


@contextmanager
def systemd_machine(directory: Path) -> Iterator[SystemdMachine]:
    """Yield a machine that has ``directory`` at the same path as the host."""
    (directory / "view").mkdir()
    with first_process(BOOT, str(directory), log=directory / "boot.log") as init:
        comm = Path(f"/proc/{init}/comm")
        wait_until(lambda: comm.read_text().strip() == "systemd")
        machine = SystemdMachine(init, directory)
        wait_until(machine.is_up)
        os.environ["PATH"], before = f"{machine.tools}:{os.environ['PATH']}", os.environ["PATH"]
        try:
            yield machine
        finally:
            os.environ["PATH"] = before
