"""Old entries move from the ledger file to archives, transparently to readers."""

import shutil
import sqlite3
from pathlib import Path

import pytest

from engine.consensus.ledger import archives
from engine.consensus.ledger.reading import open_database
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger, open_ledger, read_received
from engine.core.codec import Malformed
from tests.cluster_harness import ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary

AT_ONCE = 8


class Kept:
    """A ledger of 30 entries, of which 16 are in archives."""

    def __init__(self, directory: Path) -> None:
        harness = ClusterHarness()
        harness.run_to_acted(restart())
        self.notary = Notary(harness, directory)
        self.entries = list(self.notary.entries)
        while len(self.entries) < 30:
            self.entries.append(self.notary.entry(len(self.entries) + 1))
        self.path = directory / "ledger.sqlite"
        self.seal = self.notary.seal(self.entries)
        self.ledger = SqliteLedger(self.path, harness.genesis)
        self.ledger.append(self.entries, 7)
        self.ledger.keep_seal(self.seal)
        self.moved = 0
        while self.ledger.archive(20):
            self.moved += 1

    @property
    def in_file(self) -> int:
        with sqlite3.connect(self.path) as database:
            (count,) = database.execute("SELECT count(*) FROM entries").fetchone()
        return int(count)


@pytest.fixture
def kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Kept:
    monkeypatch.setattr(archives, "ENTRIES_PER_ARCHIVE", AT_ONCE)
    return Kept(tmp_path / "run")


def test_everything_is_read_as_if_nothing_had_moved(kept: Kept) -> None:
    assert (kept.moved, kept.in_file) == (2, 14)
    kept.ledger.close()
    again = open_ledger(kept.path)

    assert list(again.read_all()) == kept.entries
    assert list(again.read_all(12)) == kept.entries[11:]
    assert again.read(6, 14) == kept.entries[5:19]
    assert [number for number, *_ in again.read_rows(8, 2)] == [8, 9]
    assert [again.chain_at(n) for n in (0, 3, 16, 30)] == [
        kept.notary.chain(kept.entries[:n]) for n in (0, 3, 16, 30)
    ]
    assert again.chain_at(31) is None
    assert [entry for entry, at in read_received(kept.path, 5, 9) if at == 7] == kept.entries[4:13]
    assert open_database(kept.path).whole() == (kept.notary.genesis, tuple(kept.entries), kept.seal)


def test_a_copy_without_its_archives_reports_what_is_missing(kept: Kept, tmp_path: Path) -> None:
    copy = tmp_path / "copy.sqlite"
    kept.ledger.close()
    shutil.copy(kept.path, copy)

    with pytest.raises(Malformed, match=r"ledger\.archive is part of this ledger: copy it to"):
        open_database(copy).whole()
    with pytest.raises(LedgerDamaged, match=r"cannot read ledger.* holds entries 1 to 8"):
        open_ledger(copy).read(1, 1)

    archives.copy_archives(kept.path, copy)
    assert len(open_database(copy).whole().entries) == 30


def test_a_damaged_archive_is_one_clear_error(kept: Kept) -> None:
    path = next(kept.path.with_suffix(".archive").iterdir())
    path.write_bytes(path.read_bytes()[:-20])
    with pytest.raises(Malformed, match="is damaged"):
        open_database(kept.path).whole()


def test_an_archive_name_cannot_point_outside_its_directory(kept: Kept) -> None:
    with sqlite3.connect(kept.path) as database:
        database.execute("UPDATE archives SET file = '../../secret'")

    with pytest.raises(Malformed, match="is not a valid ledger archive"):
        open_database(kept.path).whole()


class Killed(Exception):
    """Simulates the process being killed at this point."""


@pytest.mark.parametrize("at", ["before the file is there", "once it is", "within the transaction"])
def test_a_crash_loses_nothing_and_doubles_nothing(
    kept: Kept, monkeypatch: pytest.MonkeyPatch, at: str
) -> None:
    write = archives.write_archive

    def killed(path: Path, rows: list[archives.StoredEntryRow]) -> archives.ArchiveFile:
        if at == "before the file is there":
            raise Killed
        done = write(path, rows)
        if at == "once it is":
            raise Killed
        return archives.ArchiveFile(done.first, done.last, None)  # type: ignore[arg-type]

    monkeypatch.setattr(archives, "write_archive", killed)
    with pytest.raises((Killed, sqlite3.IntegrityError)):
        kept.ledger.archive(30)
    kept.ledger.close()
    monkeypatch.undo()
    monkeypatch.setattr(archives, "ENTRIES_PER_ARCHIVE", AT_ONCE)

    again = open_ledger(kept.path)
    assert kept.in_file == 14
    assert list(again.read_all()) == kept.entries
    assert again.archive(30)
    assert kept.in_file == 6
    assert list(again.read_all()) == kept.entries


def test_pruning_keeps_the_newest_archives_and_reports_the_count(kept: Kept) -> None:
    assert kept.ledger.forget(2) == 0
    assert kept.ledger.forget(1) == 8
    assert len(list(kept.path.with_suffix(".archive").iterdir())) == 1
    kept.ledger.close()

    again = open_ledger(kept.path)

    assert again.begins == (8, kept.notary.chain(kept.entries[:8]))
    assert list(again.read_all()) == kept.entries[8:]
    assert again.head[0] == 30
    with pytest.raises(Malformed, match="starts after entry 8"):
        open_database(kept.path).whole()


def test_a_large_file_from_before_archiving_existed_shrinks(
    kept: Kept, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.consensus.ledger.archiving.MAX_FREE_PAGES", 0)
    long = [kept.notary.entry(31 + n, bytes(20_000)) for n in range(AT_ONCE * 4)]
    kept.ledger.append(long, 0)

    while kept.ledger.archive(62):
        pass
    kept.ledger.close()

    assert kept.path.stat().st_size < 16 * 20_000
    assert list(open_ledger(kept.path).read_all()) == kept.entries + long
