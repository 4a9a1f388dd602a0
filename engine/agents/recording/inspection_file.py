"""The file that holds all that is needed to replay an inspection: JSON, compressed with xz."""

import json
import lzma
import os
from pathlib import Path
from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.observe.host.recording import MAX_ANSWERS, HostRecording

FORMAT = 1
MAX_BYTES = 64 << 20
"""The limit on the size of a recording before compression."""
MAX_CONTAINERS = 3_000_000
"""Each list or object takes about 100 bytes of memory, but only two in the file."""
MAX_DECODER_BYTES = 128 << 20
_XZ_MAGIC = b"\xfd7zXZ"


class InspectionRecording(msgspec.Struct, frozen=True, kw_only=True):
    """One redacted inspection: its arguments, the machine's answers and its result."""

    inspection_format: int = FORMAT
    release: str
    request: dict[str, Any]
    time_zone: str
    outline: list[str]
    """The result on the machine itself, with one line for each fact."""
    host: HostRecording


def write_inspection(path: Path, recording: InspectionRecording) -> None:
    """Store ``recording`` in a file that only its owner can read.

    Raises:
        Malformed: The recording is too large, or the file cannot be written.
    """
    # Unlike msgspec, json keeps the bytes of a file that are no UTF-8.
    content = json.dumps(msgspec.to_builtins(recording), separators=(",", ":")).encode()
    if _is_too_large(content):
        raise Malformed(f"{path} was not written: the recording exceeds {_limit()}")
    try:
        # The directory may be a service's, whose user must not get what root has read.
        is_callers = str(path.parent.stat().st_uid) == os.environ.get("SUDO_UID") != "0"
        replace_file(path, lzma.compress(content, preset=6), mode=0o600, keeps_owner=not is_callers)
    except OSError as error:
        raise Malformed(f"{path} cannot be written: {error.strerror}") from None


def read_inspection(path: Path) -> InspectionRecording:
    """Read the recording in the file ``path``, which may have been unpacked.

    Raises:
        Malformed: The file is missing, damaged, too large, of another kind or from a newer release.
    """
    too_large = Malformed(f"{path}: the recording exceeds the limit of {_limit()}")
    try:
        with path.open("rb") as file:
            content = file.read(MAX_BYTES + 1)
        if content.startswith(_XZ_MAGIC) and len(content) <= MAX_BYTES:
            decompressor = lzma.LZMADecompressor(memlimit=MAX_DECODER_BYTES)
            content = decompressor.decompress(content, MAX_BYTES + 1)
            if not decompressor.eof and len(content) <= MAX_BYTES:
                raise lzma.LZMAError("its end is missing")
        if _is_too_large(content):
            raise too_large
        recording = msgspec.convert(_document(path, content), InspectionRecording)
    except OSError as error:
        raise Malformed(f"{path}: {error.strerror}") from None
    except (lzma.LZMAError, msgspec.ValidationError, UnicodeError, RecursionError) as error:
        raise Malformed(f"{path}: the recording is damaged ({error}). Record it again.") from None
    if len(recording.host.answers) > MAX_ANSWERS:
        raise Malformed(f"{path}: the recording has more than {MAX_ANSWERS:,} answers")
    return recording


def _limit() -> str:
    return f"{MAX_BYTES >> 20} MiB or {MAX_CONTAINERS:,} lists and objects"


def _is_too_large(content: bytes) -> bool:
    return len(content) > MAX_BYTES or content.count(b"[") + content.count(b"{") > MAX_CONTAINERS


def _document(path: Path, content: bytes) -> object:
    try:
        document: object = json.loads(content)
    except ValueError as error:
        if b'"inspection_format"' in content[:200]:
            raise msgspec.ValidationError(str(error)) from None
        document = None
    match document:
        case {"inspection_format": int(found)} if found > FORMAT:
            raise Malformed(f"{path}: the recording has format {found}. Use a newer release.")
        case {"inspection_format": _}:
            return document
        case {"recording_format": _}:
            raise Malformed(f"{path} is the recording of an incident. Use `lab replay` for it.")
        case _:
            raise Malformed(f"{path} is no recording. Create one with `inspect --record FILE`.")
