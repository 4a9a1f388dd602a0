"""Runs one log-following command, such as ``docker logs``, and shares its output with all readers."""

import asyncio
import time
from collections import deque
from collections.abc import Sequence

from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.observe.telemetry.log_commands import (
    READ_BYTES,
    RESTART_DELAYS_S,
    SEPARATE_STDERR_TOOLS,
    STEADY_S,
    TOOL_MESSAGE_PREFIX,
    Argv,
    CommandOutput,
    LogOpener,
    command_output,
)
from engine.observe.telemetry.logs import LineAssembler
from engine.server.checks.access_log_taps import LogTap

MAX_KEPT_LINES = 2_000
"""Lines that are kept for clients that connect slightly later than the others."""
MAX_UNREAD_BYTES = 4 << 20
"""A client with more unread bytes is disconnected. It reconnects and resumes from its position."""
SOURCE_CHECK_INTERVAL_S = 3.0
"""How often to check whether the log of another process instance should be followed."""

MAX_CONSECUTIVE_EXITS = 3
"""Exits in a row before giving up. A process that is being replaced briefly has no log."""
LOOKBACK_S = 15
"""How far back to read after switching process instances, to include the cause of an exit."""
FIRST_CLIENT_WAIT_S = 3.0
"""How long a tapped log waits for a client, which may want to resume from an earlier time."""
TAP_INTERVAL_S = 0.2
"""A tap gets lines at most this often, unless ``READ_BYTES`` are waiting. Each call wakes a process."""


class _BatchedOutput:
    """A command's output, in which small chunks that follow each other quickly are joined."""

    def __init__(self, output: CommandOutput, interval_s: float) -> None:
        self._output = output
        self._interval_s = interval_s
        self._due_s = 0.0
        self._reading = asyncio.ensure_future(output.read(READ_BYTES))

    async def read(self, timeout_s: float) -> bytes | None:
        """Return the next bytes, empty bytes at the end, or None if nothing arrived in time."""
        batch = bytearray()
        while timeout_s > 0 and len(batch) < READ_BYTES:
            if not (await asyncio.wait([self._reading], timeout=timeout_s))[0]:
                break
            if self._reading.exception() or not self._reading.result():
                return bytes(batch) or self._reading.result()
            batch += self._reading.result()
            self._reading = asyncio.ensure_future(self._output.read(READ_BYTES))
            timeout_s = self._due_s - time.monotonic()
        if not batch:
            return None
        self._due_s = time.monotonic() + self._interval_s
        return bytes(batch)

    async def close(self) -> None:
        self._reading.cancel()
        await asyncio.gather(self._reading, return_exceptions=True)


class SharedLog:
    """One log-following command whose output goes to all connected clients. It runs only while needed."""

    def __init__(
        self, argv: Argv, opener: LogOpener | None = None, tap: LogTap | None = None
    ) -> None:
        """Set up with ``argv``, a function that returns the log command for the service's current process.

        ``opener`` opens the same output without that command. ``tap`` sees all lines first.
        """
        self._argv = argv
        self._opener = opener
        self._tap = tap
        self._passed_s = 0
        """When the clients last received a line, in Unix seconds."""
        self._listeners: set[asyncio.StreamWriter] = set()
        self._kept: deque[tuple[int, bytes]] = deque(maxlen=MAX_KEPT_LINES)
        """Recent lines, each with its arrival time in Unix seconds."""
        self._following: asyncio.Task[None] | None = None
        self._again_s = float("-inf")
        """The earliest time at which the command may be restarted."""
        self._ends = 0
        """Number of times that the command has exited since it last ran for a long time."""

    async def stream_lines(self, since_s: int, writer: asyncio.StreamWriter) -> None:
        """Stream log lines to ``writer``, from the Unix time ``since_s`` until the log command ends."""
        if self._following is not None and since_s:
            writer.write(b"".join(line for at_s, line in self._kept if at_s >= since_s))
        following = self._start(since_s)
        self._listeners.add(writer)
        try:
            await asyncio.shield(following)
        finally:
            self._listeners.discard(writer)
            if self._tap is None and not self._listeners and self._following is following:
                await self.close()

    async def follow_for_tap(self) -> None:
        """Follow the log until cancelled, whether or not there are clients."""
        try:
            await asyncio.sleep(FIRST_CLIENT_WAIT_S)
            since_s = 0
            while True:
                await asyncio.wait([self._start(since_s)])
                since_s = int(time.time())
                await asyncio.sleep(RESTART_DELAYS_S[0])
        finally:
            await self.close()

    def _start(self, since_s: int) -> asyncio.Task[None]:
        if self._following is None:
            self._kept.clear()
            self._following = asyncio.create_task(self._follow(since_s))
        return self._following

    async def close(self) -> None:
        """Stop the command that follows the log."""
        following, self._following = self._following, None
        if following is not None:
            following.cancel()
            await asyncio.wait([following])

    async def _follow(self, since_s: int) -> None:
        """Run the log command and restart it when it exits, giving up after several failures in a row."""
        try:
            while True:
                await asyncio.sleep(self._again_s - time.monotonic())
                began_s, chosen = time.monotonic(), tuple(self._argv(0))
                argv = self._argv(since_s)
                if not argv:  # There is no process instance whose log could be read.
                    self._again_s = began_s + SOURCE_CHECK_INTERVAL_S
                    since_s = int(time.time())
                    continue
                error_line = await self._forward_output(argv, chosen, since_s)
                if self._tap is not None:
                    message = (error_line or b"").removeprefix(TOOL_MESSAGE_PREFIX)[:200]
                    self._tap.set_error(message.decode(errors="replace") or f"{argv[0]} exited")
                ended_s = time.monotonic()
                is_other = tuple(self._argv(0)) != chosen
                self._ends = 0 if is_other or ended_s - began_s >= STEADY_S else self._ends + 1
                self._again_s = (
                    ended_s + RESTART_DELAYS_S[min(self._ends, len(RESTART_DELAYS_S) - 1)]
                )
                since_s = int(time.time()) - (LOOKBACK_S if is_other else 0)
                if error_line is not None and self._ends >= MAX_CONSECUTIVE_EXITS:
                    self._pass_on([error_line] if error_line else [])
                    return
        finally:
            if self._following is asyncio.current_task():
                self._following = None

    async def _forward_output(
        self, argv: Sequence[str], chosen: Sequence[str], since_s: int
    ) -> bytes | None:
        """Run the log command ``argv`` and forward its output to the clients.

        Stop when it exits, or when the service has a new process whose log must be followed
        instead. Return the command's own error message if it failed, otherwise None.
        """
        lines, own = LineAssembler(), b""
        try:
            output = self._opener(since_s) if self._opener else command_output(argv)
            async with output as printed:
                if self._tap is not None:
                    self._tap.set_error("")
                batches = _BatchedOutput(printed, TAP_INTERVAL_S if self._tap else 0)
                try:
                    while True:
                        chunk = await batches.read(SOURCE_CHECK_INTERVAL_S)
                        if chunk is None:
                            if tuple(self._argv(0)) != chosen:
                                return None
                            continue
                        if not chunk:
                            return own if own or argv[0] not in SEPARATE_STDERR_TOOLS else None
                        found = lines.feed(chunk)
                        own = next(
                            (it for it in reversed(found) if it.startswith(TOOL_MESSAGE_PREFIX)),
                            own,
                        )
                        self._pass_on(
                            await self._tapped(
                                [it for it in found if not it.startswith(TOOL_MESSAGE_PREFIX)]
                            )
                        )
                finally:
                    await batches.close()
        except OSError as error:
            return TOOL_MESSAGE_PREFIX + str(error).encode()

    async def _tapped(self, lines: list[bytes]) -> list[bytes]:
        """Return the lines that the tap leaves. One line a second shows that the log is alive."""
        if self._tap is None or not lines:
            return lines
        needed = await run_in_daemon_thread(self._tap.feed, lines)
        return needed or (lines[-1:] if int(time.time()) != self._passed_s else [])

    def _pass_on(self, lines: Sequence[bytes]) -> None:
        if not lines:
            return
        now_s = self._passed_s = int(time.time())
        ended = [line + b"\n" for line in lines]
        self._kept.extend((now_s, line) for line in ended)
        for writer in tuple(self._listeners):
            writer.write(b"".join(ended))
            if writer.transport.get_write_buffer_size() > MAX_UNREAD_BYTES:
                writer.transport.abort()
