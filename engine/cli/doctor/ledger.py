"""The check of ``doctor`` for entries that are missing from the engine's ledger."""

import shlex
import sqlite3
from collections.abc import Iterator
from pathlib import Path

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.consensus.ledger.gaps import find_gap, missing_archives
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.stream.state import ScreenState

_NAME = "ledger"


def ledger_faults(state: ScreenState) -> Iterator[DoctorFinding]:
    """Yield a ``doctor`` finding if the engine reports that it cannot write its ledger."""
    match state.swarm and state.swarm.ledger_fault:
        case (why, remedy):
            yield DoctorFinding(_NAME, DoctorStatus.MISSING, why, remedy)
        case _:
            pass


def examine_ledger(root: Path) -> Iterator[DoctorFinding]:
    """Report entries that are missing from the ledger in the data directory ``root``.

    Signatures are not checked; ``admin verify`` does that.
    """
    path = DataPaths(root).engine_ledger
    if not path.exists():
        return
    try:
        gap, archives = find_gap(path), missing_archives(path)
    except (sqlite3.Error, Malformed) as error:
        fix = (
            "stop the engine and move the file away; the engine fetches the entries from the agents"
        )
        yield DoctorFinding(_NAME, DoctorStatus.MISSING, f"{path} cannot be read: {error}", fix)
        return
    if gap is not None:
        fix = (
            "restart the engine while the agents are running, so that it fetches the "
            f"missing entries from them: {COMMAND} serve engine --data-dir "
            f"{shlex.quote(str(root))}"
        )
        yield DoctorFinding(_NAME, DoctorStatus.MISSING, f"{path} has a gap: {gap}", fix)
    if archives:
        (entries, file), more = archives[0], len(archives) - 1
        detail = f"{entries}: {file} does not exist{f' (and {more} more files)' if more else ''}"
        fix = f"copy the files into {file.parent} from a backup"
        yield DoctorFinding(_NAME, DoctorStatus.MISSING, detail, fix)
    if gap is None and not archives:
        yield DoctorFinding(_NAME, DoctorStatus.OK, "no gaps between the stored entries")
