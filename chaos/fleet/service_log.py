"""A service's log: one JSON object per line, with a fixed message and typed fields."""

import time
from pathlib import Path

import msgspec

MAX_BYTES = 8 << 20
"""A log that exceeds this size is rotated to ``NAME.log.1``, replacing the previous one."""
MAX_FIELD_CHARACTERS = 200


class ShopServiceLog:
    """Appends lines to a log file and rotates it at a size limit."""

    def __init__(self, path: Path, service: str, release: str) -> None:
        """Append to ``path``, labelling each line with ``service`` and ``release``."""
        self._path = path
        self._service = service
        self._release = release
        self._file = path.open("ab", buffering=0)
        self._size = self._file.tell()

    def write(self, level: str, message: str, **fields: str | float) -> None:
        """Write one line. ``message`` is a fixed string; variable data goes into ``fields``."""
        entry: dict[str, str | float] = {
            "ts": round(time.time(), 3),
            "level": level,
            "service": self._service,
            "release": self._release,
            "msg": message,
        }
        for name, value in fields.items():
            entry[name] = value[:MAX_FIELD_CHARACTERS] if isinstance(value, str) else value
        line = msgspec.json.encode(entry) + b"\n"
        if self._size + len(line) > MAX_BYTES:
            self._file.close()
            self._path.replace(self._path.with_name(self._path.name + ".1"))
            self._file = self._path.open("ab", buffering=0)
            self._size = 0
        self._file.write(line)
        self._size += len(line)

    def close(self) -> None:
        """Close the file."""
        self._file.close()
