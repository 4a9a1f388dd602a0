"""The directory of investigations next to a ledger, with one JSON file each."""

import secrets
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.io.files import PRIVATE, replace_file
from engine.core.io.shared_files import (
    make_private_directory,
    read_file,
    remove_file,
)
from engine.llm.investigation.record import Investigation, InvestigationStatus

DIRECTORY_NAME = "investigations"
MAX_FILES = 200
MAX_FILE_BYTES = 256 << 10
"""The longest investigation, with two models and 50 steps each, needs less than half of this."""
MAX_JSON_VALUES = 20_000
MAX_QUEUED = 8
QUEUED_VALID_MS = 900_000


class InvestigationStore:
    """Stores investigations, and deletes the oldest beyond ``MAX_FILES``. Several processes may use it."""

    def __init__(self, ledger: Path) -> None:
        """Use the directory next to the file ``ledger``. The first ``save`` creates it."""
        self._directory = ledger.with_name(DIRECTORY_NAME)
        self._cache: dict[Path, tuple[tuple[int, int], Investigation | None]] = {}

    def save(self, record: Investigation) -> None:
        """Store a new investigation, or replace its earlier state.

        Raises:
            OSError: The file cannot be written.
        """
        make_private_directory(self._directory)
        path = self._directory / f"{record.id}.json"
        if not path.exists():
            for old in self._paths()[: 1 - MAX_FILES]:
                remove_file(old)
        replace_file(path, msgspec.json.encode(record), mode=PRIVATE)

    def enqueue(self, incident: str, now_ms: int, *, fallback_only: bool = False) -> bool:
        """Ask the engine to investigate ``incident``. Return False if that is already queued or running.

        Raises:
            Malformed: The queue is full.
            OSError: The file cannot be written.
        """
        active = [it for it in self.read() if it.status_at(now_ms).is_active]
        if any(it.incident == incident for it in active):
            return False
        if len(active) >= MAX_QUEUED:
            raise Malformed(f"{MAX_QUEUED} investigations are waiting; try again in a few minutes")
        queued = Investigation(
            *(new_id(now_ms), incident, now_ms),
            *(InvestigationStatus.QUEUED, now_ms + QUEUED_VALID_MS),
            fallback_only=fallback_only,
        )
        self.save(queued)
        return True

    def changed_ns(self) -> int:
        """Return when an investigation was last stored, or 0 if none was."""
        try:
            return self._directory.stat().st_mtime_ns
        except OSError:
            return 0

    def read(self) -> list[Investigation]:
        """Return all investigations, oldest first. A damaged file is skipped."""
        known, self._cache = self._cache, {}
        for path in self._paths()[-MAX_FILES:]:
            with suppress(OSError):
                status = path.stat()
                version, cached = (status.st_ino, status.st_mtime_ns), known.get(path)
                if cached is None or cached[0] != version:
                    fits = 0 < status.st_size <= MAX_FILE_BYTES
                    cached = (version, _decode(path) if fits else None)
                self._cache[path] = cached
        return [record for _, record in self._cache.values() if record is not None]

    def _paths(self) -> list[Path]:
        return sorted(self._directory.glob("*.json"))


def _decode(path: Path) -> Investigation | None:
    with suppress(Malformed):
        record = bounded_json.read(read_file(path), Investigation, MAX_JSON_VALUES)
        if record.id == path.stem:
            return record
    return None


def new_id(now_ms: int) -> str:
    """Return an id for an investigation. Ids sort by time."""
    return f"{now_ms:013}-{secrets.token_hex(4)}"


def investigation_to_show(
    records: Iterable[Investigation], incident: str, now_ms: int
) -> Investigation | None:
    """Return an incident's active investigation, or else its newest report, or else its newest failure."""
    return max(
        (it for it in records if it.incident == incident),
        key=lambda it: (it.status_at(now_ms).is_active, it.report is not None, it.id),
        default=None,
    )
