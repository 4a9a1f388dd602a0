"""Reads an executable or a script that belongs to no package and no release directory."""

import json
import os
import posixpath
import stat

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.host.servers import is_general_program, server_of
from engine.observe.changes.observer import ContentFormat, Part
from engine.observe.changes.read.files import FileReader, digest_text, ownership_of
from engine.observe.changes.store.program_copies import ProgramCopies, open_program
from engine.observe.host import files as host_files
from engine.observe.host import identity

_ARCHIVES = (".jar", ".war")


def program_part(service: str, path: str, reader: FileReader, copies: ProgramCopies | None) -> Part:
    """Return a program as a part. It can be restored if it is a whole release and has a copy.

    Raises:
        OSError: The program is missing or not readable.
    """
    file = reader.read(path)
    part = replace(reader.part(service, ChangeKind.RELEASE, path), restore={})
    if part.format is not ContentFormat.SECRET:
        return part
    content = digest_text(file.data) if file.is_complete else file.data
    digest = content.split()[1].decode()
    part = replace(part, content=content, version=digest[:10])
    # An undo never sets these bits, and without them the restored program may fail.
    if file.mode & (stat.S_ISUID | stat.S_ISGID):
        return part
    if copies is None or file.real_path != path or not _is_whole_release(path):
        return part
    if (copy := copies.keep(path, digest)) is None:
        return part
    restore = {"program": path, "copy": str(copy), "attributes": json.dumps(file.attributes)}
    return replace(
        part,
        restore=restore | ownership_of(file),
        is_read_only=identity.own_uid() not in (0, file.uid)
        or not host_files.is_accessible(posixpath.dirname(path), os.W_OK),
    )


def _is_whole_release(path: str) -> bool:
    """Check whether one file holds all of an application's code.

    That is not so for a script, an interpreter or a known server, which come with further files.
    """
    if path.endswith(_ARCHIVES):
        return True
    if is_general_program(path) or server_of(path) is not None:
        return False
    with open_program(path) as file:
        return file.read(4) == b"\x7fELF"
