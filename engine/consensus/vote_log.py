"""A replica's write-ahead log: an append-only, checksummed and synced file of what it signed.

Each ``append`` writes one group of records and is durable when it returns, so only the last group
can be partly written. The replica never acted on such a group, and it is dropped on opening.
Corruption anywhere else is an error, because a replica that lost a vote could sign a conflicting
one.
"""

import fcntl
import os
from collections.abc import Sequence
from itertools import chain
from pathlib import Path
from shutil import disk_usage

from engine.consensus.effects import AnyRecord, StableCheckpointRecord
from engine.consensus.vote_frames import (
    MAGIC,
    VoteGroupCorrupt,
    encode_record_group,
    encode_replacing_group,
    parse_vote_log,
)
from engine.core.installation import COMMAND
from engine.core.io.append_file import AppendFile
from engine.core.io.files import MIN_FREE_BYTES, PRIVATE, replace_file


class VotesDamaged(ValueError):
    """The vote log is unusable. The message gives the file and the fix."""


class VoteLog:
    """One replica's vote log, locked exclusively by this process."""

    def __init__(self, path: Path, *, may_begin: bool = True) -> None:
        """Open the vote log at ``path``, or create it.

        Set ``may_begin`` to False if a ledger exists. Votes must then have been cast, so a missing
        file is an error.

        Raises:
            VotesDamaged: The file is corrupt, unexpectedly missing, or locked by another process.
        """
        self._path = path
        self._lock = os.open(path.with_name(path.name + ".lock"), os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self.records = self._open(may_begin=may_begin)
        except BlockingIOError:
            os.close(self._lock)
            raise VotesDamaged(
                f"{path}: another process of this agent is running. Stop it first."
            ) from None
        except BaseException:
            os.close(self._lock)
            raise

    @property
    def directory(self) -> Path:
        """The directory that contains the vote log."""
        return self._path.parent

    def _open(self, *, may_begin: bool) -> tuple[AnyRecord, ...]:
        if not self._path.exists():
            if not may_begin:
                raise VotesDamaged(
                    f"{self._path}: the vote log is missing but the ledger exists, so "
                    "this agent could cast a conflicting vote. Give it a new key "
                    f"({COMMAND} admin replace-agent ID). If the agent has never run, "
                    "remove its ledger instead."
                )
            replace_file(self._path, MAGIC, mode=PRIVATE, durable=True)
        data = self._path.read_bytes()
        if not data.startswith(MAGIC):
            raise VotesDamaged(
                f"{self._path}: the file is not a vote log. Give the agent a new key: "
                f"{COMMAND} admin replace-agent ID"
            )
        records, end = self._parse(data)
        self._file = AppendFile(self._path, end)
        return records

    def _parse(self, data: bytes) -> tuple[tuple[AnyRecord, ...], int]:
        try:
            return parse_vote_log(data)
        except VoteGroupCorrupt as error:
            raise VotesDamaged(
                f"{self._path}: damaged at byte {error.position}, so this agent could "
                f"cast a conflicting vote. Give it a new key: {COMMAND} admin "
                "replace-agent ID"
            ) from None

    def append(self, records: Sequence[AnyRecord]) -> None:
        """Append records. They are on disk when this returns.

        Raises:
            OSError: The records could not be written and must not be acted on. The call can be retried.
        """
        self._file.append(encode_record_group(records))

    def replace(self, records: Sequence[AnyRecord]) -> None:
        """Atomically replace the contents of the log with ``records``.

        A full disk has no room for a new file, so the log then grows into its reserved space.
        """
        has_checkpoint = any(isinstance(it, StableCheckpointRecord) for it in records)
        if has_checkpoint and disk_usage(self.directory).free < MIN_FREE_BYTES:
            self._file.append(encode_replacing_group(records))
            return
        self._file.replace(chain((MAGIC,), (encode_record_group((record,)) for record in records)))

    def close(self) -> None:
        """Close the file and release the lock."""
        self._file.close()
        if self._lock >= 0:
            os.close(self._lock)
            self._lock = -1
