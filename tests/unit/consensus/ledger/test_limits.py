"""Limits on reading a ledger, an export or a proof. At most one page is in memory at a time."""

import sqlite3
import tracemalloc
import zlib
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from engine.consensus.cluster import genesis as genesis_file
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.ledger import archives
from engine.consensus.ledger.archives import (
    MAX_BYTES,
    MAX_ROWS,
    ArchiveFile,
    StoredEntryRow,
    read_archive,
    write_archive,
)
from engine.consensus.ledger.compressed import compress_bytes, decompress_bounded
from engine.consensus.ledger.export import MAX_LINE, open_export
from engine.consensus.ledger.reading import MAX_PROOF_BYTES, open_any, open_database, read_keys
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.codec import MAX_FRAME_BYTES, Malformed, encode
from engine.core.types import AuthorId, LedgerEntry
from tests.cluster_harness import ClusterHarness
from tests.ledgers import read_any, write_export
from tests.parser_limits import assert_held_at_its_limit

GENESIS = ClusterHarness().genesis


def refused(read: Callable[[Path], object], why: str) -> Callable[[Path], None]:
    def refuses(path: Path) -> None:
        with pytest.raises(Malformed, match=f"{path.name}.*{why}"):
            read(path)

    return refuses


# --- archives -------------------------------------------------------------------------------------


def test_the_longest_archive_is_read_in_time(tmp_path: Path) -> None:
    def build(share: float) -> ArchiveFile:
        entry = bytes(int(MAX_BYTES * share) // MAX_ROWS - 100)
        rows = [StoredEntryRow(number, entry, bytes(32), 0, 0) for number in range(1, MAX_ROWS + 1)]
        return write_archive(tmp_path / f"{share}.sqlite", rows)

    assert_held_at_its_limit(lambda it: read_archive(tmp_path / "ledger.sqlite", it), build)


@pytest.mark.parametrize(
    "data",
    [
        zlib.compress(b"\x98\x95\1\xc6\x40\0\0\0" + bytes(MAX_BYTES)),
        compress_bytes(
            b"\xdd" + (1 << 24).to_bytes(4, "big") + b"\x95\1\xc4\0\xc4\0\1\1" * (1 << 20)
        ),
    ],
    ids=["a bomb", "many tiny rows"],
)
def test_a_malicious_archive_is_rejected(tmp_path: Path, data: bytes) -> None:
    path = tmp_path / "ledger.archive" / "000000000001-000000000008"
    path.parent.mkdir()
    path.write_bytes(data)

    with pytest.raises(Malformed, match="is damaged"):
        read_archive(
            tmp_path / "ledger.sqlite",
            ArchiveFile(1, 8, "ledger.archive/000000000001-000000000008"),
        )


def test_an_archive_that_declares_a_size_over_the_limit_is_rejected(tmp_path: Path) -> None:
    archive_file = ArchiveFile(1, 1 << 62, "ledger.archive/000000000001-000000000008")
    with pytest.raises(Malformed, match="is not a valid ledger archive"):
        read_archive(tmp_path / "ledger.sqlite", archive_file)


def test_long_entries_make_shorter_archives(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(archives, "ENTRIES_PER_ARCHIVE", 8)
    monkeypatch.setattr(archives, "MAX_ENTRY_BYTES_PER_ARCHIVE", 3_000)
    ledger = SqliteLedger(tmp_path / "ledger.sqlite", GENESIS)
    entries = [LedgerEntry(number, 0, (bytes(900),), ()) for number in range(1, 21)]
    ledger.append(entries, 0)

    assert ledger.archive(12)
    assert ledger.archive(12)

    assert len(list((tmp_path / "ledger.archive").iterdir())) == 2
    assert list(ledger.read_all()) == entries
    ledger.close()


def test_data_of_exactly_the_maximum_size_is_decompressed() -> None:
    assert decompress_bounded(compress_bytes(bytes(1_000)), 1_000) == bytes(1_000)
    with pytest.raises(Malformed, match="the decompressed data exceeds"):
        decompress_bounded(compress_bytes(bytes(1_001)), 1_000)


# --- the ledger file ------------------------------------------------------------------------------


def long_ledger(directory: Path, entries: int) -> Path:
    path = directory / f"{entries}.sqlite"
    with closing(SqliteLedger(path, GENESIS)) as ledger:
        batch = (bytes(4_000),)
        ledger.append([LedgerEntry(number, 0, batch, ()) for number in range(1, entries + 1)], 0)
    return path


@pytest.mark.parametrize("exported", [False, True], ids=["database", "export"])
def test_a_long_ledger_takes_no_more_memory_than_a_short_one(
    tmp_path: Path, *, exported: bool
) -> None:
    def peak(entries: int) -> int:
        path = long_ledger(tmp_path, entries)
        if exported:
            write_export(path.with_suffix(".jsonl"), GENESIS, open_database(path), None)
            path = path.with_suffix(".jsonl")
        tracemalloc.start()
        written = open_any(path)
        assert sum(1 for _ in written) == entries
        _, peak_bytes = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        return peak_bytes

    # Allow a fifth of the size of the extra entries, because other threads' memory is counted too.
    assert peak(1_600) - peak(800) < 800 * 4_000 / 5


ENDLESS = """
ALTER TABLE entries RENAME TO those;
CREATE VIEW entries AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
SELECT i sequence_number, x'00' entry, x'00' chain, 0 received_ns, 0 received_ms FROM n;
"""


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ("UPDATE entries SET entry = zeroblob(30000000) WHERE sequence_number = 3", "too big"),
        (ENDLESS, "it contains the view"),
    ],
    ids=["a huge row", "rows without end"],
)
def test_a_malicious_database_is_rejected(tmp_path: Path, change: str, why: str) -> None:
    path = long_ledger(tmp_path, 5)
    with closing(sqlite3.connect(path)) as database:
        database.executescript(change)

    refused(read_any, why)(path)


# --- exports, proofs and keys -----------------------------------------------------------------------


def test_an_export_with_an_overlong_line_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "ledger.jsonl"
    write_export(path, GENESIS, (), None)
    with path.open("ab") as file:
        file.truncate(3 << 30)  # The zeros are sparse and use no disk space.

    assert_held_at_its_limit(
        refused(lambda it: list(open_export(it)), f"longer than {MAX_LINE}"), lambda _: path
    )


def test_a_proof_of_many_small_parts_is_checked_in_time(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        path = tmp_path / f"{share}.json"
        path.write_text(
            '{"body":{},"plan":[' + "{}," * (int(MAX_PROOF_BYTES * share) // 3 - 9) + "{}]}"
        )
        return path

    assert_held_at_its_limit(refused(read_any, "a certificate or evidence"), build)
    path = tmp_path / "long"
    path.write_bytes(bytes(MAX_PROOF_BYTES + 1))
    refused(read_any, "larger than 4.0 MiB; the file is not a ledger")(path)


def test_a_genesis_of_many_operators_is_read_in_time(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        path = tmp_path / f"{share}.json"
        count = int(genesis_file.MAX_BYTES * share) // 80
        operators = {AuthorId(f"o{it}"): it.to_bytes(32, "big") for it in range(1, count)}
        path.write_bytes(msgspec.json.encode(msgspec.structs.replace(GENESIS, operators=operators)))
        return path

    def read(path: Path) -> list[Genesis]:
        return [genesis_file.read(path), *read_keys(path)]

    assert_held_at_its_limit(read, build)


def test_an_entry_of_nearly_the_maximum_frame_size_fits_in_a_row(tmp_path: Path) -> None:
    entry = LedgerEntry(1, 0, (bytes(MAX_FRAME_BYTES - 100),), ())
    assert len(encode(entry)) <= MAX_FRAME_BYTES
    with closing(SqliteLedger(tmp_path / "ledger.sqlite", GENESIS)) as ledger:
        ledger.append([entry], 0)

    assert read_any(tmp_path / "ledger.sqlite").entries == (entry,)  # type: ignore[union-attr]
