"""Execution of shell commands in their own session, so Ctrl-C cannot abort an undo."""

import asyncio
import os
import signal
import tempfile
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import NamedTuple

MAX_OUTPUT_CHARS = 200
"""Maximum number of characters shown of a command's last output line."""


class CommandResult(NamedTuple):
    """The result of a shell command."""

    code: int | None
    """The exit code, or None if the command timed out."""
    last_line: str
    """The last line of the command's output."""

    @property
    def objection(self) -> str:
        """A description of the failure, or an empty string if the command succeeded."""
        if self.code is None:
            return "the command timed out"
        return f"the command exited with code {self.code}: {self.last_line}" if self.code else ""


@asynccontextmanager
async def run_if_killed(line: str, directory: Path) -> AsyncGenerator[None]:
    """Run a shell command in the given directory if this process dies before the context exits."""
    guard = await asyncio.create_subprocess_exec(
        *("/bin/sh", "-c", 'read -r over || exec /bin/sh -c "$1"', "sh", line),
        cwd=directory,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
        start_new_session=True,
    )
    assert guard.stdin is not None
    try:
        yield
    finally:
        # If this process dies, the pipe closes without this message and the guard runs the command.
        guard.stdin.write(b"over\n")
        await guard.communicate()


async def run(line: str, directory: Path, timeout_s: float) -> CommandResult:
    """Run a shell command in the given directory. Its background processes keep running.

    On timeout or cancellation, the command's whole process group is killed.
    """
    # Use a file rather than a pipe, because background processes may keep it open indefinitely.
    with tempfile.TemporaryFile() as output:
        process = await asyncio.create_subprocess_exec(
            *("/bin/sh", "-c", line),
            cwd=directory,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        code: int | None = None
        try:
            async with asyncio.timeout(timeout_s):
                code = await process.wait()
        except TimeoutError:
            pass
        finally:
            if code is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                await process.wait()
        output.seek(0)
        lines = output.read().decode(errors="replace").strip().splitlines()
    last = "".join(it if it.isprintable() else " " for it in lines[-1]) if lines else ""
    return CommandResult(code, last[:MAX_OUTPUT_CHARS])
