"""A backup unpacks to no more than its declared size."""

import gzip
import os
import tarfile
from pathlib import Path

import msgspec
import pytest

from engine.core.codec import Malformed
from engine.server.data_dir.archive import (
    FORMAT,
    HEADER_FILE,
    SPARE_BYTES,
    BackupHeader,
    open_backup_reader,
    open_backup_writer,
)
from tests.parser_limits import assert_held_at_its_limit

MIB = 1 << 20
ZEROS = gzip.compress(bytes(MIB))
"""Gzip members can be concatenated, so this builds a gigabyte quickly."""


def heading(files: int, size: int) -> BackupHeader:
    return BackupHeader(FORMAT, "shop", "00", 5, 1, "/run", files, size)


def silent(_: int) -> None:
    """Ignore progress."""


def member(name: str, size: int, kind: bytes = tarfile.REGTYPE) -> bytes:
    described = tarfile.TarInfo(name)
    described.size, described.type = size, kind
    return described.tobuf(tarfile.USTAR_FORMAT)


def bomb(directory: Path, *parts: bytes, announced: int = 0) -> Path:
    """Write a backup that declares one file of ``announced`` bytes, then ``parts`` and 3 GB of zeros."""
    data = msgspec.json.encode(heading(1, announced))
    start = member(HEADER_FILE, len(data)) + data + bytes(-len(data) % 512)
    path = directory / "bomb.backup"
    path.write_bytes(gzip.compress(start + b"".join(parts)) + 3_072 * ZEROS)
    return path


def unpack(path: Path, directory: Path) -> None:
    with open_backup_reader(path) as backup:
        backup.unpack(directory, silent)


@pytest.mark.parametrize("kind", [tarfile.XHDTYPE, tarfile.XGLTYPE, tarfile.GNUTYPE_LONGNAME])
def test_a_name_without_end_is_refused_before_it_is_in_memory(tmp_path: Path, kind: bytes) -> None:
    path = bomb(tmp_path, member("x", 3_072 * MIB, kind))

    def refused(given: Path) -> None:
        with pytest.raises(Malformed, match=r"bomb\.backup: .* larger than its header declares"):
            unpack(given, tmp_path / "run")

    assert_held_at_its_limit(refused, lambda _: path)


def test_a_file_longer_than_announced_is_not_unpacked(tmp_path: Path) -> None:
    path = bomb(tmp_path, member("engine/ledger.sqlite", 3_072 * MIB), announced=SPARE_BYTES)

    with pytest.raises(Malformed, match="larger than its header declares; nothing was restored"):
        unpack(path, tmp_path / "run")
    assert not (tmp_path / "run").exists()


def test_more_files_than_announced_are_refused(tmp_path: Path) -> None:
    path = bomb(tmp_path, member("one", 0), member("two", 0))

    with pytest.raises(Malformed, match="larger than its header declares"):
        unpack(path, tmp_path / "run")
    assert not (tmp_path / "run/two").exists()


def test_what_follows_the_last_file_is_not_read_for_ever(tmp_path: Path) -> None:
    path = bomb(tmp_path, member("one", 0), bytes(1_024))

    with pytest.raises(Malformed, match="larger than its header declares"):
        unpack(path, tmp_path / "run")


def test_restore_time_is_linear_in_the_number_of_files(tmp_path: Path) -> None:
    def build(share: float) -> Path:
        path, count = tmp_path / f"{share}.backup", int(1_000 * share)
        with (
            path.open("wb") as file,
            open_backup_writer(file, heading(count, 6 * count), silent) as archive,
        ):
            for number in range(count):
                archive.add(f"agents/a/ledger.archive/{number}", b"entry\n")
        return path

    class Scratch:
        """A source of new paths that are also unique across retrying processes."""

        count = 0

        def __call__(self, path: Path) -> None:
            self.count += 1
            unpack(path, tmp_path / f"run{os.getpid()}-{self.count}")

    assert_held_at_its_limit(Scratch(), build)
