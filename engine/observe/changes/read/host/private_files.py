"""Records who may read the private files of a checkout, because git does not store that."""

import json
import posixpath
import stat
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from engine.observe.host import files as host_files

MAX_EXAMINED_FILES = 50_000
MAX_PRIVATE_FILES = 256
"""Files nearer to the top of the checkout come first, as settings usually are."""


class FileAccess(NamedTuple):
    """The permission bits and the owner of a file."""

    mode: int
    uid: int
    gid: int


def read_private_files(checkout: str, names: Iterable[str]) -> str:
    """Return, as a value of ``Part.restore``, the files that fewer users can read than their directory."""
    root = Path(host_files.real_path(checkout))

    @cache
    def readers_of(directory: str) -> int:
        path = root / directory
        is_direct = Path(host_files.real_path(path)) == path
        return host_files.status(path).st_mode & 0o044 if is_direct else 0

    found: dict[str, FileAccess] = {}
    for name in islice(sorted(names, key=lambda it: it.count("/")), MAX_EXAMINED_FILES):
        with suppress(OSError):
            status = host_files.status(root / name, follow=False)
            is_private = readers_of(posixpath.dirname(name)) & ~status.st_mode
            if is_private and stat.S_ISREG(status.st_mode):
                found[name] = FileAccess(status.st_mode & 0o777, status.st_uid, status.st_gid)
        if len(found) >= MAX_PRIVATE_FILES:
            break
    return json.dumps(found)


def parse_private_files(text: str) -> dict[str, FileAccess]:
    """Return the files in a result of ``read_private_files``, by their path in the checkout."""
    return {name: FileAccess(*it) for name, it in json.loads(text or "{}").items()}
