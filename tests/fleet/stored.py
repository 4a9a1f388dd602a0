"""Helpers that run a cluster stored by an earlier release, with an incident open."""

import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import urllib.request
from pathlib import Path

from engine.core.paths import DataPaths
from engine.core.process.parent_watch import die_with_parent_hook
from tests.fleet.commands import ROOT, by_hand, environment
from tests.fleet.own_fleet import free_ports

FORMATS = sorted((Path(__file__).parents[1] / "formats").glob("format-*.tar.xz"))
AGENTS = 5


def unpacked(archive: Path, directory: Path) -> Path:
    """Unpack an earlier release's data into ``directory``.

    The bus gets its own port. On a shared port, two copies would form one cluster with duplicate keys.
    """
    with tarfile.open(archive) as stored:
        # Debian 12's Python has no tar filters, so root would restore the files' original owner.
        for member in stored:
            member.uid, member.gid, member.uname, member.gname = os.getuid(), os.getgid(), "", ""
        stored.extraction_filter = lambda member, _: member
        stored.extractall(directory)
    found = next(directory.iterdir())
    for credential in found.glob("run/bus/*.json"):
        credential.unlink()
    return found


def copy_of_the_program(directory: Path) -> Path:
    """Copy the program, so that a test can replace it with another release."""
    directory.mkdir()
    for part in ("engine", "controlroom", "chaos", "infra", "lab", "assets", "main.py"):
        whole = ROOT / part
        copy = shutil.copytree if whole.is_dir() else shutil.copyfile
        copy(whole, directory / part)
    return directory


def run(directory: Path, *words: str, program: Path = ROOT) -> str:
    done = run_cli(directory, *words, program=program)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def run_cli(directory: Path, *words: str, program: Path = ROOT) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, str(program / "main.py"), *words],
        env=environment(directory / "state"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


class GoingOn:
    """A running cluster in the data directory next to ``mine.toml``."""

    def __init__(
        self, stored: Path, data_dir: str = "run", *words: str, program: Path = ROOT
    ) -> None:
        """Start the cluster with its settings, or with the arguments ``words``."""
        self.directory = stored
        self._program = program
        self.paths = DataPaths(stored / data_dir)
        root = str(self.paths.root)
        if not words:
            settings = stored / "mine.toml"
            port = f"port = {free_ports(AGENTS + 1)}"
            settings.write_text(re.sub(r"port = \d+", port, settings.read_text()))
            words = ("serve", "engine", "--config", str(settings), "--data-dir", root)
            self.paths.settings.write_text(settings.read_text())
        self.port = int(re.findall(r"port = (\d+)", self.paths.settings.read_text())[0])
        self._processes = [self._start("engine", *words)]
        by_hand(self.paths.stream_address.exists, 40, "a stream for screens")
        self._processes.append(self._start("story", "console", "--plain", "--data-dir", root))

    def _start(self, name: str, *words: str) -> subprocess.Popen[bytes]:
        with (self.directory / f"{name}.said").open("wb") as log_file:
            return subprocess.Popen(
                [sys.executable, str(self._program / "main.py"), *words],
                env=environment(self.directory / "state"),
                stdin=subprocess.PIPE,
                stdout=log_file,
                stderr=log_file,
                preexec_fn=die_with_parent_hook(os.getpid()),
            )

    @property
    def timeline_text(self) -> str:
        return (self.directory / "story.said").read_text()

    def page(self, status: str) -> None:
        """Send all agents the status of the alert that the cluster is configured for."""
        token = self.paths.ingest_token.read_text().strip()
        alert = {
            "status": status,
            "labels": {"alertname": "Slow", "service": "orders"},
            "startsAt": "2026-12-20T10:00:00Z",
            "endsAt": "2026-12-20T10:05:00Z",
            "fingerprint": "b5a5",
        }
        body = json.dumps({"version": "4", "alerts": [alert]}).encode()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        for port in range(self.port, self.port + AGENTS + 1):
            request = urllib.request.Request(f"http://127.0.0.1:{port}/alertmanager", body, headers)
            urllib.request.urlopen(request, timeout=10).close()

    def stop(self) -> None:
        for process in reversed(self._processes):
            assert process.stdin is not None
            process.stdin.close()
            process.terminate()
            process.wait(20)

    def kill(self) -> None:
        """Kill the cluster as a power failure would."""
        for process in self._processes:
            assert process.stdin is not None
            process.kill()
            process.stdin.close()
            process.wait(20)
