"""The format of the lab's results, with its reader and its writer."""

import hashlib
import os
import platform
import subprocess
from pathlib import Path

import msgspec

from engine.core.io.files import replace_file
from lab.harness.fleets import CHECKOUT


class Result[Recording](msgspec.Struct, frozen=True):
    """What a run has observed, with the tested commit and the directory of the run's logs.

    Scores are computed on reading, so nothing needs to run again if the scoring rules change.
    """

    commit: str
    """The product's commit. For Monit, the version of the fleet's files. Empty if unknown."""
    logs: str
    recording: Recording


class ResultStore[Recording]:
    """A directory with one file for each result, from which an interrupted command resumes."""

    def __init__(self, directory: Path, kind: type[Recording]) -> None:
        self.directory = directory
        self._kind = kind

    def load(self, name: str) -> Result[Recording] | None:
        """Return a stored result, or None if it is missing or damaged."""
        try:
            content = self._path(name).read_bytes()
            if "recording" in msgspec.json.decode(content, type=dict[str, msgspec.Raw]):
                stored = msgspec.json.decode(content, type=Result[msgspec.Raw])
            else:  # Earlier releases of `lab prevention` and `lab soak` stored only the recording.
                stored = Result("", "", msgspec.Raw(content))
            recording = msgspec.json.decode(stored.recording, type=self._kind)
        except FileNotFoundError, msgspec.DecodeError:
            return None
        return Result(stored.commit, stored.logs, recording)

    def save(self, name: str, result: Result[Recording]) -> None:
        """Store a result in place of an earlier one."""
        self.directory.mkdir(parents=True, exist_ok=True)
        write_json(self._path(name), result)

    def discard(self, name: str) -> None:
        """Delete a result, if there is one."""
        self._path(name).unlink(missing_ok=True)

    def _path(self, name: str) -> Path:
        return self.directory / f"{name}.json"


def format_json(value: object) -> str:
    """Return a result or a report as indented JSON."""
    return msgspec.json.format(msgspec.json.encode(value)).decode()


def write_json(path: Path, value: object) -> None:
    """Write a result or a report atomically, so that an interruption leaves the earlier file."""
    replace_file(path, format_json(value) + "\n")


def machine() -> dict[str, str | int | float]:
    """Return a description of this machine to store with measurements."""
    return {
        "system": f"{platform.system()} {platform.release()}",
        "architecture": platform.machine(),
        "python": platform.python_version(),
        "cores": os.cpu_count() or 0,
        "memory_bytes": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        "load": round(os.getloadavg()[0], 2),
    }


def current_commit() -> str:
    """Return the current Git commit, plus a hash of the uncommitted changes if there are any."""
    try:
        commit = _git("rev-parse", "--short=8", "HEAD").decode().strip()
        changes = _git("diff", "HEAD")
    except OSError, subprocess.CalledProcessError:
        return "unknown"
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:6]}" if changes else commit


def fleet_version(directory: Path) -> str:
    """Return a hash of the files that define the fleet in ``directory``, including the shared ones."""
    digest = hashlib.sha256()
    for path in sorted([*directory.rglob("*"), *(directory.parent / "common").rglob("*")]):
        if path.is_file() and path.suffix not in (".md", ".pyc"):
            digest.update(bytes(path.relative_to(directory.parent)) + b"\0")
            digest.update(hashlib.sha256(path.read_bytes()).digest())
    return f"fleet-{digest.hexdigest()[:8]}"


def _git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=CHECKOUT, capture_output=True, check=True).stdout
