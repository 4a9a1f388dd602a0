"""Recorded incidents with known causes, and the scoring of a conclusion against them."""

import lzma
import shutil
import tarfile
from pathlib import Path
from typing import Annotated

import msgspec

from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml

BUNDLED_CASES = Path(__file__).resolve().parents[4] / "assets" / "investigations" / "cases.toml"
ARCHIVE_SUFFIX = ".tar.xz"
MAX_CASES = 1_000
MAX_ARCHIVE_FILES = 2_000
MAX_ARCHIVE_BYTES = 2 << 30
"""Maximum unpacked size of a recording."""
_Words = Annotated[
    tuple[Annotated[str, msgspec.Meta(min_length=1)], ...], msgspec.Meta(min_length=1)
]


class KnownIncident(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One recorded incident and its true cause."""

    name: str
    recording: str
    """A data directory, a ledger or an archive, relative to the file of cases."""
    incident: str
    cause: str
    """The true cause in words, for the reader of the results. The model never receives it."""
    services: _Words
    """The services that count as the place of the cause."""
    mentions: Annotated[tuple[_Words, ...], msgspec.Meta(min_length=1)]
    """A correct conclusion contains at least one text from each of these lists, in any case."""
    after_s: Annotated[int, msgspec.Meta(ge=0)] | None = None
    """Hide what happened later than this after the incident opened. None hides nothing."""

    def is_explained_by(self, service: str, conclusion: str) -> bool:
        """Check whether a diagnosis names a correct service and the true cause."""
        text = conclusion.casefold()
        return service.casefold() in map(str.casefold, self.services) and all(
            any(it.casefold() in text for it in texts) for texts in self.mentions
        )


class _CaseFile(msgspec.Struct, forbid_unknown_fields=True):
    case: Annotated[tuple[KnownIncident, ...], msgspec.Meta(min_length=1, max_length=MAX_CASES)]


def read_cases(path: Path) -> tuple[KnownIncident, ...]:
    """Read a file of ``[[case]]`` tables.

    Raises:
        Malformed: The file is missing or invalid.
    """
    try:
        return msgspec.convert(read_toml(path), _CaseFile).case
    except OSError as error:
        raise Malformed(f"cannot read {path}: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise Malformed(f"{path}: {error}; see docs/how-to/llm.md for the format") from None


def unpack_recording(recording: Path, target: Path) -> Path:
    """Return the directory or ledger of a recording. An archive is unpacked into ``target`` first.

    Raises:
        Malformed: The recording is missing, or the archive is invalid.
    """
    if not recording.exists():
        raise Malformed(f"{recording}: there is no such recording; correct the file of cases")
    if not recording.name.endswith(ARCHIVE_SUFFIX):
        return recording
    try:
        with tarfile.open(recording, "r:xz") as archive:
            total = 0
            for count, member in enumerate(archive, 1):
                total += member.size
                if count > MAX_ARCHIVE_FILES or total > MAX_ARCHIVE_BYTES:
                    raise Malformed(f"{recording}: the archive is too large; unpack it yourself")
                _unpack_file(archive, member, target)
    except (OSError, EOFError, tarfile.TarError, lzma.LZMAError) as error:
        raise Malformed(f"{recording}: cannot unpack the archive: {error}") from None
    return target


def _unpack_file(archive: tarfile.TarFile, member: tarfile.TarInfo, target: Path) -> None:
    path = (target / member.name).resolve()
    source = archive.extractfile(member) if member.isfile() else None
    if source is None:
        return
    if not path.is_relative_to(target.resolve()):
        raise tarfile.TarError(f"{member.name[:80]!r} is outside the archive's directory")
    path.parent.mkdir(parents=True, exist_ok=True)
    with source, path.open("wb") as file:
        shutil.copyfileobj(source, file)
