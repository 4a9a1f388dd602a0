"""Readings of the kernel's own files, which are named by their path below ``/proc``."""

import re

from engine.observe.host import files

_TABLE = re.compile(r"/sys/.*|/proc/(?!.*/(?:root|cwd|fd)/|.*\b(?:environ|cmdline)$).*")
VIRTUAL_PATHS = ("/dev/", "/proc/", "/sys/", "/memfd:")


def path(name: str) -> str:
    """Return the path of a file such as ``meminfo`` or ``sys/net/core/somaxconn``."""
    return f"/proc/{name}"


def text(name: str, limit: int = files.MAX_BYTES) -> str:
    """Return the start of a file, or "" if it cannot be read."""
    return files.read_text(path(name), limit)


def number(name: str, position: int = 0) -> int:
    """Return the whole number at ``position`` among a file's words, or 0 if there is none."""
    words = text(name).split()
    return int(words[position]) if len(words) > position and words[position].isdigit() else 0


def counters(name: str) -> dict[str, int]:
    """Return the ``name number`` lines of a file such as ``meminfo``."""
    return parse_counters(text(name))


def parse_counters(content: str) -> dict[str, int]:
    """Return the ``name number`` lines of a text."""
    rows = (it.split() for it in content.splitlines())
    return {it[0].rstrip(":"): int(it[1]) for it in rows if len(it) > 1 and it[1].isdigit()}


def is_table(file: str) -> bool:
    """Check for a file in which the kernel lists numbers and names, and no text of a process."""
    return _TABLE.fullmatch(file) is not None


def is_virtual(file: str) -> bool:
    """Check whether a path names a device, a file of the kernel or a file in memory."""
    return file.startswith(VIRTUAL_PATHS)
