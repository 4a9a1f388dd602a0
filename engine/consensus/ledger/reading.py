"""Read-only loading of untrusted ledgers, certificates and evidence for verification."""

import json
import sqlite3
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from engine.consensus.cluster.genesis import Genesis, genesis_rejection_reason
from engine.consensus.commit_certificate import Seal
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs
from engine.consensus.evidence import ByzantineEvidence
from engine.consensus.ledger.archives import open_ledger_readonly
from engine.consensus.ledger.export import LedgerStream, open_export
from engine.consensus.ledger.gaps import all_entries
from engine.core.codec import Malformed, decode
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.core.signing import Ed25519Verifier
from engine.core.types import Certificate, LedgerEntry

_SQLITE = b"SQLite format 3\0"
MAX_PROOF_BYTES = 4 << 20
"""Size limit for a certificate or evidence file. Most have a few kilobytes, but a NEW-VIEW can be larger."""
MAX_KEYS_BYTES = 4 << 20
"""Size limit for a file of trusted keys: enough for a thousand geneses with five agents each."""


def open_any(path: Path) -> LedgerStream | Certificate | ByzantineEvidence:
    """Open a ledger for incremental reading, or read a certificate or evidence, from ``path``.

    Raises:
        Malformed: The file is missing or is none of these. The message gives the file.
    """
    try:
        with path.open("rb") as file:
            start = file.read(len(_SQLITE))
    except OSError as error:
        raise Malformed(f"{path}: cannot read the file: {error.strerror}") from None
    if start == _SQLITE:
        return open_database(path)
    if start.startswith(b'{"genesis"'):
        return open_export(path)
    return _read_proof(path)


def open_database(path: Path) -> LedgerStream:
    """Open a SQLite ledger for reading page by page.

    Raises:
        Malformed: The file is not a ledger. The message gives the file.
    """
    with _errors_with_path(path), open_ledger_readonly(path) as (database, _):
        begins = _read_meta(database, "begins", tuple[int, bytes])
        if begins is not None:
            raise Malformed(
                f"it starts after entry {begins[0]}, because an agent may prune its "
                "ledger (the engine's ledger has all entries)"
            )
        genesis = _read_meta(database, "genesis", Genesis)
        if genesis is None:
            raise Malformed("it has no genesis")

    def parts() -> Iterator[LedgerEntry | Seal]:
        with _errors_with_path(path), open_ledger_readonly(path) as (database, shelf):
            yield from all_entries(shelf, Epochs(Committee(genesis, Ed25519Verifier())))
            seal = _read_meta(database, "seal", Seal)
            if seal is not None:
                yield seal

    return LedgerStream(genesis, parts)


@contextmanager
def _errors_with_path(path: Path) -> Generator[None]:
    """Re-raise errors from reading the ledger as ``Malformed``, with the file's path in the message."""
    try:
        yield
    except (sqlite3.DatabaseError, Malformed, OverflowError) as error:
        raise Malformed(
            f"{path}: the ledger is incomplete or damaged: {error}; use another copy"
        ) from None


def _read_meta[T](database: sqlite3.Connection, name: str, kind: type[T]) -> T | None:
    """Return the value ``name`` from the ledger's ``meta`` table, or None."""
    row = database.execute("SELECT value FROM meta WHERE name = ?", (name,)).fetchone()
    return None if row is None else decode(_blob(row[0]), kind)


def _blob(value: object) -> bytes:
    if not isinstance(value, bytes):
        raise Malformed("a value is missing or is not stored as bytes")
    return value


def _read_proof(path: Path) -> Certificate | ByzantineEvidence:
    data = read_bounded_bytes(
        path, MAX_PROOF_BYTES, "the file is not a ledger, and is too large for a certificate"
    )
    kinds: tuple[type[Certificate], type[ByzantineEvidence]] = (Certificate, ByzantineEvidence)
    for kind in kinds:
        for decoded in (_from_json, decode):
            try:
                return decoded(data, kind)
            except Malformed:
                continue
    raise Malformed(f"{path}: the file is not a ledger, an export, a certificate or evidence")


def _from_json[T](data: bytes, kind: type[T]) -> T:
    try:
        return msgspec.json.decode(data, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(str(error)) from None


def write_proof(proof: Certificate | ByzantineEvidence, path: Path) -> None:
    """Atomically write a certificate or evidence as indented JSON, with bytes in base64."""
    replace_file(path, json.dumps(json.loads(msgspec.json.encode(proof)), indent=2) + "\n")


def read_keys(path: Path) -> list[Genesis]:
    """Read a file of trusted keys, which contains one genesis or a list of them.

    Raises:
        Malformed: The file is missing or invalid. The message gives the file and the fix.
    """
    try:
        data = read_bounded_bytes(path, MAX_KEYS_BYTES, "pass the genesis.json of one instance")
        found = msgspec.json.decode(data, type=Genesis | list[Genesis])
    except OSError as error:
        raise Malformed(f"{path}: cannot read the trusted keys: {error.strerror}") from None
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(
            f"{path}: invalid trusted keys: {error}. Pass the instance's genesis.json, or "
            "a JSON list of such files' contents."
        ) from None
    geneses = [found] if isinstance(found, Genesis) else found
    for genesis in geneses:
        objection = genesis_rejection_reason(genesis)
        if objection:
            raise Malformed(f"{path}: {objection}; restore the file from the cluster")
    return geneses
