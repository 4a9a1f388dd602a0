"""Reads logrotate's configuration files."""

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path

from engine.checks.host.rotation import RotationPolicy, parse_policies
from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes

MAX_FILES = 1_000
MAX_FILE_BYTES = 256 << 10
"""A package's configuration has less than 2 KiB."""
_SKIPPED = re.compile(
    r"(?:,v|~|\.(?:bak|cfsaved|disabled|new|old|orig|swp|(?:dpkg|ucf|rhn-cfg-tmp)-.*|rpm(?:new|orig|save)))$"
)
"""The endings of the files that logrotate skips in an included directory."""


def read_policies(configuration: str) -> list[RotationPolicy]:
    """Return the policies of a configuration file and its includes. An unreadable file has none."""
    opened = count()

    def read(name: str) -> Iterator[str]:
        path = Path(name)
        with suppress(OSError, ValueError):
            files = (
                sorted(it for it in path.iterdir() if not _SKIPPED.search(it.name))
                if path.is_dir()
                else [path]
            )
            for file in files:
                if next(opened) >= MAX_FILES:
                    return
                with suppress(OSError, Malformed):
                    if _is_trusted(file, configuration):
                        yield read_bounded_bytes(file, MAX_FILE_BYTES, "split it").decode(
                            errors="replace"
                        )

    return parse_policies(configuration, read)


def _is_trusted(file: Path, configuration: str) -> bool:
    """Check that no other user can write a file, because logrotate ignores it otherwise."""
    status = file.stat()
    is_owned = status.st_uid in (0, Path(configuration).stat().st_uid)
    return file.is_file() and is_owned and not status.st_mode & 0o022
