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
from engine.core.codec import Malformed, decode
from engine.core.io.sqlite_files import DAMAGED_SUFFIX, open_rebuildable
from engine.core.signing import Ed25519Verifier
from engine.core.types import LedgerEntry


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
    """Move a corrupt ledger aside, so that its process fetches the entries from the agents again.

    This happens only once, because the moved file may hold entries that no agent has any more.
    Opening the ledger reports every other problem.
    """

    def decode_entries() -> None:
        if not path.exists():
            return
        with open_ledger_readonly(path) as (database, _):
            for (entry,) in database.execute("SELECT entry FROM entries"):
                decode(entry, LedgerEntry)

    if not path.with_suffix(DAMAGED_SUFFIX).exists():
        with suppress(sqlite3.Error, OSError, Malformed):
            open_rebuildable(path, decode_entries)
