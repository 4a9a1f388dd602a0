"""A throwaway machine made of a process that runs as PID 1 in its own Linux namespaces.

The host's network, cgroups and mounts are not changed, and nothing is installed.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.programs import installed
from tests.until import wait_until

CGROUPS = Path("/sys/fs/cgroup")
KINDS = ("cgroup", "mount", "net", "uts", "ipc", "pid")


def needs_namespaces(*programs: str) -> list[pytest.MarkDecorator]:
    """Return the markers of a test that creates such a machine and starts ``programs``."""
    has_overlay = "overlay" in Path("/proc/filesystems").read_text()
    return [
        pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for namespaces of its own"),
        pytest.mark.skipif(not has_overlay, reason="this kernel has no overlayfs"),
        pytest.mark.skipif(_cgroup2() is None, reason="no cgroup2 hierarchy is mounted"),
        pytest.mark.programs("unshare", "nsenter", "mount", "umount", *programs),
    ]


def _cgroup2() -> Path | None:
    found = (it for it in (CGROUPS, CGROUPS / "unified") if (it / "cgroup.procs").exists())
    return next((it for it in found if (it / "cgroup.controllers").exists()), None)


def unified_cgroup_of(init: int) -> Path:
    """Return the cgroup that ``first_process`` has created for the machine of ``init``."""
    top = _cgroup2()
    assert top is not None, "needs_namespaces skips without it"
    return (
        top / Path(f"/proc/{init}/cgroup").read_text().rpartition("0::/")[2].split("/")[0].strip()
    )


def processes_of(group: Path) -> list[str]:
    """Return the PIDs in a cgroup and all cgroups below it."""
    return [pid for file in group.rglob("cgroup.procs") for pid in file.read_text().split()]


@contextmanager
def first_process(
    boot: str, *arguments: str, log: Path, kinds: Sequence[str] = KINDS
) -> Iterator[int]:
    """Run the Bash script ``boot`` as PID 1 in new namespaces of ``kinds``. Yield its host PID."""
    top = _cgroup2()
    assert top is not None, "needs_namespaces skips without it"
    group = top / f"test-{os.getpid()}-{log.parent.name}"
    group.mkdir()

    def enter() -> None:
        (group / "cgroup.procs").write_text(str(os.getpid()))

    namespaces = [f"--{kind}" for kind in kinds]
    script = ("bash", "-c", boot, "boot", *arguments)
    with log.open("wb") as log_file:
        keeper = subprocess.Popen(
            ["unshare", *namespaces, "--fork", "--kill-child", *script],
            stdin=subprocess.DEVNULL,
            stdout=log_file,
            stderr=log_file,
            preexec_fn=enter,
        )
    children = Path(f"/proc/{keeper.pid}/task/{keeper.pid}/children")
    try:
        wait_until(lambda: keeper.poll() is not None or bool(children.read_text().strip()))
        assert keeper.poll() is None, log.read_text()
        yield int(children.read_text())
    finally:
        keeper.kill()  # This kills everything in its namespaces.
        keeper.wait()
        wait_until(lambda: _removed(group))


def _removed(group: Path) -> bool:
    """Check whether the cgroup tree is removed. It stays busy until its last process exits."""
    try:
        for directory, _, _ in os.walk(group, topdown=False):
            Path(directory).rmdir()
    except OSError:
        return False
    return True


def tool_inside(init: int, tool: str, directory: Path, user: str = "root") -> None:
    """Write a wrapper into ``directory`` that runs ``tool`` in the namespaces of ``init``."""
    path, real = directory / tool, shutil.which(tool, path="/usr/sbin:/usr/bin:/sbin:/bin")
    runuser = installed("runuser")  # The restricted PATH does not exist in those namespaces.
    path.write_text(
        f'#!/bin/sh\nexec nsenter --target {init} --all -- {runuser} -u {user} -- {real} "$@"\n'
    )
    path.chmod(0o755)
