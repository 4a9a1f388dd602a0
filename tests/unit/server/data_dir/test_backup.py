"""Backup and restore of a data directory: complete, readable only by its owner, and validated."""

import gzip
import io
import sqlite3
import tarfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from engine.consensus.effects import MinViewRecord
from engine.consensus.vote_log import VoteLog
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.redaction import redact_configuration
from engine.core.types import ChangeKind
from engine.observe.changes.observer import Part, PartsReading
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.change_log import ChangeLog, read_changes
from engine.observe.changes.store.stored_tracker import StoredTracker
from engine.server.data_dir.archive import HEADER_FILE, BackupHeader
from engine.server.data_dir.backup import back_up
from engine.server.data_dir.restore import restore
from tests.fleet.stored import FORMATS, unpacked

MADE_MS = 1_766_000_000_000
LATER_MS = MADE_MS + 5_000


def silent(_done: int, _total: int) -> None:
    """Ignore progress."""


@pytest.fixture
def run(tmp_path: Path) -> DataPaths:
    """Return an instance killed with an incident open and its last writes still in the WAL files."""
    return DataPaths(unpacked(FORMATS[0], tmp_path) / "run")


@pytest.fixture
def backup(run: DataPaths, tmp_path: Path) -> Path:
    file = tmp_path / "a.backup"
    back_up(run, file, MADE_MS, silent)
    return file


def count(path: Path) -> int:
    database = sqlite3.connect(path)
    try:
        (found,) = database.execute("SELECT count(*) FROM entries").fetchone()
        return int(found)
    finally:
        database.close()


def test_a_restore_returns_the_same_data_except_for_the_skipped_views(
    run: DataPaths, backup: Path, tmp_path: Path
) -> None:
    found = restore(backup, tmp_path / "new", LATER_MS, silent)

    new = DataPaths(tmp_path / "new")
    assert (found.entries, found.open_incidents, found.lost_actions) == (6, 1, 0)
    assert count(new.engine_ledger) == count(run.engine_ledger) == 6
    for name in ("genesis.json", "secrets/operator.key", "keys/actuator.pub", "settings.toml"):
        assert (new.root / name).read_bytes() == (run.root / name).read_bytes()
        assert (new.root / name).stat().st_mode == (run.root / name).stat().st_mode
    for agent in new.agents.iterdir():
        log = VoteLog(agent / "votes", may_begin=False)
        log.close()
        assert log.records[-1] == MinViewRecord(LATER_MS)
    assert not list(new.root.rglob("*.err"))
    assert new.secrets.stat().st_mode & 0o777 == 0o700


def test_a_backup_has_the_change_log_but_no_copy_of_a_configuration_file(
    run: DataPaths, tmp_path: Path
) -> None:
    stored = StoredTracker(run.saved_states, ChangesConfig(), redact_configuration)
    for at_ms, content in enumerate((b"password = first-word", b"password = second-word"), 1):
        part = Part(service="shop", kind=ChangeKind.CONFIG, name="/etc/a.conf", content=content)
        stored.tracker.update({"files": PartsReading(parts=(part,))}, at_ms)
        stored.save()
    (change,) = stored.undelivered(1 << 20)[1]
    stored.close()
    with closing(ChangeLog(run.root / "engine/changes.sqlite")) as change_log:
        change_log.add(change)
    (run.actuator / "replaced/1").mkdir(parents=True)
    (run.actuator / "replaced/1/a.conf").write_text("password = second-word")

    back_up(run, tmp_path / "a.backup", MADE_MS, silent)
    restore(tmp_path / "a.backup", tmp_path / "new", LATER_MS, silent)

    new = DataPaths(tmp_path / "new")
    assert [it.change for it in read_changes(new.root / "engine/changes.sqlite")] == [change]
    assert not new.saved_states.exists()
    assert b"second-word" not in gzip.decompress((tmp_path / "a.backup").read_bytes())


def test_a_backup_is_for_its_owner_alone_and_replaces_an_older_one(
    run: DataPaths, backup: Path
) -> None:
    before = backup.read_bytes()

    back_up(run, backup, MADE_MS + 1, silent)

    assert backup.stat().st_mode & 0o777 == 0o600
    assert backup.read_bytes() != before


def test_what_is_interrupted_leaves_nothing(run: DataPaths, backup: Path, tmp_path: Path) -> None:
    def interrupt(done: int, total: int) -> None:
        if done > total // 2:
            raise KeyboardInterrupt

    before = sorted(tmp_path.iterdir())
    with pytest.raises(KeyboardInterrupt):
        back_up(run, tmp_path / "b.backup", MADE_MS, interrupt)
    with pytest.raises(KeyboardInterrupt):
        restore(backup, tmp_path / "new", LATER_MS, interrupt)

    assert sorted(tmp_path.iterdir()) == before


def test_a_ledger_that_is_written_meanwhile_stays_as_it_was(run: DataPaths, tmp_path: Path) -> None:
    writer = sqlite3.connect(run.engine_ledger, isolation_level=None)

    def write(_done: int, _total: int) -> None:
        writer.execute("INSERT OR REPLACE INTO meta VALUES ('later', x'00')")

    back_up(run, tmp_path / "b.backup", MADE_MS, write)
    restore(tmp_path / "b.backup", tmp_path / "new", LATER_MS, silent)

    found = sqlite3.connect(tmp_path / "new/engine/ledger.sqlite")
    names = {name for (name,) in found.execute("SELECT name FROM meta")}
    found.close()
    writer.close()
    assert "genesis" in names
    assert "later" not in names


@pytest.mark.parametrize(
    ("target", "why"),
    [
        ("run/a.backup", "inside the data directory"),
        ("nowhere/a.backup", "directory does not exist"),
        ("run", "is a directory"),
        ("mine.toml", "not (a|an Incident Commander) backup"),
    ],
)
def test_a_backup_overwrites_no_other_file(run: DataPaths, target: str, why: str) -> None:
    with pytest.raises(Malformed, match=why):
        back_up(run, run.root.parent / target, MADE_MS, silent)


def test_a_full_disk_is_reported_before_anything_is_written(
    run: DataPaths, backup: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Usage(msgspec.Struct):
        free: int = 1 << 20

    monkeypatch.setattr("engine.server.data_dir.backup.shutil.disk_usage", lambda _: Usage())

    with pytest.raises(Malformed, match="1 MiB are free"):
        back_up(run, tmp_path / "b.backup", MADE_MS, silent)
    with pytest.raises(Malformed, match="1 MiB are free"):
        restore(backup, tmp_path / "new", LATER_MS, silent)


def test_a_backup_is_restored_only_into_a_new_directory(
    run: DataPaths, backup: Path, tmp_path: Path
) -> None:
    (tmp_path / "empty").mkdir()

    with pytest.raises(Malformed, match="not empty"):
        restore(backup, run.root, LATER_MS, silent)
    restore(backup, tmp_path / "empty", LATER_MS, silent)

    assert DataPaths(tmp_path / "empty").genesis.is_file()


def test_a_clock_that_is_behind_the_backup_is_refused(backup: Path, tmp_path: Path) -> None:
    with pytest.raises(Malformed, match="set the clock first"):
        restore(backup, tmp_path / "new", MADE_MS, silent)


# --- invalid and incomplete archives --------------------------------------------------------------


def cut(data: bytes) -> bytes:
    return data[: len(data) // 2]


def flipped(data: bytes) -> bytes:
    middle = len(data) // 2
    return data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :]


def without_end(data: bytes) -> bytes:
    return data[:-8]


@pytest.mark.parametrize("damage", [cut, flipped, without_end])
def test_a_damaged_backup_is_refused_whole(
    backup: Path, tmp_path: Path, damage: Callable[[bytes], bytes]
) -> None:
    backup.write_bytes(damage(backup.read_bytes()))

    with pytest.raises(Malformed, match="damaged"):
        restore(backup, tmp_path / "new", LATER_MS, silent)

    assert not (tmp_path / "new").exists()


def archive(*members: tarfile.TarInfo, **changes: int) -> bytes:
    """Return a backup with a valid header and these members."""
    given = {"format": 1, "agents": 5, "made_ms": MADE_MS, "files": len(members), "size": 1}
    heading = BackupHeader(name="x", cluster="", run="/x", **(given | changes))
    data = msgspec.json.encode(heading)
    first = tarfile.TarInfo(HEADER_FILE)
    first.size = len(data)
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as it:
        it.addfile(first, io.BytesIO(data))
        for member in members:
            it.addfile(member, io.BytesIO(b"x" * member.size))
    return gzip.compress(buffer.getvalue(), mtime=0)


def link() -> tarfile.TarInfo:
    member = tarfile.TarInfo("secrets")
    member.type, member.linkname = tarfile.SYMTYPE, "/etc"
    return member


@pytest.mark.parametrize("name", ["../out", "/out", "a/../../out", "."])
def test_no_file_is_written_outside_the_new_directory(tmp_path: Path, name: str) -> None:
    (tmp_path / "a.backup").write_bytes(archive(tarfile.TarInfo(name)))

    with pytest.raises(Malformed, match="not a valid file for a data directory"):
        restore(tmp_path / "a.backup", tmp_path / "new", LATER_MS, silent)

    assert [path.name for path in tmp_path.iterdir()] == ["a.backup"]


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "not (a|an Incident Commander) backup"),
        (b"hello", "not (a|an Incident Commander) backup"),
        (gzip.compress(b"hello", mtime=0), "damaged"),
        (archive(link()), "not a valid file for a data directory"),
        (archive(format=2), "newer release"),
        (archive(files=3), "damaged"),
    ],
    ids=["empty", "text", "other", "link", "newer", "short"],
)
def test_a_file_that_is_not_a_backup_is_rejected(tmp_path: Path, data: bytes, why: str) -> None:
    (tmp_path / "a.backup").write_bytes(data)

    with pytest.raises(Malformed, match=why):
        restore(tmp_path / "a.backup", tmp_path / "new", LATER_MS, silent)


def test_damaged_votes_or_ledger_of_one_agent_do_not_prevent_a_restore(
    run: DataPaths, tmp_path: Path
) -> None:
    detection, diagnosis = run.agents / "detection-1", run.agents / "diagnosis-1"
    votes = bytearray((detection / "votes").read_bytes())
    votes[60] ^= 1
    (detection / "votes").write_bytes(votes)
    other = sqlite3.connect(diagnosis / "ledger.sqlite", isolation_level=None)
    other.execute("UPDATE entries SET chain = zeroblob(32) WHERE sequence_number = 6")
    other.close()

    back_up(run, tmp_path / "b.backup", MADE_MS, silent)
    found = restore(tmp_path / "b.backup", tmp_path / "new", LATER_MS, silent)

    assert found.entries == 6
    assert (tmp_path / "new/agents/detection-1/votes").read_bytes() == votes
