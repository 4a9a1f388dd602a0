"""Reads logrotate's configuration files."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from pathlib import Path

from engine.observe.checks.host.rotation import RotationPolicy, parse_policies
from engine.observe.host import files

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
            found = (
                sorted(path / it for it in files.names(path) if not _SKIPPED.search(it))
                if files.is_directory(path)
                else [path]
            )
            for file in found:
                if next(opened) >= MAX_FILES:
                    return
                with suppress(OSError):
                    data, status = files.read_regular(file, MAX_FILE_BYTES)
                    if status.st_size <= MAX_FILE_BYTES and _is_trusted(status, configuration):
                        yield data.decode(errors="replace")

    return parse_policies(configuration, read)


def _is_trusted(status: os.stat_result, configuration: str) -> bool:
    """Check that no other user can write a file, because logrotate ignores it otherwise."""
    is_owned = status.st_uid in (0, files.status(configuration).st_uid)
    return is_owned and not status.st_mode & 0o022
