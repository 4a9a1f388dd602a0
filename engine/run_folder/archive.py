"""The form of a backup: a compressed tar file that begins with what it is, in JSON.

Any ``tar`` reads it. Each of its files is whole, and the checksum over all of it comes last.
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

from engine.codec import Malformed
from engine.files import PRIVATE

HEADING = "backup.json"
FORMAT = 1
PIECE = 1 << 20
SPARE_BYTES = 64 << 20
"""What is left free on a disk that a backup is written to, or restored on: a file may grow while it is packed, and
so have more than was announced."""
HEAD_BYTES = 4 << 10
"""What stands before each file: its name and length. ``tarfile`` keeps all of that in memory, however long it is."""
AHEAD_BYTES = 16 << 10
"""``tarfile`` reads a record ahead, and fills up the last one."""
READABLE = 0o644
"""Public files are for everyone to read, and none is anyone's but its owner's to write."""

Told = Callable[[int], None]
"""Hears how many bytes were written since it was told last."""


class Heading(msgspec.Struct, frozen=True):
    """What a backup says of itself."""

    format: int
    name: str
    """The cluster's."""
    cluster: str
    agents: int
    made_ms: int
    """Unix milliseconds of the moment that it holds."""
    run: str
    """The folder that it was made of."""
    files: int
    size: int
    """Bytes of all files together, unpacked."""


class Writer:
    """Adds files to an archive under way."""

    def __init__(self, archive: tarfile.TarFile, told: Told) -> None:
        self._archive = archive
        self._told = told

    def add(self, name: str, data: bytes, mode: int = PRIVATE) -> None:
        """Add a small file."""
        self._archive.addfile(_described(name, len(data), mode), io.BytesIO(data))
        self._told(len(data))

    def add_file(self, name: str, path: Path, mode: int = PRIVATE) -> None:
        """Add the file at ``path`` as far as it goes now."""
        with path.open("rb") as file:
            described = _described(name, path.stat().st_size, mode)
            self._archive.addfile(described, _Heard(file, self._told))


def _described(name: str, size: int, mode: int) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.size, member.mode = size, mode
    return member


class _Heard(io.RawIOBase):
    """A file that tells how much of it was read."""

    def __init__(self, file: BinaryIO, told: Told) -> None:
        self._file = file
        self._heard = told

    def read(self, size: int = -1) -> bytes:
        data = self._file.read(size)
        self._heard(len(data))
        return data


@contextmanager
def writing(file: BinaryIO, heading: Heading, told: Told) -> Generator[Writer]:
    """An archive that goes into ``file``; whole once the block has ended well."""
    # The quickest: what is signed or hashed does not get much smaller.
    with (
        gzip.GzipFile("", "wb", 1, file) as packed,
        tarfile.open(fileobj=packed, mode="w|", format=tarfile.PAX_FORMAT) as archive,
    ):
        writer = Writer(archive, told)
        writer.add(HEADING, msgspec.json.format(msgspec.json.encode(heading)))
        yield writer


class _Announced(io.RawIOBase):
    """What an archive unpacks to, as far as it has announced it; more is not unpacked."""

    def __init__(self, path: Path, packed: gzip.GzipFile) -> None:
        self._path = path
        self._packed = packed
        self._room = AHEAD_BYTES + HEAD_BYTES

    def expect(self, size: int) -> None:
        """Let a file of ``size`` bytes come, and what stands before the next one."""
        self._room += size + HEAD_BYTES

    def read(self, size: int = -1) -> bytes:
        """The next bytes.

        Raises:
            Malformed: there are more than were announced.
        """
        data = self._packed.read(size)
        self._room -= len(data)
        if self._room < 0:
            raise _overlong(self._path)
        return data


class Reader:
    """The files of an archive, one after another."""

    def __init__(self, path: Path, packed: _Announced, archive: tarfile.TarFile) -> None:
        """Read the heading.

        Raises:
            Malformed: it is no backup, or a newer program made it.
        """
        self._path = path
        self._packed = packed
        self._archive = archive
        first = archive.next()
        if first is None or first.name != HEADING or not 0 <= first.size <= PIECE:
            raise Malformed(f"{path}: this is no backup of a run")
        packed.expect(first.size)
        try:
            self.heading = msgspec.json.decode(self._data(first), type=Heading)
        except msgspec.DecodeError:
            raise Malformed(f"{path}: this is no backup of a run") from None
        if self.heading.format > FORMAT:
            raise Malformed(f"{path}: made by a newer release; restore it with that one")

    def _data(self, member: tarfile.TarInfo) -> bytes:
        file = self._archive.extractfile(member)
        return b"" if file is None else file.read()

    def unpack(self, folder: Path, told: Told, only: str = "") -> None:
        """Write the files whose paths begin with ``only`` into ``folder``, where none of them is yet.

        The checksum is checked over all files.

        Raises:
            Malformed: the archive is damaged, has more than it announced, or a file that belongs elsewhere.
        """
        count, room = 0, self.heading.size + SPARE_BYTES
        while (member := self._archive.next()) is not None:
            self._archive.members.clear()  # type: ignore[attr-defined]  # It would remember them all.
            room -= member.size
            if room < 0 or count == self.heading.files:
                raise _overlong(self._path)
            self._packed.expect(member.size)
            target = folder / _checked(self._path, member)
            count += 1
            if not member.name.startswith(only):
                continue
            target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            source = self._archive.extractfile(member)
            assert source is not None, "a regular file, as was checked"
            descriptor = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE)
            with os.fdopen(descriptor, "wb") as file:
                os.fchmod(descriptor, PRIVATE | member.mode & READABLE)
                while piece := source.read(PIECE):
                    file.write(piece)
                    told(len(piece))
        while self._packed.read(PIECE):
            pass  # The checksum stands at the end.
        if count != self.heading.files:
            raise _damaged(self._path)


def _checked(path: Path, member: tarfile.TarInfo) -> PurePosixPath:
    """Where a member goes below the run's folder.

    Raises:
        Malformed: it is no file, or would lie elsewhere.
    """
    name = PurePosixPath(member.name)
    if (
        not member.isreg()
        or member.issparse()
        or name.is_absolute()
        or not name.parts
        or ".." in name.parts
    ):
        raise Malformed(f"{path}: {member.name!r} belongs in no run's folder; nothing was restored")
    return name


def _overlong(path: Path) -> Malformed:
    return Malformed(
        f"{path}: this backup holds more than it announces; nothing was restored, take another one"
    )


def _damaged(path: Path) -> Malformed:
    return Malformed(f"{path}: this backup is damaged; nothing was restored, take another one")


@contextmanager
def reading(path: Path) -> Generator[Reader]:
    """The archive at ``path``.

    Raises:
        Malformed: it is damaged, or no backup.
    """
    with path.open("rb") as file:
        if file.read(2) != b"\x1f\x8b":
            raise Malformed(f"{path}: this is no backup of a run")
        file.seek(0)
        try:
            with gzip.GzipFile(fileobj=file) as packed:
                announced = _Announced(path, packed)
                with tarfile.open(fileobj=announced, mode="r|") as it:
                    yield Reader(path, announced, it)
        except (tarfile.TarError, gzip.BadGzipFile, EOFError, zlib.error):
            raise _damaged(path) from None
