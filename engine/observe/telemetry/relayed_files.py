"""Both ends of the relay by which the actuator reads the log files that the agents cannot read."""

import asyncio
from collections.abc import Collection
from contextlib import nullcontext

from engine.core.clock import Clock
from engine.core.io.service_files import open_service_file
from engine.observe.telemetry.followed_logs import LineSource
from engine.observe.telemetry.log_commands import CommandLog, LogOpener, fixed_command
from engine.observe.telemetry.log_rotation import tail_of
from engine.observe.telemetry.logs import FileOpener, read_problem

RELAY_COMMAND = fixed_command(("the actuator's file reader",))
"""Names the relay in messages. No program runs."""
POLL_INTERVAL_S = 0.25
STATUS_EVERY_POLLS = 8
_STATUS = b"\1"
"""Starts a line with the number of lost lines and the read error. A log's own lines never have it."""
_WITHOUT_MARKS = bytes.maketrans(b"\0\1", b"  ")


def file_relay(
    path: str, excluded: Collection[str], opener: FileOpener = open_service_file
) -> LogOpener:
    """Return how the actuator opens the stream of a log file's new lines."""
    return lambda _since_s: nullcontext(_FileOutput(tail_of(path, excluded, opener)))


class _FileOutput:
    def __init__(self, tail: LineSource) -> None:
        self._tail = tail
        self._unsent = bytearray()
        self._polls = 0
        self._lost = 0

    async def read(self, max_bytes: int, /) -> bytes:
        while not self._unsent:
            await asyncio.sleep(POLL_INTERVAL_S if self._polls else 0)
            # A file system that hangs must not stop the actuator.
            lines = [
                it.translate(_WITHOUT_MARKS) for it in await asyncio.to_thread(self._tail.poll)
            ]
            if self._polls % STATUS_EVERY_POLLS == 0:
                lost, self._lost = self._tail.lost - self._lost, self._tail.lost
                lines.append(_STATUS + f"{lost} {self._tail.problem}".encode())
            self._polls += 1
            self._unsent += b"".join(it + b"\n" for it in lines)
        chunk = bytes(self._unsent[:max_bytes])
        del self._unsent[:max_bytes]
        return chunk


class RelayedFile(CommandLog):
    """A log file that is read directly until access is denied, and from then on through the actuator."""

    def __init__(
        self, direct: LineSource, clock: Clock, relay: LogOpener, *, is_sandboxed: bool = False
    ) -> None:
        """Follow ``direct``. In a sandbox, a file that is missing at the start may only be hidden."""
        super().__init__(RELAY_COMMAND, clock, relay)
        self._direct: LineSource | None = direct
        self._may_be_hidden = is_sandboxed
        self._is_denied = asyncio.Event()

    async def run(self) -> None:
        """Follow the actuator's stream once it is needed, until cancelled."""
        await self._is_denied.wait()
        await super().run()

    def poll(self) -> list[bytes]:
        """Return the complete lines written since the last poll."""
        if self._direct is None:
            return super().poll()
        lines = self._direct.poll()
        self.problem, self.lost = self._direct.problem, self._direct.lost
        if self.problem == read_problem(PermissionError()) or (
            self.problem and self._may_be_hidden
        ):
            self._direct, self.problem = None, "waiting for the actuator to read the file"
            self._is_denied.set()
        self._may_be_hidden = False
        return lines

    def _take(self, lines: list[bytes]) -> None:
        for status in (it for it in lines if it.startswith(_STATUS)):
            lost, _, self.problem = status[1:].decode(errors="replace").partition(" ")
            self.lost += int(lost)
        super()._take([it for it in lines if not it.startswith(_STATUS)])
