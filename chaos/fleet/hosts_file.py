"""Name resolution for the shop's services, through a file in the style of ``/etc/hosts``.

Callers look up the name for every call. A service that is not listed is unreachable even if it is healthy.
"""

from collections.abc import Iterable
from pathlib import Path

from chaos.fleet.wiring import LOOPBACK


def hosts_path(fleet: Path) -> Path:
    """Return the path of the hosts file in the fleet's scratch directory."""
    return fleet / "hosts"


class ShopHostsFile:
    """Reads and writes the shop's hosts file."""

    def __init__(self, path: Path) -> None:
        """Read ``path`` on first use, and again whenever it has changed."""
        self._path = path
        self._read = (0, 0)
        self._known: frozenset[str] = frozenset()

    def address(self, service: str) -> str | None:
        """Return the service's address, or None if its name is not listed."""
        try:
            # Each write creates a new file, so the inode distinguishes two writes within one kernel
            # clock tick.
            now = self._path.stat()
            if (now.st_mtime_ns, now.st_ino) != self._read:
                lines = self._path.read_text().splitlines()
                self._known = frozenset(word for line in lines for word in line.split()[1:])
                self._read = (now.st_mtime_ns, now.st_ino)
        except OSError:
            return None
        return LOOPBACK if service in self._known else None

    def write(self, services: Iterable[str]) -> None:
        """Replace the file so that it lists exactly ``services``."""
        lines = "".join(f"{LOOPBACK} {service}\n" for service in services)
        fresh = self._path.with_name(f"{self._path.name}.new")
        fresh.write_text(lines)
        fresh.replace(self._path)
