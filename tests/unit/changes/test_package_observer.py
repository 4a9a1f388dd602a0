"""The observer of packages, with a real process and a small database in dpkg's format."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from engine.observe.changes.read.host.packages import DebianPackages, PackageObserver
from engine.observe.checks.collector import CheckContext, ServiceTarget

HISTORY = """
Start-Date: 2026-01-05  06:12:01
Commandline: apt upgrade
Requested-By: ada (1000)
Upgrade: other:amd64 (1, 2), sleeper:amd64 (1.0-1, 1.0-2)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="The observer reads /proc.")
def test_an_upgrade_of_the_package_of_a_running_program_has_an_author(tmp_path: Path) -> None:
    def install(version: str, at_s: float) -> None:
        block = "Package: {}\nStatus: install ok installed\nVersion: {}\n\n"
        (tmp_path / "status").write_text(
            "".join(block.format(it, version) for it in ("sleeper", "other"))
        )
        for name in ("status", "info/sleeper.list"):
            os.utime(tmp_path / name, (at_s, at_s))

    with subprocess.Popen(
        ["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as process:
        assert process.stdin
        assert process.stdout
        process.stdin.write(b"x")
        process.stdout.read(1)
        (tmp_path / "info").mkdir()
        (tmp_path / "info/sleeper.list").write_text(
            f"{Path(f'/proc/{process.pid}/exe').readlink()}\n"
        )
        (tmp_path / "history.log").write_text(HISTORY)
        observer = PackageObserver(
            {"shop"}, DebianPackages(str(tmp_path), f"{tmp_path}/history.log")
        )
        context = CheckContext(
            now_ms=0, services=(ServiceTarget(name="shop", pids=(process.pid,)),)
        )
        install("1.0-1", 1_000)
        (old,) = observer.read(context, {}).parts
        install("1.0-2", time.time() + 5)
        (new,) = observer.read(context, {old.key: old}).parts
    assert old.undo_command == "apt-get install --allow-downgrades sleeper=1.0-1"
    assert (new.version, new.author, new.is_loaded, new.restore) == ("1.0-2", "ada", False, {})
