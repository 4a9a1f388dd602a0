"""The reading of the end of a file whose path a service's user may control."""

from engine.core.io import service_files
from engine.observe.host.readings import reading


@reading("file.service_end")
def read_end(path: str, max_bytes: int) -> bytes:
    """Return the end of a service's file, or nothing if it cannot be read or is refused."""
    return service_files.read_end(path, max_bytes)
