"""Execution of orchestrator command-line tools, without a shell and with time and size limits.

The tools get the full environment, because they need the user's contexts, tokens and login plugins.
A tool that makes a change outlives the actuator, because interrupting it could leave a service
stopped.
"""

import asyncio
import os
import re
import resource
import signal
import subprocess
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import BinaryIO

import msgspec

from engine.core.io.command_output import MAX_BYTES, output_size_error
from engine.core.process.descriptors import memfd_create
from engine.core.process.priority import normal_priority_hook
from engine.observe.host import identity
from engine.observe.host.readings import reading
from engine.observe.platforms.accounts import account_of
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.platforms.user_commands import end_group, wait_for_exit

MAX_REASON_CHARS = 200
PLAIN_OUTPUT_ENV = {
    "LC_ALL": "C.UTF-8",
    "NO_COLOR": "1",
    "SYSTEMD_COLORS": "0",
    "DOCKER_CLI_HINTS": "false",
}
"""Environment variables that make the tools' output parseable."""
_OTHER_USERS_SYSTEMD = re.compile(r"systemctl --user --machine=(\S+)@\.host")


class ActionRefusedError(Exception):
    """An action was refused and nothing was changed. The message has the reason and the next step."""


class CompletedTool(msgspec.Struct, frozen=True):
    """The exit code and output of a tool that has finished."""

    code: int
    output: str
    errors: str

    @property
    def why(self) -> str:
        """A printable one-line error message, or an empty string on success."""
        if not self.code:
            return ""
        lines = [line.strip() for line in self.errors.splitlines() if line.strip()]
        lines.append(f"exit code {self.code}")
        # Some tools print progress messages before the error.
        line = next((it for it in lines if it.lower().startswith("error")), lines[0])
        return "".join(character if character.isprintable() else " " for character in line)[
            :MAX_REASON_CHARS
        ]


@reading("tool.run", key=lambda argv, *_, **__: list(argv), classes=(StateUnavailableError,))
async def run(
    argv: Sequence[str], timeout_s: float, begun: Callable[[int], None] | None = None
) -> CompletedTool:
    """Run a command to completion, with a timeout in seconds.

    For a command that makes a change, pass a callback (``begun``). The callback receives the PID,
    and the command keeps running if this call is cancelled.

    Raises:
        StateUnavailableError: The tool is not installed or timed out.
    """
    with _in_memory() as output, _in_memory() as errors:
        process = _start(argv, output, errors)
        if begun is not None:
            begun(process.pid)
        else:
            # Have the kernel limit a query's output. A command that makes a change prints little
            # and must not be interrupted.
            with suppress(ProcessLookupError, PermissionError):
                resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (MAX_BYTES, MAX_BYTES))
        try:
            in_time = await wait_for_exit(process.pid, timeout_s)
        except asyncio.CancelledError:
            if begun is None:
                os.killpg(process.pid, signal.SIGKILL)
            # Reap the process in a thread, so that it does not become a zombie.
            threading.Thread(target=process.wait, name="tool", daemon=True).start()
            raise
        if not in_time:
            await end_group(process.pid)
            process.wait()
            why = f"{argv[0]} did not respond within {timeout_s:g} s"
            raise StateUnavailableError(why, f"time {' '.join(argv[:2])}")
        code = process.wait()
        return CompletedTool(code, _text_of(output, argv), _text_of(errors, argv))


async def tool_stdout(argv: Sequence[str], timeout_s: float = 10.0, fix: str = "") -> str:
    """Run a command and return its output. If it fails, the error suggests the given fix command.

    Raises:
        StateUnavailableError: The tool is not installed, failed or timed out.
    """
    completed = await run(argv, timeout_s)
    if completed.code:
        raise StateUnavailableError(f"{argv[0]}: {completed.why}", fix or " ".join(argv[:2]))
    return completed.output


def environment() -> dict[str, str]:
    """Return this process's environment plus the variables that make tool output plain."""
    return {**os.environ, "XDG_RUNTIME_DIR": runtime_directory(), **PLAIN_OUTPUT_ENV}


def runtime_directory() -> str:
    """Return this user's runtime directory, also in a process without a login session."""
    return identity.own_variable("XDG_RUNTIME_DIR", f"/run/user/{identity.own_uid()}")


def _start(argv: Sequence[str], output: BinaryIO, errors: BinaryIO) -> subprocess.Popen[bytes]:
    variables, account = environment(), None
    if other := _OTHER_USERS_SYSTEMD.fullmatch(" ".join(argv[:3])):
        # With --machine, each poll would open a login session, and root would parse the user's data.
        argv, account = (*argv[:2], *argv[3:]), account_of(other[1])
        variables = {"XDG_RUNTIME_DIR": f"/run/user/{account.pw_uid}", **PLAIN_OUTPUT_ENV}
    try:
        return subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=errors,
            cwd="/",
            env=variables,
            user=account.pw_uid if account else None,
            group=account.pw_gid if account else None,
            extra_groups=() if account and identity.is_root() else None,
            start_new_session=True,
            # systemctl runs every second and starts no service itself, so it gets the cheaper vfork.
            preexec_fn=None if argv[0] == "systemctl" else normal_priority_hook(),
        )
    except OSError as error:
        why = f"{argv[0]} cannot be run: {(error.strerror or str(error)).lower()}"
        raise StateUnavailableError(why, f"command -v {argv[0]}") from None


def _in_memory() -> BinaryIO:
    """Return an anonymous in-memory file. Unlike a pipe, it never blocks either process."""
    return os.fdopen(memfd_create("output"), "w+b")


def _text_of(file: BinaryIO, argv: Sequence[str]) -> str:
    objection = f"the output is too large: {MAX_BYTES >> 20} MiB or more. Narrow the query"
    if file.seek(0, os.SEEK_END) < MAX_BYTES:
        file.seek(0)
        text = file.read().decode(errors="replace")
        objection = output_size_error(text)
        if not objection:
            return text
    raise StateUnavailableError(f"{argv[0]}: {objection}", f"{' '.join(argv[:2])} | wc --bytes")
