"""Storage of scorecard results, one file per scenario, so that an interrupted run can resume."""

import hashlib
import subprocess
from pathlib import Path

import msgspec

from engine.core.io.files import replace_file
from lab.scorecard.fleets import CHECKOUT
from lab.scorecard.recording import Recording


class SceneResult(msgspec.Struct, frozen=True):
    """The stored observations of one scenario, with the tested commit and the path of the logs.

    The score is computed on reading, so the scenario need not run again if the scoring rules change.
    """

    commit: str
    logs: str
    recording: Recording


class ResultStore:
    """A directory of scorecard results, with one file per fleet and scenario."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def load(self, fleet: str, scene: str) -> SceneResult | None:
        """Return a stored result, or None if it is missing or damaged."""
        try:
            return msgspec.json.decode(self._path(fleet, scene).read_bytes(), type=SceneResult)
        except (FileNotFoundError, msgspec.DecodeError):
            return None

    def save(self, fleet: str, scene: str, result: SceneResult) -> None:
        """Store a result in place of an earlier one."""
        path = self._path(fleet, scene)
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, msgspec.json.encode(result))

    def discard(self, fleet: str, scene: str) -> None:
        """Delete a result, if there is one."""
        self._path(fleet, scene).unlink(missing_ok=True)

    def _path(self, fleet: str, scene: str) -> Path:
        return self.directory / fleet / f"{scene}.json"


def current_commit() -> str:
    """Return the current Git commit, plus a hash of the uncommitted changes if there are any."""
    try:
        commit = _git("rev-parse", "--short=8", "HEAD").decode().strip()
        changes = _git("diff", "HEAD")
    except (OSError, subprocess.CalledProcessError):
        return "unknown"
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:6]}" if changes else commit


def _git(*arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=CHECKOUT, capture_output=True, check=True).stdout
