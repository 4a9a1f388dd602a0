"""Storage for the drill runs that compare repair strategies.

Each run has its own directory, which is written atomically.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import msgspec

from chaos.drill.measurement import RunRecord
from engine.core.codec import Malformed
from engine.core.io.files import atomic_directory, replace_file
from lab.comparison.schedule import ComparisonRunKey

SETTING = "series.json"
RUNS = "runs"
RUN = "run.json"
LEDGER = "ledger.sqlite"


class ComparisonSettings(msgspec.Struct, frozen=True):
    """The settings that all runs of a comparison share."""

    cap_s: float
    agents: int
    against_swarm: str | None = None


class RunTimelineStep(msgspec.Struct, frozen=True):
    """One line of a run's timeline."""

    at_s: float
    """Seconds since the fault took effect. Negative for earlier events."""
    who: str
    text: str


class StoredRun(msgspec.Struct, frozen=True):
    """A stored run with all the data that the report needs."""

    record: RunRecord
    took_s: float
    """Wall-clock duration of the run, including fleet startup and shutdown."""
    load: float
    """The machine's load average when the run started."""
    steps: tuple[RunTimelineStep, ...] = ()
    certificates: tuple[tuple[str, str], ...] = ()
    """Name and content of each certificate file, which ``admin verify`` can check."""
    tried_before: tuple[str, ...] = ()
    """The reasons why earlier attempts at this run were invalid."""

    @property
    def cell(self) -> ComparisonRunKey:
        """The drill run's key: experiment, seed and repair strategy."""
        return ComparisonRunKey(self.record.experiment, self.record.seed, self.record.policy)


def name_of(cell: ComparisonRunKey) -> str:
    """Return the directory name for a run."""
    return f"{cell.experiment}-{cell.seed}-{cell.policy}"


class ComparisonRunStore:
    """The directory that stores the runs of one comparison."""

    def __init__(self, directory: Path, setting: ComparisonSettings) -> None:
        """Open the stored drill comparison in the given directory, or create one there.

        Raises:
            Malformed: The directory is unusable or holds invalid files or different settings.
        """
        self.directory = directory
        self._runs: dict[ComparisonRunKey, StoredRun] = {}
        try:
            (directory / RUNS).mkdir(parents=True, exist_ok=True)
            self._agree_on(setting)
        except OSError as error:
            raise Malformed(f"{directory}: {error.strerror}; choose another directory") from None
        for path in sorted((directory / RUNS).glob(f"*/{RUN}")):
            run = _read(path, _run)
            self._runs[run.cell] = run

    def _agree_on(self, setting: ComparisonSettings) -> None:
        path = self.directory / SETTING
        if not path.exists():
            replace_file(path, msgspec.json.encode(setting) + b"\n")
            return
        kept = _read(path, _setting)
        if kept != setting:
            against = f" --agent-fault {kept.against_swarm}" if kept.against_swarm else ""
            raise Malformed(
                f"{self.directory}: its runs used --cap {kept.cap_s:g} --agents "
                f"{kept.agents}{against}; use the same options or another directory"
            )

    def __iter__(self) -> Iterator[StoredRun]:
        """Iterate over all runs, sorted by experiment and seed."""
        return iter(self._runs[cell] for cell in sorted(self._runs))

    def get(self, cell: ComparisonRunKey) -> StoredRun | None:
        """Return the stored drill run with the given key (experiment, seed and strategy), or None."""
        return self._runs.get(cell)

    def keep(self, run: StoredRun) -> None:
        """Store a drill run with its ledger and certificates, replacing any earlier attempt.

        Raises:
            Malformed: The files cannot be written.
        """
        try:
            self._write(run)
        except OSError as error:
            raise Malformed(
                f"{self.directory}: {error.strerror or error}; fix this, then run the same "
                "command to continue"
            ) from None

    def _write(self, run: StoredRun) -> None:
        run_directory = self.directory / RUNS / name_of(run.cell)
        shutil.rmtree(run_directory, ignore_errors=True)
        with atomic_directory(run_directory) as scratch:
            if run.record.ledger is not None:
                source = Path(run.record.ledger).parent
                shutil.copytree(source, scratch, dirs_exist_ok=True)
                ledger = str(Path(RUNS) / run_directory.name / LEDGER)
                record = msgspec.structs.replace(run.record, ledger=ledger)
                run = msgspec.structs.replace(run, record=record)
            for name, content in run.certificates:
                replace_file(scratch / name, content)
            replace_file(scratch / RUN, msgspec.json.encode(run) + b"\n")
        self._runs[run.cell] = run


_run = msgspec.json.Decoder(StoredRun)
_setting = msgspec.json.Decoder(ComparisonSettings)


def _read[Kept: (StoredRun, ComparisonSettings)](
    path: Path, decoder: msgspec.json.Decoder[Kept]
) -> Kept:
    try:
        return decoder.decode(path.read_bytes())
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Malformed(
            f"{path}: {error}; delete {path.parent}, then run the same command to recreate it"
        ) from None
