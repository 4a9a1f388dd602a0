"""Queries through the user's command-line tools and logins, with time and size limits.

A tool's error output may contain URLs with passwords, so it is inspected but never shown.
"""

import asyncio
from typing import NamedTuple

from engine.core.io.command_output import MAX_BYTES, output_size_error
from engine.core.process.priority import normal_priority_hook
from engine.core.process.reaping import reap
from engine.observe.host.readings import reading

TIMEOUT_S = 10.0


class ToolQueryError(Exception):
    """The tool gave no usable output. The message gives the reason."""


class ToolOutput(NamedTuple):
    """The exit code and output of a tool."""

    code: int
    text: str
    stderr: str
    """The standard error output. Search it with ``in``, but never show it."""


@reading("tool.query", key=lambda *argv, **_: list(argv), classes=(ToolQueryError,))
async def query_tool(*argv: str, timeout_s: float = TIMEOUT_S) -> ToolOutput:
    """Run ``argv`` without a shell or a password prompt, and return its output.

    Raises:
        FileNotFoundError: The tool is not installed.
        ToolQueryError: The tool timed out, printed too much, or could not be started.
    """
    try:
        process = await asyncio.create_subprocess_exec(
            *argv,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            start_new_session=True,
            preexec_fn=normal_priority_hook(),
        )
    except FileNotFoundError:
        raise
    except OSError as error:
        raise ToolQueryError(f"{argv[0]} cannot be started: {error.strerror}") from None
    assert process.stdout is not None
    assert process.stderr is not None
    try:
        async with asyncio.timeout(timeout_s):
            printed, stderr = await asyncio.gather(_read(process.stdout), _read(process.stderr))
            code = await process.wait()
    except TimeoutError:
        raise ToolQueryError(f"{argv[0]} did not respond within {timeout_s:g} s") from None
    finally:
        if process.returncode is None:
            process.kill()
        await reap(process)
    text = printed.decode(errors="replace")
    objection = output_size_error(text)
    if objection:
        raise ToolQueryError(objection)
    return ToolOutput(code, text, stderr.decode(errors="replace"))


async def _read(stream: asyncio.StreamReader) -> bytes:
    found = bytearray()
    while data := await stream.read(1 << 16):
        found += data
        if len(found) > MAX_BYTES:
            raise ToolQueryError(f"the output is too large: more than {MAX_BYTES >> 20} MB")
    return bytes(found)
