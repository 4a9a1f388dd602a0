"""Execution of user-defined commands: no shell, a clean environment, time and output limits.

The output of a command that makes a change is discarded, because the service that it starts
inherits that output. A pipe would block the actuator or kill the service, and a file would keep
growing. Such a command also outlives the actuator, because interrupting it could leave the service
stopped.
"""

import asyncio
import os
import shlex
import signal
import subprocess
import threading
from collections.abc import Callable, Sequence

import structlog

from engine.core.process.descriptors import pidfd_open
from engine.core.process.priority import normal_priority_hook
from engine.observe.host import files, identity, kernel
from engine.observe.host.command_safety import safety_error
from engine.observe.host.procfs import read_boot_time_s, read_process_stat, ticks_per_second

MAX_OUTPUT_BYTES = 16_384
KILL_GRACE_S = 2.0
"""Time between SIGTERM and SIGKILL for a process group."""
SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

log = structlog.get_logger()


class CommandTimeoutError(TimeoutError):
    """A command timed out and was killed together with its process group."""


async def change(argv: Sequence[str], timeout_s: float, begun: Callable[[int], None]) -> int:
    """Run a user-defined command and return its exit code. The given callback receives its PID at once.

    Processes that the command starts keep running. So does the command if this call is cancelled.

    Raises:
        PermissionError: The command is unsafe or may not be run.
        CommandTimeoutError: The command timed out.
        OSError: The command cannot be started.
    """
    process = _start(argv, subprocess.DEVNULL)
    begun(process.pid)
    try:
        in_time = await wait_for_exit(process.pid, timeout_s)
    except asyncio.CancelledError:
        # Reap the process in a thread, so that it does not become a zombie.
        threading.Thread(target=process.wait, name="command", daemon=True).start()
        raise
    if not in_time:
        await end_group(process.pid)
        process.wait()
        raise CommandTimeoutError(f"{argv[0]} timed out after {timeout_s:g} s")
    return process.wait()


async def run_change_command(
    service: str, argv: Sequence[str], timeout_s: float, begun: Callable[[int], None]
) -> str:
    """Run ``argv`` to change ``service``. Return a short failure reason, or an empty string."""
    try:
        code = await change(argv, timeout_s, begun)
    except OSError as error:
        log.warning("command_failed", service=service, why=str(error))
        took_long = isinstance(error, CommandTimeoutError)
        return "the command timed out" if took_long else "the command cannot be run"
    if code:
        log.warning("command_failed", service=service, code=code, see_why=shlex.join(argv))
    return "the command failed" if code else ""


async def wait_for_orphaned_command(service: str, pid: int, start: str, timeout_s: float) -> None:
    """Wait for a command that outlived a previous actuator process, and kill the command after the timeout."""
    if pid and process_start_time(pid)[0] == start:
        log.warning("command_left_behind", service=service, pid=pid)
        if not await wait_for_exit(pid, timeout_s):
            await end_group(pid)


async def capture_output(argv: Sequence[str], timeout_s: float) -> tuple[int, str]:
    """Run ``argv`` and return its exit code and the beginning of its output.

    Raises:
        PermissionError: The command is unsafe or may not be run.
        CommandTimeoutError: The command timed out.
        OSError: The command cannot be started.
    """
    read, write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    output = bytearray()
    loop = asyncio.get_running_loop()
    try:
        os.set_blocking(write, True)
        process = _start(argv, write)
    except OSError:
        os.close(read)
        raise
    finally:
        os.close(write)
    loop.add_reader(read, _read_output, read, output)
    in_time = False
    try:
        in_time = await wait_for_exit(process.pid, timeout_s)
        _read_output(read, output)
    finally:
        loop.remove_reader(read)
        os.close(read)
        # A query command should start nothing, so kill any processes that it left behind.
        _signal_group(process.pid, signal.SIGKILL)
        process.wait()
    if not in_time:
        raise CommandTimeoutError(f"{argv[0]} timed out after {timeout_s:g} s")
    return process.returncode, output.decode(errors="replace")


def _read_output(read: int, output: bytearray) -> None:
    """Read the available output, keeping the beginning and discarding the rest."""
    try:
        data = os.read(read, MAX_OUTPUT_BYTES)
    except BlockingIOError:
        return
    if not data:
        asyncio.get_running_loop().remove_reader(read)
    output += data[: MAX_OUTPUT_BYTES - len(output)]


def _start(argv: Sequence[str], stdout: int) -> subprocess.Popen[bytes]:
    if error := safety_error(argv):
        raise error
    return subprocess.Popen(
        argv,
        stdin=subprocess.DEVNULL,
        stdout=stdout,
        stderr=subprocess.DEVNULL,
        cwd="/",
        env={"PATH": SEARCH_PATH, "HOME": _home(), "LANG": "C.UTF-8"},
        start_new_session=True,
        preexec_fn=normal_priority_hook(),
        umask=0o022,
    )


def missing_interpreter(program: str) -> str:
    """Return the interpreter that a script's first line names, if it cannot be found, or else ""."""
    try:
        line = files.read_regular(program, 256).data.partition(b"\n")[0]
    except OSError:
        return ""  # A program may be executable without being readable.
    words = os.fsdecode(line[2:]).split() if line.startswith(b"#!") else []
    needed = words[:1]
    if needed and needed[0].endswith("/env"):
        needed += [it for it in words[1:] if not it.startswith("-") and "=" not in it][:1]
    return next((it for it in needed if files.which(it, SEARCH_PATH) is None), "")


def _home() -> str:
    try:
        return identity.account(identity.own_uid()).pw_dir
    except KeyError:
        return "/"


# --- Processes ------------------------------------------------------------------------------------


async def wait_for_exit(pid: int, timeout_s: float) -> bool:
    """Wait up to ``timeout_s`` seconds for process ``pid`` to exit, and return whether it did.

    The process need not be a child of this one.
    """
    try:
        descriptor = pidfd_open(pid)
    except ProcessLookupError:
        return True
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_reader(descriptor, ended.set)
    try:
        async with asyncio.timeout(timeout_s):
            await ended.wait()
    except TimeoutError:
        return False
    finally:
        loop.remove_reader(descriptor)
        os.close(descriptor)
    return True


async def end_group(leader: int) -> None:
    """Stop a process group with SIGTERM, and then with SIGKILL."""
    _signal_group(leader, signal.SIGTERM)
    await wait_for_exit(leader, KILL_GRACE_S)
    _signal_group(leader, signal.SIGKILL)


def _signal_group(leader: int, number: int) -> None:
    try:
        os.killpg(leader, number)
    except ProcessLookupError, PermissionError:
        # The group is gone or now belongs to another user, as the children of sudo do.
        return


def process_start_time(pid: int) -> tuple[str, int]:
    """Return a process's start time as a stable kernel identifier and in Unix milliseconds.

    Return an empty string and 0 if the process is gone or not visible.
    """
    stat = read_process_stat(pid)
    if stat is None or (booted_s := read_boot_time_s()) is None:
        return "", 0
    if not (boot_id := kernel.text("sys/kernel/random/boot_id").strip()):
        return "", 0
    ticks = stat.start_ticks
    return f"{ticks} {boot_id}", booted_s * 1_000 + ticks * 1_000 // ticks_per_second()
