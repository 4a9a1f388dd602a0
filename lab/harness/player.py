"""The functions with which a player, inside a fleet's namespaces, acts and reports to its runner."""

import asyncio
import fcntl
import os
import shlex
import socket
import struct
import sys
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from engine.cli import CommandError
from lab.harness import shell
from lab.harness.fleets import Fleet

POLL_S = 0.5
SCRIPT_TIMEOUT_S = 300.0
INIT_NAME = "lab-namespaces"
"""An argument of PID 1 in the namespaces that ``EmptyNamespaces`` creates."""
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 0x1


class HarnessError(Exception):
    """The fleet or the responder is in a state in which the run cannot continue."""


class Message[Recording](msgspec.Struct, frozen=True):
    """A line of a player's output that holds a result. Every other line is a progress report."""

    name: str
    recording: Recording


@contextmanager
def player_process() -> Generator[None]:
    """End this process after the block, with the exit code 1 and a message after an expected error.

    The process exits at once, because a normal exit would kill some children and wait for others.
    They all end with the namespaces. Their output goes to the log, so it cannot split a message.
    """
    sys.stdout = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    code = 0
    try:
        yield
    except* (HarnessError, CommandError) as errors:
        first: BaseException = errors
        while isinstance(first, BaseExceptionGroup):
            first = first.exceptions[0]
        sys.stderr.write(f"{first}\n")
        code = 1
    sys.stderr.flush()
    os._exit(code)


def run_directory() -> Path:
    """Return the directory for this run's logs and files."""
    return Path(os.environ["OUT"])


def report(text: str) -> None:
    """Send a line of progress to the runner."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def send_result(recording: object, name: str = "") -> None:
    """Send a result to the runner. A player with several results names each after its scenario."""
    report(msgspec.json.encode(Message(name, recording)).decode())


def start_loopback() -> None:
    """Bring up the only network interface of ``EmptyNamespaces``.

    Raises:
        HarnessError: this process runs anywhere else, where a player must change nothing.
    """
    if INIT_NAME.encode() not in Path("/proc/1/cmdline").read_bytes().split(b"\0"):
        raise HarnessError("This module must run in its own namespaces. Use its `lab` command.")
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))


async def run_scenario(
    fleet: Fleet, scenario: str, verb: str, directory: Path
) -> shell.CommandResult:
    """Inject (``on``), prove (``check``) or undo (``off``) a scenario, or print its ``state``."""
    line = shlex.join(("bash", str(fleet.directory / "break.sh"), scenario, verb))
    return await shell.run(line, directory, SCRIPT_TIMEOUT_S)


async def wait_until(
    condition: Callable[[], object], timeout_s: float, on_poll: Callable[[], None]
) -> bool:
    """Return whether ``condition`` became true in time. ``on_poll`` can raise to end the wait."""
    deadline = time.monotonic() + timeout_s
    while not condition():
        if time.monotonic() >= deadline:
            return False
        on_poll()
        await asyncio.sleep(POLL_S)
    return True
