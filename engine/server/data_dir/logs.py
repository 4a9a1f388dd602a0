"""Rotates large logs by copying and truncating them, so that writers keep using the same file."""

import os
import shutil
from collections.abc import Iterable
from pathlib import Path

from engine.server.data_dir.contents import LOG_BYTES, ROTATED_SUFFIX, kind_of


def rotate_logs(
    root: Path, sizes: Iterable[tuple[str, int]], max_bytes: int = LOG_BYTES
) -> list[str]:
    """Rotate each log in the data directory that exceeds the given size in bytes, and return their names.

    The writer has the file open for appending, so the file is copied and truncated instead of renamed.
    """
    cut = []
    for name, size in sizes:
        kind = kind_of(name) if size > max_bytes else None
        if kind is None or not kind.is_log or name.endswith(ROTATED_SUFFIX):
            continue
        path = root / name
        older = path.with_name(path.name + ROTATED_SUFFIX)
        try:
            shutil.copyfile(path, older)
        except OSError:
            # There is no space for the copy. Discard the old log lines.
            older.unlink(missing_ok=True)
        os.truncate(path, 0)
        cut.append(name)
    return cut
