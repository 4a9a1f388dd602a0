"""The Debian packages that installed unit files. The result is cached until dpkg changes something."""

import re
from collections.abc import Mapping
from functools import lru_cache
from glob import escape
from pathlib import Path

from engine.integrations.systemd.selection import Package
from engine.observe.changes.read.host import dpkg
from engine.observe.host import files
from engine.observe.host.readings import reading

MAX_PACKAGES = 65_536
_FIELD = re.compile(r"^(Package|Section|Priority): (\S+)", re.MULTILINE)
_DEFINITION = re.compile(r"\n(?:/usr)?(/(?:lib/systemd|etc/init\.d)/.+)")


# One reading, because the file lists of all packages have many megabytes.
@reading("systemd.package")
def package_of(path: str, database: str = dpkg.DATABASE) -> Package | None:
    """Return the package of a unit file or init script. Return None on a system without dpkg."""
    try:
        changed_ns = files.status(f"{database}/status").st_mtime_ns
    except OSError:
        return None
    return _packages(database, changed_ns).get(path.removeprefix("/usr"), Package())


@lru_cache(maxsize=1)
def _packages(database: str, _changed_ns: int) -> Mapping[str, Package]:
    blocks = (dict(_FIELD.findall(it)) for it in dpkg.read_text(f"{database}/status").split("\n\n"))
    described = {it.get("Package"): it for it in blocks}
    found: dict[str, Package] = {}
    for listing in map(Path, files.glob(f"{escape(database)}/info/*.list", MAX_PACKAGES)):
        name = listing.stem.partition(":")[0]
        fields = described.get(name, {})
        section = fields.get("Section", "").rpartition("/")[2]
        package = Package(name, section, fields.get("Priority", ""))
        found |= dict.fromkeys(_DEFINITION.findall(dpkg.read_text(str(listing))), package)
    return found
