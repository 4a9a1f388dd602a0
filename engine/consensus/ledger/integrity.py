"""Integrity checks of a ledger file: for backups and restores, and before its process starts."""

import sqlite3
from contextlib import suppress
from pathlib import Path

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import InvalidProof, check_entry
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.ledger.archives import open_ledger_readonly
from engine.consensus.ledger.gaps import all_entries
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io.sqlite_files import DAMAGED_SUFFIX, check_integrity, move_aside
from engine.core.signing import Ed25519Verifier

MOVED_ALARM_S = 600.0


def ledger_damage(path: Path, genesis: Genesis) -> str:
    """Return what is wrong with the ledger at ``path``, or an empty string.

    Reads every entry from the first, archives included, and checks its number, chain digest and commit certificate.
    """
    epochs = Epochs(Committee(genesis, Ed25519Verifier()))
    try:
        with open_ledger_readonly(path) as (_, shelf):
            for entry in all_entries(shelf, epochs):
                check_entry(entry, epochs.committee_at(entry.sequence_number))
    except (sqlite3.Error, Malformed, InvalidProof, OverflowError) as error:
        return str(error)
    return ""


def move_aside_if_damaged(path: Path) -> None:
    """Move a ledger with corrupt pages aside, so that its process fetches the entries again.

    This happens only once, because the moved file may hold entries that no agent has any more.
    Opening the ledger reports every other problem, such as a format that this release lacks.
    """
    if path.with_suffix(DAMAGED_SUFFIX).exists():
        return
    try:
        check_integrity(path)
    except (sqlite3.Error, UnicodeDecodeError) as error:
        # Its subclasses are about the access to the file, or about what this SQLite supports.
        if type(error) in (sqlite3.DatabaseError, UnicodeDecodeError):
            move_aside(path)


def moved_ledger_fault(path: Path, now_s: float) -> tuple[str, str] | None:
    """Return the problem and its remedy if the engine's ledger was moved aside a short time ago."""
    aside = path.with_suffix(DAMAGED_SUFFIX)
    with suppress(OSError):
        if abs(now_s - aside.stat().st_ctime) < MOVED_ALARM_S:
            why = "the engine's ledger was damaged, and is fetched from the agents again"
            return why, (
                f"check the disk. Keep {aside} until {COMMAND} admin verify accepts the new "
                "ledger, because the agents may lack old entries"
            )
    return None
