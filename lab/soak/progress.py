"""Saved progress of a soak test, used to resume it and to undo a fault that was left active."""

from pathlib import Path

import msgspec
import platformdirs

from engine.core.codec import digest_of
from lab.harness.results import Result, ResultStore
from lab.soak.scenarios import SoakScenario
from lab.soak.scoring import SoakVerdict
from lab.soak.table import MonitoringCost


class SoakScenarioResult(msgspec.Struct, frozen=True):
    """A scenario's score and the monitoring overhead measured while it ran."""

    judged: SoakVerdict
    cost: MonitoringCost


class SoakProgress(msgspec.Struct, frozen=True):
    """The saved state of a running or interrupted soak test."""

    results: dict[str, SoakScenarioResult] = {}
    """Results keyed by a digest of the scenario's definition, so that an edited scenario runs again."""
    pending_undo: str = msgspec.field(name="standing", default="")
    """The undo command of the active scenario, or an empty string if none is active."""


def scenario_digest(scenario: SoakScenario) -> str:
    """Return a hash of a scenario's definition, so that an edited scenario is run again."""
    return digest_of("scene", msgspec.json.encode(scenario)).hex()[:16]


def progress_file_path(file: Path, data_dir: Path) -> Path:
    """Return the path of the progress file for a soak test file and an instance's data directory."""
    name = digest_of("day", f"{file.resolve()}\n{data_dir.resolve()}".encode()).hex()[:16]
    return platformdirs.user_state_path("incident-commander") / "days" / f"{file.stem}-{name}.json"


class SoakProgressFile:
    """The progress file of one soak test."""

    def __init__(self, path: Path) -> None:
        """Load the progress from ``path``. Start from scratch if the file is missing or invalid."""
        self._store, self._name = ResultStore(path.parent, SoakProgress), path.stem
        stored = self._store.load(self._name)
        self.sofar = stored.recording if stored else SoakProgress()

    def known(self, scenario: SoakScenario) -> SoakScenarioResult | None:
        """Return a scenario's saved result, or None if the scenario has not run in its current form."""
        return self.sofar.results.get(scenario_digest(scenario))

    def stand(self, undo: str) -> None:
        """Save a fault's undo command before injecting it. An empty string clears the command."""
        self._write(msgspec.structs.replace(self.sofar, pending_undo=undo))

    def add(self, scenario: SoakScenario, result: SoakScenarioResult) -> None:
        """Save a scenario's result to the progress file, replacing any earlier result."""
        results = {**self.sofar.results, scenario_digest(scenario): result}
        self._write(msgspec.structs.replace(self.sofar, results=results))

    def forget(self) -> None:
        """Discard the saved results but keep a pending undo command."""
        self._write(SoakProgress(pending_undo=self.sofar.pending_undo))

    def _write(self, sofar: SoakProgress) -> None:
        self.sofar = sofar
        self._store.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._store.save(self._name, Result(commit="", logs="", recording=sofar))
