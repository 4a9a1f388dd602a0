"""Helpers that build, write and read whole ledgers. The product reads and writes them as streams."""

import tempfile
from collections.abc import Iterable
from pathlib import Path

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import Seal
from engine.consensus.digests import batch_digest, chain_link
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.export import Export, LedgerStream, export_lines, open_export
from engine.consensus.ledger.reading import open_any
from engine.core.types import Certificate, Digest, LedgerEntry


def chain_after(previous: bytes, entry: LedgerEntry, cluster: bytes, epoch: int) -> Digest:
    """Return the ledger's running hash after ``entry``, given the hash before that entry."""
    digest = batch_digest(cluster, epoch, entry.batch)
    return chain_link(previous, entry.sequence_number, digest)


def write_export(
    path: Path, genesis: Genesis, entries: Iterable[LedgerEntry], seal: Seal | None
) -> None:
    """Write an export of ``entries`` to ``path``."""
    path.write_text("".join(export_lines(genesis, entries, seal)))


def parse_export(text: str) -> Export:
    """Write ``text`` to a file, and read that file as an exported ledger."""
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "ledger.jsonl")
        path.write_text(text)
        return open_export(path).whole()


def read_any(path: Path) -> Export | Certificate | ByzantineEvidence:
    """Read a ledger (SQLite or exported), a certificate or evidence from ``path``.

    Raises:
        Malformed: The file is missing or is none of these. The message gives the file.
    """
    found = open_any(path)
    return found.whole() if isinstance(found, LedgerStream) else found
