"""The list of service names in telemetry that the user chose to ignore and is not asked about again."""

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_text
from engine.core.io.files import replace_file
from engine.core.paths import DataPaths

MAX_NAMES = 1_000
MAX_BYTES = 512 << 10


def read_ignored_services(paths: DataPaths) -> tuple[str, ...]:
    """Return the ignored names, oldest first, or none if the file cannot be read."""
    try:
        text = read_bounded_text(paths.other_names, MAX_BYTES, "remove lines")
    except OSError, Malformed:
        return ()
    return tuple(text.splitlines())


def add_ignored_service(paths: DataPaths, name: str) -> None:
    """Add ``name`` to the ignored names. If there are too many, the oldest is dropped."""
    names = dict.fromkeys([*read_ignored_services(paths), name])
    replace_file(paths.other_names, "".join(f"{it}\n" for it in [*names][-MAX_NAMES:]))
