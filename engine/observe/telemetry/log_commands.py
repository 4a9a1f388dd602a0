"""Following of logs through external commands.

A command that exits, as it does when its container stops, is restarted from
where it left off.
"""

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Any, Protocol

from engine.core.clock import Clock
from engine.core.integrations import ExtensionPoint
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.core.redaction import redact_example
from engine.observe.host.identity import own_pid
from engine.observe.platforms.log_tools import LOG_TOOLS, LogTool
from engine.observe.telemetry.logs import LineAssembler

MAX_WAITING = 10_000
"""Maximum number of lines buffered between polls. The oldest are dropped and counted."""
READ_BYTES = 65_536
RESTART_DELAYS_S = (1.0, 2.0, 5.0, 15.0)
"""Delays before restarting a command that exited. The last one repeats indefinitely."""
STEADY_S = 60.0
"""A command that ran for this long resets the restart delay."""

TOOL_MESSAGE_PREFIX = b"\0"
"""Prefix that marks a line as the tool's own error message, not a log line."""
SEPARATE_STDERR_TOOLS = frozenset(it.program for it in LOG_TOOLS.all.values() if it.has_own_stderr)
"""Tools whose stderr contains only their own messages. Others forward the container's stderr."""
MAX_STDERR_BYTES = 65_536


class CommandOutput(Protocol):
    """The output stream of a command."""

    async def read(self, max_bytes: int, /) -> bytes:
        """Read up to ``max_bytes`` bytes. Return empty bytes when the command has ended."""
        ...


Argv = Callable[[int], Sequence[str]]
"""Returns the command that follows a log from a given Unix time. 0 means from now on."""
LogOpener = Callable[[int], AbstractAsyncContextManager[CommandOutput]]
"""Opens a log command's output, wherever the command runs. Raises ``OSError`` on failure."""


LOG_STREAMS = ExtensionPoint[Callable[[Any, Argv, Callable[[], str] | None], LogOpener | None]](
    "log_stream"
)
"""How an orchestrator opens a service's log without a process, if it can.

Each takes the binding, the command that would follow the log, and the choice of a replica.
"""


def fixed_command(command: Sequence[str]) -> Argv:
    """Return a command builder that always gives the user's ``command``, whatever the start time."""
    return lambda _since_s: command


@asynccontextmanager
async def command_output(argv: Sequence[str]) -> AsyncGenerator[CommandOutput]:
    """Run ``argv`` and yield its output, including errors.

    The command is killed when the context exits or this process dies.

    Raises:
        OSError: The command cannot be started.
    """
    tool = next((it for it in LOG_TOOLS.all.values() if it.program == argv[0]), LogTool(argv[0]))
    try:
        process = await asyncio.create_subprocess_exec(
            *argv,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE if tool.has_own_stderr else asyncio.subprocess.STDOUT,
            preexec_fn=normal_priority_hook(die_with_parent_hook(own_pid())),
        )
    except OSError as error:
        raise OSError(f"cannot be started: {error.strerror}; check that it is installed") from None
    assert process.stdout is not None
    printed = (
        _LogOutput(process.stdout)
        if process.stderr is None
        else _SeparateStderr(_LogOutput(process.stdout), process.stderr, tool.harmless_prefixes)
    )
    try:
        yield printed
    finally:
        if process.returncode is None:
            process.kill()
        await reap(process)
        if isinstance(printed, _SeparateStderr):
            await printed.close()


class _LogOutput:
    """A log's content, in which no line can pass for a tool's message. Truncated logs contain NULs."""

    def __init__(self, stream: asyncio.StreamReader) -> None:
        self._stream = stream

    async def read(self, max_bytes: int) -> bytes:
        return (await self._stream.read(max_bytes)).replace(TOOL_MESSAGE_PREFIX, b" ")


def _exit_reason(last_line: bytes) -> str:
    """Return why a command ended, without any content of the log."""
    if last_line.startswith(TOOL_MESSAGE_PREFIX):
        return redact_example(last_line[1:].decode(errors="replace"))[:200]
    failures = (it for tool in LOG_TOOLS.all.values() for it in tool.failures)
    known = (reason for text, reason in failures if text in last_line.lower())
    return next(known, "its output has ended" if last_line else "no output")


class _SeparateStderr:
    """Stream of a tool's stdout, followed at the end by its last stderr message."""

    def __init__(
        self, output: CommandOutput, own: asyncio.StreamReader, harmless: tuple[bytes, ...]
    ) -> None:
        self._harmless = harmless
        self._output = output
        self._own = own
        self._listening = asyncio.create_task(self._last_words())
        self._is_over = False

    async def read(self, max_bytes: int) -> bytes:
        """Read the next bytes. Return empty bytes at the end of the stream."""
        chunk = await self._output.read(max_bytes)
        if chunk or self._is_over:
            return chunk
        self._is_over = True
        words = await self._listening
        return b"\n" + TOOL_MESSAGE_PREFIX + words + b"\n" if words else b""

    async def close(self) -> None:
        """Stop reading stderr."""
        self._listening.cancel()
        await asyncio.wait([self._listening])

    async def _last_words(self) -> bytes:
        kept = b""
        while chunk := await self._own.read(READ_BYTES):
            kept = (kept + chunk)[-MAX_STDERR_BYTES:]
        error_lines = (
            it for it in reversed(kept.splitlines()) if it and not it.startswith(self._harmless)
        )
        return next(error_lines, b"")


class CommandLog:
    """Buffers the output lines of one log command, and restarts the command when it exits."""

    def __init__(self, argv: Argv, clock: Clock, opened: LogOpener | None = None) -> None:
        """Follow the log command that ``argv`` builds.

        If another process must run the command, ``opened`` is the function that opens its output.
        """
        self.problem = ""
        """Why the command is not running, or empty while it runs."""
        self.lost = 0
        self._argv = argv
        self._opened = opened or (lambda since_s: command_output(argv(since_s)))
        self._clock = clock
        self._waiting: deque[bytes] = deque()

    def poll(self) -> list[bytes]:
        """Return the complete lines received since the last poll."""
        found = list(self._waiting)
        self._waiting.clear()
        return found

    async def run(self) -> None:
        """Follow the log until cancelled."""
        since_s, failures = 0, 0
        while True:
            began_s = self._clock.unix_ms() // 1_000
            reason = await self._follow(since_s)
            ended_s = self._clock.unix_ms() // 1_000
            failures = 0 if ended_s - began_s >= STEADY_S else failures + 1
            self.problem = f"{self._argv(0)[0]} exited: {reason}"
            # Resume from the exit time, so that lines logged in the meantime are not lost.
            since_s = ended_s
            await asyncio.sleep(RESTART_DELAYS_S[min(failures, len(RESTART_DELAYS_S) - 1)])

    async def _follow(self, since_s: int) -> str:
        """Buffer the command's output until it exits, then return the reason."""
        lines, last = LineAssembler(), b""
        try:
            async with self._opened(since_s) as printed:
                self.problem = ""
                while chunk := await printed.read(READ_BYTES):
                    found = lines.feed(chunk)
                    last = found[-1] if found else last
                    self._take([it for it in found if not it.startswith(TOOL_MESSAGE_PREFIX)])
        except OSError as error:
            return str(error)
        finally:
            self.lost += lines.dropped
        return _exit_reason(last)

    def _take(self, lines: list[bytes]) -> None:
        self._waiting.extend(lines)
        while len(self._waiting) > MAX_WAITING:
            self._waiting.popleft()
            self.lost += 1
