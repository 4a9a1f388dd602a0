"""Archives the ledger, keys, epoch configurations, evidence and replay data of a drill run.

The archive lets you verify the run after its environment has been deleted.
"""

import asyncio
import shutil
import sqlite3
from collections.abc import Collection
from contextlib import closing, suppress
from pathlib import Path

import platformdirs

from chaos.drill.observation import LedgerTail
from engine.cli.admin.verify import VerificationFailed, verify
from engine.consensus.ledger.archives import copy_archives
from engine.consensus.ledger.byzantine_evidence import evidence_of
from engine.consensus.ledger.reading import write_proof
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.types import AgentId

SEAL_TIMEOUT_S = 15.0
POLL_S = 0.1
MAX_ARCHIVED_RUNS = 200
"""Maximum number of archived runs, about 100 MB in total. A kill matrix has 136 runs."""


def results_dir() -> Path:
    """Return the directory in which drill ledgers are archived."""
    return platformdirs.user_state_path("incident-commander") / "drills"


class DrillArchive:
    """The archive directory of one drill run."""

    def __init__(self, paths: DataPaths, watch: LedgerTail) -> None:
        """Prepare to archive a drill's data directory, given its paths and a reader of its ledger."""
        self._paths = paths
        self._watch = watch
        self._directory = results_dir() / paths.root.name
        self._keys = self._directory / paths.genesis.name
        self.ledger = self._directory / "ledger.sqlite"

    def keep_files(self) -> None:
        """Copy the files needed to verify the ledger into the archive.

        Also delete the oldest archived drill runs if there are more than ``MAX_ARCHIVED_RUNS``.
        """
        self._directory.mkdir(parents=True, exist_ok=True)
        for old in oldest_over_limit(self._directory.parent, MAX_ARCHIVED_RUNS):
            shutil.rmtree(old, ignore_errors=True)
        for path in (self._paths.genesis, self._paths.policy, self._paths.manifest):
            shutil.copyfile(path, self._directory / path.name)

    def keep_evidence(self, quarantined: Collection[AgentId]) -> bool:
        """Write each proof of an agent's misbehaviour from the ledger to its own file.

        Returns:
            Whether every quarantined agent has a proof, and all proofs are valid.
        """
        held = []
        for culprit, proof in self._watch.proofs.items():
            path = self._directory / f"evidence-{culprit}.json"
            write_proof(evidence_of(proof), path)
            held.append(_passes_verification(path, self._keys))
        return all(held) and len(held) == len(quarantined)

    async def keep_ledger(self) -> bool:
        """Copy the engine's ledger into the archive once a quorum of agents has signed the latest entry.

        Return whether the copy passes verification.
        """
        with suppress(FileNotFoundError):
            # Needed to verify single certificates from later epochs. The ledger verifies without
            # it.
            shutil.copyfile(
                self._paths.epoch_configs, self._directory / self._paths.epoch_configs.name
            )
        deadline = asyncio.get_running_loop().time() + SEAL_TIMEOUT_S
        verified = False
        while not verified and asyncio.get_running_loop().time() < deadline:
            await asyncio.sleep(POLL_S)
            self._watch.poll()
            with suppress(sqlite3.Error):
                copy_database(self._paths.engine_ledger, self.ledger)
                copy_archives(self._paths.engine_ledger, self.ledger)
                verified = _passes_verification(self.ledger, self._keys)
        for beside in (self._paths.trace, self._paths.state_history, self._paths.telemetry_buffer):
            # These files are only for replays. Verification uses the ledger.
            with suppress(sqlite3.Error):
                copy_database(beside, self._directory / beside.name)
        return verified


def oldest_over_limit(directory: Path, max_files: int) -> list[Path]:
    """Return the oldest entries of a directory that must be deleted to stay within a maximum count.

    The oldest entry comes first.
    """
    found = []
    for path in directory.iterdir():
        with suppress(FileNotFoundError):
            found.append((path.stat().st_mtime_ns, path))
    return [path for _, path in sorted(found)[: max(0, len(found) - max_files)]]


def copy_database(source: Path, target: Path) -> None:
    """Copy a consistent snapshot of a live SQLite database to a single file.

    Raises:
        sqlite3.Error: ``source`` is missing or unreadable.
    """
    target.unlink(missing_ok=True)
    with (
        closing(sqlite3.connect(f"{source.absolute().as_uri()}?mode=ro", uri=True)) as original,
        closing(sqlite3.connect(target)) as copy,
    ):
        original.backup(copy)
        # Turn off WAL mode, in which every reader of the copy would need a second file.
        copy.execute("PRAGMA journal_mode=DELETE")


def _passes_verification(path: Path, keys: Path) -> bool:
    """Check whether a ledger or evidence file passes the offline verifier."""
    try:
        list(verify(path, keys))
    except VerificationFailed, Malformed:
        return False
    return True
