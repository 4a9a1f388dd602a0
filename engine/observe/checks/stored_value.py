"""A value that outlasts a restart, and that can be learned again if it is lost."""

from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.bounded_files import read_bounded_bytes
from engine.core.io.files import replace_file
from engine.observe.host.readings import reading

MAX_BYTES = 16 << 20
SAVE_INTERVAL_MS = 600_000


class StoredValue[T]:
    """A JSON file that is written at once after an important change, and rarely otherwise."""

    def __init__(self, directory: Path | None, name: str, kind: type[T]) -> None:
        """Without a ``directory``, nothing is stored."""
        self._path, self._kind = directory and directory / name, kind
        self._saved_ms = 0
        self._essentials: object = None

    def load(self) -> T:
        """Return the stored value, or an empty one."""
        with suppress(OSError, Malformed, ValueError):
            if self._path is not None:
                return msgspec.json.decode(_read(self._path), type=self._kind)
        return self._kind()

    def save(self, value: T, essentials: object, now_ms: int) -> None:
        """Write ``value`` if its ``essentials`` have changed, or the file is old."""
        is_current = (
            essentials == self._essentials and 0 <= now_ms - self._saved_ms < SAVE_INTERVAL_MS
        )
        if self._path is not None and not is_current:
            with suppress(OSError):  # Monitoring must go on while the disk is full.
                self._path.parent.mkdir(0o700, parents=True, exist_ok=True)
                replace_file(self._path, msgspec.json.encode(value), mode=0o600)
                self._essentials, self._saved_ms = essentials, now_ms


@reading("state.learned", classes=(Malformed,))
def _read(path: Path) -> bytes:
    return read_bounded_bytes(path, MAX_BYTES, "")
