"""Integrity check of a ledger file, for backups and restores."""

import sqlite3
from pathlib import Path

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import InvalidProof, check_entry
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.ledger.archives import open_ledger_readonly
from engine.consensus.ledger.gaps import all_entries
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Verifier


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
