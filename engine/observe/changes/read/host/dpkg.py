"""Finds the Debian packages that own files, from dpkg's database and without running dpkg."""

from collections.abc import Collection
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from engine.observe.changes.host.packages import is_own_configuration, spellings
from engine.observe.changes.host.releases import is_system_path
from engine.observe.host import files
from engine.observe.host.readings import reading

DATABASE = "/var/lib/dpkg"
MAX_FILE_BYTES = 32 << 20
"""The status file of a large installation has about 5 MiB."""


def read_text(path: str) -> str:
    """Return the end of a file of the package manager, or "" if the file cannot be read."""
    try:
        end = files.read_regular(path, MAX_FILE_BYTES, offset=-MAX_FILE_BYTES).data
        return end.decode(errors="replace")
    except OSError:
        return ""


@reading("package.owners", key=lambda paths, *_, **__: sorted(paths))
def find_owners(paths: Collection[str], database: str = DATABASE) -> dict[str, str]:
    """Return the package of each of ``paths`` that has one. This reads the file lists of all packages."""
    wanted = {spelling: path for path in paths for spelling in spellings(path)}
    owners: dict[str, str] = {}
    with suppress(OSError):
        for listing in Path(database, "info").glob("*.list") if wanted else ():
            for path in wanted.keys() & read_text(str(listing)).split("\n"):
                owners[wanted[path]] = listing.stem
    return owners


def configuration_files(program: str) -> list[str]:
    """Return the configuration files of the package that owns an executable."""
    package = _owner(files.real_path(program)) if is_system_path(program) else ""
    listed = read_text(f"{DATABASE}/info/{package}.conffiles").split("\n") if package else []
    return list(filter(is_own_configuration, listed))


@lru_cache(maxsize=256)
def _owner(path: str) -> str:
    return find_owners([path]).get(path, "")
