"""The backup file format: a gzip-compressed tar file whose first member is a JSON header.

Any ``tar`` can read it. Each member is a complete file, and the checksum of the whole archive comes last.
"""

import gzip
import io
import os
import tarfile
import zlib
from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from typing import BinaryIO

import msgspec

from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE
from engine.core.io.shared_files import open_file

HEADER_FILE = "backup.json"
FORMAT = 1
CHUNK_BYTES = 1 << 20
SPARE_BYTES = 64 << 20
"""Disk space to leave free for a backup or restore, because a file may grow while it is being packed."""
HEAD_BYTES = 4 << 10
"""Maximum size of a member's tar header. ``tarfile`` would load a header of any length into memory."""
AHEAD_BYTES = 16 << 10
"""Allowance for the record that ``tarfile`` reads ahead and for the padding of the last record."""
READABLE = 0o644
"""The widest mode for a restored file: anyone may read a public file, but only its owner may write."""

BytesCallback = Callable[[int], None]
"""A callback that receives the number of bytes processed since its last call."""


class BackupHeader(msgspec.Struct, frozen=True):
    """The metadata at the start of a backup."""

    format: int
    name: str
    """The cluster's name."""
    cluster: str
    agents: int
    made_ms: int
    """When the backup was taken, in Unix milliseconds."""
    run: str
    """The path of the data directory that was backed up."""
    files: int
    size: int
    """The total uncompressed size of all files, in bytes."""


class BackupWriter:
    """Adds files to a backup that is being written."""

    def __init__(self, archive: tarfile.TarFile, on_progress: BytesCallback) -> None:
        self._archive = archive
        self._on_progress = on_progress

    def add(self, name: str, data: bytes, mode: int = PRIVATE) -> None:
        """Add a small file whose content is ``data``."""
        self._archive.addfile(_described(name, len(data), mode), io.BytesIO(data))
        self._on_progress(len(data))

    def add_file(self, name: str, path: Path, mode: int = PRIVATE) -> None:
        """Add the file at ``path``, up to its current length."""
        with open_file(path) as file:
            described = _described(name, path.stat().st_size, mode)
            self._archive.addfile(described, _ProgressReader(file, self._on_progress))


def _described(name: str, size: int, mode: int) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size, member.mode = size, mode
    return member


class _ProgressReader(io.RawIOBase):
    """A file wrapper that reports how many bytes were read."""

    def __init__(self, file: BinaryIO, on_progress: BytesCallback) -> None:
        self._file = file
        self._on_progress = on_progress

    def read(self, size: int = -1) -> bytes:
        data = self._file.read(size)
        self._on_progress(len(data))
        return data


@contextmanager
def open_backup_writer(
    file: BinaryIO, heading: BackupHeader, on_progress: BytesCallback
) -> Generator[BackupWriter]:
    """Write a backup to ``file``. It is complete when the ``with`` block ends without an error."""
    # Use the fastest compression level, since signatures and hashes barely compress.
    with (
        gzip.GzipFile("", "wb", 1, file) as packed,
        tarfile.open(fileobj=packed, mode="w|", format=tarfile.PAX_FORMAT) as archive,
    ):
        writer = BackupWriter(archive, on_progress)
        writer.add(HEADER_FILE, msgspec.json.format(msgspec.json.encode(heading)))
        yield writer


class _SizeLimitedReader(io.RawIOBase):
    """A decompressing reader that refuses to return more data than the archive has declared."""

    def __init__(self, path: Path, packed: gzip.GzipFile) -> None:
        self._path = path
        self._packed = packed
        self._room = AHEAD_BYTES + HEAD_BYTES

    def expect(self, size: int) -> None:
        """Raise the read limit to allow the next file in the archive, of ``size`` bytes, plus a tar header."""
        self._room += size + HEAD_BYTES

    def read(self, size: int = -1) -> bytes:
        """Read up to ``size`` decompressed bytes.

        Raises:
            Malformed: The archive has more data than it declared.
        """
        data = self._packed.read(size)
        self._room -= len(data)
        if self._room < 0:
            raise _overlong(self._path)
        return data


class BackupReader:
    """Reads the files of a backup in sequence."""

    def __init__(self, path: Path, packed: _SizeLimitedReader, archive: tarfile.TarFile) -> None:
        """Read the backup's header.

        Raises:
            Malformed: The file is not a backup, or a newer release made it.
        """
        self._path = path
        self._packed = packed
        self._archive = archive
        first = archive.next()
        if first is None or first.name != HEADER_FILE or not 0 <= first.size <= CHUNK_BYTES:
            raise Malformed(f"{path}: not an Incident Commander backup")
        packed.expect(first.size)
        try:
            self.heading = msgspec.json.decode(self._data(first), type=BackupHeader)
        except msgspec.DecodeError:
            raise Malformed(f"{path}: not an Incident Commander backup") from None
        if self.heading.format > FORMAT:
            raise Malformed(
                f"{path}: this backup was made by a newer release; restore it with that release"
            )

    def _data(self, member: tarfile.TarInfo) -> bytes:
        file = self._archive.extractfile(member)
        return b"" if file is None else file.read()

    def unpack(self, directory: Path, on_progress: BytesCallback, only: str = "") -> None:
        """Extract the backup's files into the given directory, where they must not exist yet.

        Extraction can be limited to paths with a prefix (``only``), but the checksum is always
        verified over all files. A progress callback receives the size of each chunk written.

        Raises:
            Malformed: The archive is damaged, is larger than declared, or has a path outside the directory.
        """
        count, room = 0, self.heading.size + SPARE_BYTES
        while (member := self._archive.next()) is not None:
            self._archive.members.clear()  # type: ignore[attr-defined]  # It would remember them all.
            room -= member.size
            if room < 0 or count == self.heading.files:
                raise _overlong(self._path)
            self._packed.expect(member.size)
            target = directory / _checked(self._path, member)
            count += 1
            if not member.name.startswith(only):
                continue
            target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            source = self._archive.extractfile(member)
            assert source is not None, "a regular file, as was checked"
            descriptor = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE)
            with os.fdopen(descriptor, "wb") as file:
                os.fchmod(descriptor, PRIVATE | member.mode & READABLE)
                while piece := source.read(CHUNK_BYTES):
                    file.write(piece)
                    on_progress(len(piece))
        while self._packed.read(CHUNK_BYTES):
            pass  # Read to the end to verify the checksum.
        if count != self.heading.files:
            raise _damaged(self._path)


def _checked(path: Path, member: tarfile.TarInfo) -> PurePosixPath:
    """Validate the path of a file in the backup archive, and return it relative to the data directory.

    Raises:
        Malformed: The member is not a regular file, or its path leads outside the directory.
    """
    name = PurePosixPath(member.name)
    if (
        not member.isreg()
        or member.issparse()
        or name.is_absolute()
        or not name.parts
        or ".." in name.parts
    ):
        raise Malformed(
            f"{path}: {member.name!r} is not a valid file for a data directory; nothing was "
            "restored"
        )
    return name


def _overlong(path: Path) -> Malformed:
    return Malformed(
        f"{path}: this backup is larger than its header declares; nothing was restored, "
        "use another backup"
    )


def _damaged(path: Path) -> Malformed:
    return Malformed(f"{path}: this backup is damaged; nothing was restored, use another backup")


@contextmanager
def open_backup_reader(path: Path) -> Generator[BackupReader]:
    """Open the backup at ``path`` for reading.

    Raises:
        Malformed: The file is damaged or is not a backup.
    """
    with path.open("rb") as file:
        if file.read(2) != b"\x1f\x8b":
            raise Malformed(f"{path}: not an Incident Commander backup")
        file.seek(0)
        try:
            with gzip.GzipFile(fileobj=file) as packed:
                announced = _SizeLimitedReader(path, packed)
                with tarfile.open(fileobj=announced, mode="r|") as it:
                    yield BackupReader(path, announced, it)
        except tarfile.TarError, gzip.BadGzipFile, EOFError, zlib.error:
            raise _damaged(path) from None
