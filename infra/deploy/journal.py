"""On-disk records of deployment runs: a directory per run with its journal, plan, assembly and logs.

``events.jsonl`` is the source of truth, with one JSON object per line. Each state machine event is
synced to disk before it is acted on. The ``progress`` lines in between are only for display and are
not synced. A line truncated by a crash was never acted on, and is dropped when the run resumes.
"""

import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import msgspec
import platformdirs

from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from infra.deploy.machine import InvalidDeployTransition, replay_events
from infra.deploy.run import AnyDeployEvent, DeployRunState

MAX_JOURNAL_BYTES = 8 << 20
"""Maximum size of a journal. A deployment of 200 resources writes a few hundred kilobytes."""
MAX_KEPT_RUNS = 200
MAX_KEPT_GOOD_RUNS = 3
"""Number of known good assemblies kept on this machine as rollback targets."""


class DeployProgress(msgspec.Struct, frozen=True, tag_field="event", tag="progress"):
    """A progress update for display. It does not affect the run's state."""

    stack: str
    resource: str
    kind: str
    status: str
    reason: str = ""
    done: int = 0
    total: int = 0
    left_s: float = 0.0


class DeployJournalLine(msgspec.Struct, frozen=True):
    """One line of a deployment's journal: a timestamped event or progress update."""

    at_ms: int
    """Unix milliseconds."""
    pid: int
    what: AnyDeployEvent | DeployProgress


_lines = msgspec.json.Decoder(DeployJournalLine)


def default_root() -> Path:
    """Return the default directory for deployment records."""
    return platformdirs.user_state_path("incident-commander") / "deploys"


@dataclass(frozen=True)
class DeployRunDirectory:
    """The directory of one deployment run."""

    path: Path

    @property
    def events(self) -> Path:
        """Path of the journal."""
        return self.path / "events.jsonl"

    @property
    def assembly(self) -> Path:
        """Path of the synthesised cloud assembly."""
        return self.path / "assembly"

    @property
    def plan(self) -> Path:
        """Path of the JSON file with the deployment plan that the user approves."""
        return self.path / "plan.json"

    @property
    def health(self) -> Path:
        """Path of this run's latest health report (JSON)."""
        return self.path / "health.json"

    @property
    def log(self) -> Path:
        """Path of the CDK's output log."""
        return self.path / "cdk.log"

    @property
    def number(self) -> int:
        """The deployment run's sequence number."""
        return int(self.path.name)

    def append(self, line: DeployJournalLine) -> None:
        """Append a line to the journal.

        State machine events are synced to disk before this returns.

        Raises:
            OSError: The write failed. The journal is left unchanged.
        """
        data = msgspec.json.encode(line) + b"\n"
        descriptor = os.open(self.events, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        try:
            end = os.fstat(descriptor).st_size
            try:
                written = os.write(descriptor, data)
                if written != len(data):
                    raise OSError(28, "the disk is full", str(self.events))
                if not isinstance(line.what, DeployProgress):
                    os.fsync(descriptor)
            except OSError:
                # Remove the partial line, so that it does not corrupt the next one.
                os.ftruncate(descriptor, end)
                raise
        finally:
            os.close(descriptor)

    def lines(self) -> list[DeployJournalLine]:
        """Return all lines of the journal, ignoring an incomplete last line.

        Raises:
            Malformed: A line is invalid. The message names the file and line.
        """
        try:
            with self.events.open("rb") as file:
                data = file.read(MAX_JOURNAL_BYTES + 1)
        except OSError as error:
            raise Malformed(f"{self.events}: {error.strerror}") from None
        if len(data) > MAX_JOURNAL_BYTES:
            raise Malformed(f"{self.events}: longer than {MAX_JOURNAL_BYTES} bytes")
        whole = data[: data.rfind(b"\n") + 1]
        found = []
        for number, text in enumerate(whole.splitlines(), 1):
            try:
                found.append(_lines.decode(text))
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                raise Malformed(f"{self.events}: line {number}: {error}") from None
        return found

    def truncate_partial_line(self) -> None:
        """Truncate an incomplete last line left by a crash."""
        with self.events.open("r+b") as file:
            data = file.read(MAX_JOURNAL_BYTES + 1)
            file.truncate(data.rfind(b"\n") + 1)

    def run(self) -> DeployRunState:
        """Replay the journal and return the deployment run's current state.

        Raises:
            Malformed: The journal is unreadable, or is not a valid event sequence for one run.
        """
        events = [line.what for line in self.lines() if not isinstance(line.what, DeployProgress)]
        try:
            return replay_events(events)
        except InvalidDeployTransition as error:
            raise Malformed(f"{self.events}: {error}") from None


class _KnownGoodRuns(msgspec.Struct, frozen=True):
    """The sequence numbers of the deployments that passed all checks, newest first."""

    numbers: tuple[int, ...]


@dataclass(frozen=True)
class DeployRunStore:
    """The local records of all deployment runs of one environment."""

    root: Path
    environment: str

    @property
    def path(self) -> Path:
        """The local directory that holds this environment's deployment records."""
        return self.root / self.environment

    @property
    def emulator(self) -> Path:
        """The directory of the ``local`` environment's emulator."""
        return self.path / "emulator"

    @property
    def lock(self) -> Path:
        """Path of the lock file that a deployment from this machine holds."""
        return self.path / "lock"

    @property
    def health(self) -> Path:
        """Path of the latest health report, from a run or a manual check (JSON)."""
        return self.path / "health.json"

    @property
    def baseline(self) -> Path:
        """Path of the JSON file with the health check latencies of the last successful deployment."""
        return self.path / "baseline.json"

    def make(self) -> DeployRunStore:
        """Create the directory for this environment's deployment records and return ``self``."""
        (self.path / "runs").mkdir(mode=0o700, parents=True, exist_ok=True)
        return self

    def directory(self, number: int) -> DeployRunDirectory:
        """Return the directory of the deployment run with the given sequence number."""
        return DeployRunDirectory(self.path / "runs" / str(number))

    def numbers(self) -> list[int]:
        """Return the sequence numbers of the stored deployment runs, oldest first."""
        try:
            names = [entry.name for entry in (self.path / "runs").iterdir()]
        except OSError:
            return []
        return sorted(int(name) for name in names if name.isdigit())

    def newest(self) -> DeployRunDirectory | None:
        """Return the directory of the latest deployment run, or None if there is none."""
        numbers = self.numbers()
        return self.directory(numbers[-1]) if numbers else None

    def runs(self) -> Iterator[tuple[DeployRunDirectory, DeployRunState]]:
        """Yield the directory and state of each deployment run with a readable journal, newest first."""
        for number in reversed(self.numbers()):
            directory = self.directory(number)
            try:
                yield directory, directory.run()
            except Malformed:
                continue

    def new(self, min_number: int = 1) -> DeployRunDirectory:
        """Create and return the directory for the next deployment run, numbered ``min_number`` or higher."""
        numbers = self.numbers()
        directory = self.directory(max([min_number, *(number + 1 for number in numbers[-1:])]))
        directory.path.mkdir(mode=0o700)
        return directory

    def durations_s(self, before: int) -> dict[str, float]:
        """Return how many seconds each stack took to deploy last time.

        The times come from the latest deployment that changed a stack before the one with the given
        sequence number.
        """
        for number in reversed(self.numbers()):
            if number >= before:
                continue
            try:
                lines = self.directory(number).lines()
            except Malformed:
                continue
            at_ms: dict[str, list[int]] = {}
            for line in lines:
                if isinstance(line.what, DeployProgress):
                    at_ms.setdefault(line.what.stack, []).append(line.at_ms)
            if at_ms:
                return {name: (times[-1] - times[0]) / 1000 for name, times in at_ms.items()}
        return {}

    # --- the last good assembly -----------------------------------------------------------------

    def goods(self) -> list[int]:
        """Return the sequence numbers of the successful deployments that can be rolled back to.

        The newest comes first. A deployment is listed only while its CDK assembly is still stored.

        Raises:
            Malformed: The list of known good deployments is unreadable.
        """
        file = self.path / "good.json"
        try:
            numbers = msgspec.json.decode(file.read_bytes(), type=_KnownGoodRuns).numbers
        except FileNotFoundError:
            return []
        except (OSError, msgspec.DecodeError) as error:
            raise Malformed(
                f"{file}: {error}. Delete the file to reset the list of known good deployments."
            ) from None
        return [number for number in numbers if self.directory(number).assembly.is_dir()]

    def good(self) -> int:
        """Return the sequence number of the last known good deployment, or 0 if there is none."""
        return next(iter(self.goods()), 0)

    def before(self, good: int, wanted: int) -> int:
        """Return the sequence number of the deployment that a manual rollback should restore.

        Args:
            good: The number of the last known good deployment.
            wanted: The number that the user requested, or 0 to choose automatically.

        Raises:
            Malformed: The requested deployment's CDK assembly is not stored.
        """
        goods = self.goods()
        if wanted:
            if wanted not in goods:
                kept = ", ".join(map(str, goods)) or "none"
                raise Malformed(f"cannot roll back to run {wanted}; available runs: {kept}")
            return wanted
        newest = next((run for _, run in self.runs() if run.kind.value != "plan"), None)
        is_newest_good = newest is not None and newest.is_successful and newest.number == good
        return (
            next((number for number in goods if number != good), good) if is_newest_good else good
        )

    def keep(self, run: DeployRunState) -> None:
        """Record the given deployment as known good, and delete CDK assemblies too old to roll back to."""
        goods = [run.number, *(number for number in self.goods() if number != run.number)]
        goods = goods[:MAX_KEPT_GOOD_RUNS]
        write_durably(self.path / "good.json", msgspec.json.encode(_KnownGoodRuns(tuple(goods))))
        self.prune(set(goods))

    def forget(self) -> None:
        """Delete the list of known good deployments and the health data, after a destroy."""
        (self.path / "good.json").unlink(missing_ok=True)
        self.baseline.unlink(missing_ok=True)
        self.health.unlink(missing_ok=True)

    def prune(self, wanted: set[int]) -> None:
        """Delete the oldest deployment records, and the CDK assemblies of all but the latest deployment.

        Deployments with the given sequence numbers are kept complete.
        """
        numbers = self.numbers()
        for number in numbers[:-MAX_KEPT_RUNS]:
            if number not in wanted:
                shutil.rmtree(self.directory(number).path, ignore_errors=True)
        for number in numbers[-MAX_KEPT_RUNS:-1]:
            if number not in wanted:
                shutil.rmtree(self.directory(number).assembly, ignore_errors=True)


def write_durably(path: Path, data: bytes) -> None:
    """Replace a file's content with ``data`` and sync it to disk before returning."""
    replace_file(path, data, durable=True)
