"""On-disk record of an agent's votes on plans, so that it never contradicts one after a restart."""

import zlib
from pathlib import Path

import msgspec
import structlog

from engine.core.codec import Malformed, decode, encode
from engine.core.installation import COMMAND
from engine.core.io.append_file import AppendFile
from engine.core.io.files import PRIVATE, replace_file
from engine.core.types import Operation

MAX_KEPT = 512
"""Maximum number of statements to keep. Older ones belong to incidents that closed long ago."""
_FRAME = 12
"""Size of a record's header: its length, the CRC-32 of the length, and the CRC-32 of the record.

The separate checksum distinguishes a truncated record from a corrupt length, which would make all
later records unreadable.
"""

log = structlog.get_logger()


class _StatementRecord(msgspec.Struct, frozen=True, array_like=True):
    identity: str
    operation: Operation


class StatementFile:
    """An append-only, checksummed file of an agent's votes. Each is written before it is sent."""

    def __init__(self, path: Path) -> None:
        """Load the stored statements. A partly written last record was never sent and is ignored.

        Raises:
            Malformed: The file is corrupt elsewhere, so the later statements are unknown.
        """
        self._path = path
        self._statements: dict[str, Operation] = {}
        if not path.exists():
            replace_file(path, b"", mode=PRIVATE, durable=True)
        data = path.read_bytes()
        records, end = self._parse(data)
        path.chmod(0o600)
        self._file = AppendFile(path, end)
        self._records = records
        if records > 2 * MAX_KEPT:
            self._rewrite()

    def _parse(self, data: bytes) -> tuple[int, int]:
        """Load the records in ``data``. Return their count and the end offset of the last complete one."""
        records = position = 0
        while position < len(data):
            head = data[position : position + _FRAME]
            # A file system may leave zeros in place of an interrupted write.
            if len(head) < _FRAME or not data[position:].strip(b"\0"):
                break
            if zlib.crc32(head[:4]) != int.from_bytes(head[4:8], "big"):
                raise self._damaged(position, "a record's length is corrupt")
            end = position + _FRAME + int.from_bytes(head[:4], "big")
            body = data[position + _FRAME : end]
            if end > len(data) or (end == len(data) and head != _head(body)):
                break
            if head != _head(body):
                raise self._damaged(position, "a record is corrupt")
            try:
                line = decode(body, _StatementRecord)
            except Malformed as error:
                raise self._damaged(position, str(error)) from None
            self._keep(line.identity, line.operation)
            position, records = end, records + 1
        return records, position

    def _damaged(self, position: int, why: str) -> Malformed:
        return Malformed(
            f"{self._path}: byte {position}: {why}. Without its earlier votes the agent "
            f"could cast a conflicting one. Give it a new key: {COMMAND} admin "
            "replace-agent ID"
        )

    def _keep(self, identity: str, operation: Operation) -> None:
        self._statements.setdefault(identity, operation)
        while len(self._statements) > MAX_KEPT:
            del self._statements[next(iter(self._statements))]

    def recall(self, identity: str) -> Operation | None:
        """Return the vote that is stored under the given key, or None."""
        return self._statements.get(identity)

    def remember(self, identity: str, operation: Operation) -> None:
        """Store a vote durably. If this raises an error, the vote must not be sent.

        Raises:
            ValueError: A different operation is already stored under the same key.
            OSError: There is no space for the record.
        """
        if self._statements.get(identity, operation) != operation:
            raise ValueError(f"{self._path}: {identity}: a different vote is already recorded")
        self._file.append(_record(identity, operation))
        self._keep(identity, operation)
        self._records += 1
        if self._records > 2 * MAX_KEPT:
            self._rewrite()

    def _rewrite(self) -> None:
        """Compact the file: atomically rewrite it with only the newest ``MAX_KEPT`` statements."""
        try:
            self._file.replace(_record(identity, it) for identity, it in self._statements.items())
        except OSError as error:
            # Both the old and the new file have every kept record. The next append retries.
            log.warning("statements_not_compacted", path=str(self._path), why=str(error))
        else:
            self._records = len(self._statements)

    def close(self) -> None:
        """Close the file."""
        self._file.close()


def _record(identity: str, operation: Operation) -> bytes:
    body = encode(_StatementRecord(identity, operation))
    return _head(body) + body


def _head(body: bytes) -> bytes:
    length = len(body).to_bytes(4, "big")
    return length + zlib.crc32(length).to_bytes(4, "big") + zlib.crc32(body).to_bytes(4, "big")
