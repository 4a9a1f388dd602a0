"""A file that lists the ports of the service replicas that currently receive requests.

The demo shop writes the file, and its proxies read it to balance the load.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec


def instances_path(fleet: Path) -> Path:
    """Return the path of the instance ports file in the fleet's scratch directory."""
    return fleet / "instances.json"


class InstancePorts:
    """Reads the ports of each service's instances in rotation from a file."""

    def __init__(self, path: Path) -> None:
        """Read ``path`` on first use, and again whenever it has changed."""
        self._path = path
        self._read = (0, 0)
        self._ports: Mapping[str, tuple[int, ...]] = {}

    def of(self, service: str) -> Sequence[int]:
        """Return a service's ports, or an empty sequence if the file does not list the service."""
        try:
            now = self._path.stat()
            if (now.st_mtime_ns, now.st_ino) != self._read:
                self._ports = msgspec.json.decode(
                    self._path.read_bytes(), type=dict[str, tuple[int, ...]]
                )
                self._read = (now.st_mtime_ns, now.st_ino)
        except OSError, msgspec.DecodeError:
            return ()
        return self._ports.get(service, ())
