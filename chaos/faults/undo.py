"""The undo ledger: records each fault on disk before injection, so that none outlives its drill.

The file has one JSON object per line, and each line is synced to disk. A line truncated by a crash
was never acknowledged and is ignored. Lines after a damaged one are still used.
"""

import os
from enum import StrEnum
from pathlib import Path

import msgspec

from chaos.faults.fault import Fault, InjectionState
from engine.core.paths import DataPaths


class UndoState(StrEnum):
    """The stage of a fault's life cycle."""

    INJECTING = "injecting"
    INJECTED = "injected"
    UNDONE = "undone"


class UndoEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One line of the undo ledger: a state change of one fault."""

    id: str
    fault: Fault
    mark: InjectionState
    state: UndoState


_decoder = msgspec.json.Decoder(UndoEntry)


def ledger_path(paths: DataPaths) -> Path:
    """Return the path of the undo ledger, the file that records injected faults so they can be reverted."""
    return paths.secrets / "undo.jsonl"


def latest_entries(data: bytes) -> dict[str, UndoEntry]:
    """Parse the undo ledger's content and return each fault's latest entry, by fault ID. No I/O.

    The faults are in the order in which they started.
    """
    entries: dict[str, UndoEntry] = {}
    for line in data.split(b"\n"):
        try:
            entry = _decoder.decode(line)
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            continue
        entries[entry.id] = entry
    return entries


class UndoLedger:
    """An append-only file that records injected faults, so that they can be reverted after a crash."""

    def __init__(self, path: Path) -> None:
        """Open the ledger at ``path``, creating it if necessary."""
        try:
            data = path.read_bytes()
        except FileNotFoundError:
            data = b""
        self._entries = latest_entries(data)
        self._descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        if data and not data.endswith(b"\n"):
            self._append(b"\n")

    def write(self, entry: UndoEntry) -> None:
        """Append an entry and sync it to disk before returning."""
        self._append(msgspec.json.encode(entry) + b"\n")
        self._entries[entry.id] = entry

    def _append(self, data: bytes) -> None:
        while data:
            data = data[os.write(self._descriptor, data) :]
        os.fsync(self._descriptor)

    def entry(self, fault_id: str) -> UndoEntry | None:
        """Return the latest entry for a fault, if any."""
        return self._entries.get(fault_id)

    def open_entries(self) -> list[UndoEntry]:
        """Return the entries of the faults that are or may be active."""
        return [entry for entry in self._entries.values() if entry.state is not UndoState.UNDONE]

    def close(self) -> None:
        """Close the file."""
        os.close(self._descriptor)
