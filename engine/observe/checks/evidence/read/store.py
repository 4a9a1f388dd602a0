"""A directory of snapshots of evidence, with one JSON file each, named by its digest."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from engine.core.io.files import PRIVATE, replace_file
from engine.observe.checks.evidence.model import (
    MAX_SNAPSHOT_BYTES,
    EvidenceSnapshot,
    decode_snapshot,
    snapshot_digest,
)

DIRECTORY_NAME = "incident-evidence"
"""The name of the directory, both next to the engine's ledger and in the actuator's directory."""
MAX_FILES = 500
MAX_STORE_BYTES = 32 << 20


class SnapshotStore:
    """Stores encoded snapshots, and deletes the oldest ones beyond its limits."""

    def __init__(self, parent: Path) -> None:
        """Use the directory in ``parent``. It is created by the first ``save``."""
        self._directory = parent / DIRECTORY_NAME

    def save(self, raw: bytes) -> None:
        """Store an encoded snapshot.

        Raises:
            OSError: The file cannot be written.
        """
        self._directory.mkdir(mode=0o700, exist_ok=True)
        replace_file(self._path(snapshot_digest(raw)), raw, mode=PRIVATE)
        total = 0
        for count, (path, size) in enumerate(self._newest_first(), 1):
            total += size
            if count > MAX_FILES or total > MAX_STORE_BYTES:
                path.unlink(missing_ok=True)

    def remove(self, digest: bytes) -> None:
        """Delete a snapshot, if that is possible."""
        with suppress(OSError):
            self._path(digest).unlink()

    def read(self) -> Iterator[tuple[bytes, EvidenceSnapshot]]:
        """Yield each stored snapshot, both encoded and decoded, newest first. A modified file is skipped."""
        for path, size in self._newest_first()[:MAX_FILES]:
            with suppress(OSError):
                raw = path.read_bytes() if 0 < size <= MAX_SNAPSHOT_BYTES else b""
                if path == self._path(snapshot_digest(raw)) and (snapshot := decode_snapshot(raw)):
                    yield raw, snapshot

    def _path(self, digest: bytes) -> Path:
        return self._directory / f"{digest.hex()}.json"

    def _newest_first(self) -> list[tuple[Path, int]]:
        found: list[tuple[int, Path, int]] = []
        with suppress(OSError):
            for path in self._directory.glob("*.json"):
                with suppress(OSError):
                    status = path.stat()
                    found.append((status.st_mtime_ns, path, status.st_size))
        return [(path, size) for _, path, size in sorted(found, reverse=True)]
