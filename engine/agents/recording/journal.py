"""An agent's bounded journal of its inputs, from which an incident can be replayed.

The journal holds the last minutes in memory. It writes to disk only around incidents, so an idle
agent writes nothing. A failed write loses inputs and never affects the agent.
"""

import os
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import structlog

from engine.agents.recording.inputs import (
    MAX_BLOCK_BYTES,
    BlockBuilder,
    Input,
    InputsDropped,
    StoredInput,
    decode_blocks,
)
from engine.agents.recording.settings import Retention
from engine.core.io.shared_files import pinned_directory, read_regular_file
from engine.core.process.disk_space import free_bytes

DIRECTORY = "inputs"
"""The name of the journal in an agent's directory."""
SUFFIX = ".journal"
BLOCK_MS = 5_000
LEAD_MS = 300_000
"""How much time before an incident is stored, so that a replay has baselines."""
TAIL_MS = 30_000
"""How much time after the last open incident is stored."""
MAX_INCIDENT_MS = 1_800_000
"""How much of an incident is stored. One that stays open for days must not displace all others."""
MAX_MEMORY_BYTES = 4 << 20
MAX_FILE_BYTES = 4 << 20
MAX_DISK_BYTES = 64 << 20
MIN_FREE_BYTES = 512 << 20
"""The journal writes nothing below this free space, so that it never fills a disk."""

log = structlog.get_logger()


class InputJournal:
    """Collects one agent's inputs and stores them in the directory ``directory``."""

    def __init__(self, directory: Path, keep: Retention = "incidents") -> None:
        self.keep = keep
        self._directory = directory
        self._pending = BlockBuilder()
        self._dropped = 0
        self._blocks: deque[tuple[int, bytes]] = deque()
        """The blocks that are not on disk, each with the time of its first input."""
        self._block_bytes = 0
        self._file: Path | None = None
        self._incidents: dict[str, int] = {}
        self._store_until_ms = 0
        self._is_failing = False

    def add(self, at_ms: int, received: Input) -> None:
        """Record that the agent received an input at the Unix time ``at_ms``."""
        if self.keep == "none":
            return
        if self._pending.size >= MAX_BLOCK_BYTES:
            self._dropped += 1
            return
        try:
            self._pending.add(at_ms, received)
        except UnicodeEncodeError, OverflowError:  # The agent still gets the input.
            self._dropped += 1

    def flush(self, now_ms: int, open_incidents: list[str]) -> None:
        """Complete the current block if it is due, and write what must be stored. Call this every second."""
        self._incidents = {key: self._incidents.get(key, now_ms) for key in open_incidents}
        if any(now_ms - since_ms < MAX_INCIDENT_MS for since_ms in self._incidents.values()):
            self._store_until_ms = now_ms + TAIL_MS
        if not self._pending.count or 0 <= now_ms - self._pending.first_ms < BLOCK_MS:
            return
        self._complete_block(now_ms)
        if self.keep == "all" or (self.keep == "incidents" and now_ms <= self._store_until_ms):
            self._write_blocks()
        else:
            self._file = None  # A file has no gaps.
        while self._blocks and (
            self._block_bytes > MAX_MEMORY_BYTES or now_ms - self._blocks[0][0] > LEAD_MS
        ):
            self._block_bytes -= len(self._blocks.popleft()[1])

    def _complete_block(self, now_ms: int) -> None:
        if self._dropped:
            self._pending.add(now_ms, InputsDropped(self._dropped))
        block = self._pending.encode()
        self._blocks.append((self._pending.first_ms, block))
        self._block_bytes += len(block)
        self._pending, self._dropped = BlockBuilder(), 0

    def _write_blocks(self) -> None:
        try:
            self._directory.mkdir(mode=0o700, exist_ok=True)
            if free_bytes(self._directory) < MIN_FREE_BYTES:
                raise OSError(f"less than {MIN_FREE_BYTES >> 20} MiB are free")
            if self._file is None:
                self._remove_oldest()
                self._file = self._directory / f"{self._blocks[0][0]:015d}{SUFFIX}"
            flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW
            with os.fdopen(os.open(self._file, flags, 0o600), "ab") as file:
                file.write(b"".join(block for _, block in self._blocks))
                if file.tell() >= MAX_FILE_BYTES:
                    self._file = None
        except OSError as error:
            if not self._is_failing:
                log.warning("inputs_not_recorded", directory=str(self._directory), why=str(error))
            self._file, self._is_failing = None, True
        else:
            self._blocks.clear()
            self._block_bytes, self._is_failing = 0, False

    def _remove_oldest(self) -> None:
        total = MAX_FILE_BYTES
        for path in sorted(self._directory.glob(f"*{SUFFIX}"), reverse=True):
            total += path.stat().st_size
            if total > MAX_DISK_BYTES:
                path.unlink()


def read_journal(directory: Path, from_ms: int, to_ms: int) -> Iterator[StoredInput]:
    """Yield the stored inputs that an agent received in ``from_ms..to_ms``, oldest first.

    Raises:
        OSError: The journal belongs to another user, or contains a link or a special file.
    """
    try:
        paths = sorted(
            it for it in directory.iterdir() if it.suffix == SUFFIX and it.stem.isdigit()
        )
    except FileNotFoundError:
        return
    for path, following in zip(paths, [*paths[1:], None], strict=False):
        if int(path.stem) > to_ms or (following is not None and int(following.stem) < from_ms):
            continue
        with suppress(FileNotFoundError):  # The agent may remove an old file at any time.
            # Root exports what an unprivileged agent has written.
            with pinned_directory(directory) as pinned:
                content = read_regular_file(pinned / path.name, MAX_DISK_BYTES)
            yield from (it for it in decode_blocks(content) if from_ms <= it.at_ms <= to_ms)
