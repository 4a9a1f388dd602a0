"""A new orchestrator needs only one directory. The example ``herd/`` is added to a copy of the program."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[4]
TOOL = """#!/bin/sh
cat {folder}/listed
"""


class Copy:
    """A copy of the program with that directory, and a stub ``herd`` that prints preset output."""

    def __init__(self, directory: Path) -> None:
        self.directory, self.herd = directory, directory / "engine/integrations/herd"
        # The copy includes the compiled bytecode.
        shutil.copytree(ROOT / "engine", directory / "engine")
        shutil.copy(ROOT / "main.py", directory)
        shutil.copytree(Path(__file__).with_name("herd"), self.herd)
        # The only herd service has no connections to sample.
        with (directory / "engine/config/discovery/scan.py").open("a") as file:
            file.write("WATCHED_S = 0.0\n")
        (directory / "herd").write_text(TOOL.format(folder=directory))
        (directory / "herd").chmod(0o700)

    def lists(self, pid: int, before: str = "") -> None:
        service = {"name": "stock", "state": "running", "pid": pid, "started_ms": 1}
        listed = {"home": str(self.directory), "services": [service]}
        (self.directory / "listed").write_text(before + json.dumps(listed))

    def command_output(self, *words: str) -> str:
        environment = {
            "PATH": f"{self.directory}:{os.environ['PATH']}",
            "XDG_STATE_HOME": str(self.directory),
        }
        done = subprocess.run(
            [sys.executable, "main.py", *words],
            cwd=self.directory,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
        )
        return done.stdout + done.stderr

    def connects(self) -> str:
        return self.command_output("connect", "herd.toml", "--only", "herd", "--yes", "--no-start")


@pytest.fixture
def service():
    nowhere = subprocess.DEVNULL
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=nowhere, stderr=nowhere) as it:
        yield it.pid


def test_its_services_are_discovered_and_read_and_malformed_output_crashes_nothing(
    tmp_path: Path, service: int
) -> None:
    copy = Copy(tmp_path)
    copy.lists(service)

    found = copy.connects()

    assert "restart" in found
    assert "no log file found" not in found
    assert 'type = "herd"' in (tmp_path / "herd.toml").read_text()

    copy.lists(service, before="warning: a newer herd is out\n")
    assert "herd: cannot parse the output" in copy.command_output("doctor", "--config", "herd.toml")
    assert "cannot parse the output" in copy.connects()


def test_a_settings_table_that_its_binding_rejects_is_named(tmp_path: Path, service: int) -> None:
    copy = Copy(tmp_path)
    copy.lists(service)
    find = copy.herd / "find.py"
    find.write_text(find.read_text().replace('"service": it', '"service_": it'))

    assert "did you mean 'service'?" in " ".join(copy.connects().split())


def test_an_incomplete_orchestrator_directory_is_ignored(tmp_path: Path) -> None:
    copy = Copy(tmp_path)
    (copy.herd / "binding.py").unlink()

    assert "invalid choice: 'herd'" in copy.connects()
