"""Storage of scorecard results, one file per scenario, so that an interrupted run can resume."""

import hashlib
import subprocess
from collections.abc import Iterable
from pathlib import Path

import msgspec

from engine.core.io.files import replace_file
from lab.scorecard.fleets import CHECKOUT, Fleet
from lab.scorecard.recording import Recording
from lab.scorecard.responder import MONIT, PRODUCT


class SceneResult(msgspec.Struct, frozen=True):
    """The stored observations of one scenario, with the tested commit and the path of the logs.

    The score is computed on reading, so the scenario need not run again if the scoring rules change.
    """

    commit: str
    """The product's commit. For Monit, the version of the fleet's files."""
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
        except FileNotFoundError, msgspec.DecodeError:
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


class ResponderStores:
    """The result stores of all responders.

    The product's results apply to one commit, and Monit's to one version of a fleet's files.
    A directory that the user has ``chosen`` holds the results of any version.
    """

    def __init__(self, cache: Path, chosen: Path | None, fleets: Iterable[Fleet]) -> None:
        self._cache = cache
        self._chosen = chosen
        self._commit = current_commit()
        self._fleet_versions = {it.name: fleet_version(it.directory) for it in fleets}

    def version(self, responder: str, fleet: Fleet) -> str:
        """Return the version to which new results of ``responder`` on ``fleet`` apply."""
        return self._fleet_versions[fleet.name] if responder == MONIT else self._commit

    def store(self, responder: str, fleet: Fleet) -> ResultStore:
        """Return the store of the results of ``responder`` on ``fleet``."""
        root = self._chosen or self._cache / "results"
        directory = root if responder == PRODUCT else root / responder
        return ResultStore(
            directory if self._chosen else directory / self.version(responder, fleet)
        )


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
