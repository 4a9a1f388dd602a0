"""Starts the fleet's processes so that they cannot outlive their parent."""

import asyncio
import contextlib
import os
import pwd
import resource
import signal
from pathlib import Path

import msgspec

from chaos.fleet.outputs import open_output
from engine.core.process.fork_server import (
    PASSED_FD,
    ForkedProcess,
    ForkServer,
    python,
)
from engine.core.process.parent_watch import die_with_parent_hook
from engine.core.types import InstanceId, SignalKind
from engine.observe.fleet.manifest import ResourceUsage

UNPRIVILEGED_USER = "nobody"
"""PostgreSQL refuses to run as root."""

MAX_FILES = 256
"""Open-file limit of a service, like the one that a container would set."""


class LaunchSpec(msgspec.Struct, frozen=True):
    """A command to execute and its process options."""

    command: tuple[str, ...]
    unprivileged: bool = False
    """Whether to run as an unprivileged user when the parent is root."""
    death_signal: int = signal.SIGKILL
    """The signal that the kernel sends to the process when its parent dies."""
    stop_signal: int = signal.SIGTERM
    """The signal that requests a clean shutdown."""


class ShopProcess:
    """One running or exited process of the demo shop. ``start_program`` and ``fork_module`` create it."""

    def __init__(
        self,
        process: asyncio.subprocess.Process | ForkedProcess,
        process_instance: InstanceId,
        stop_signal: int = signal.SIGTERM,
    ) -> None:
        """Start tracking ``process``."""
        self.process_instance = process_instance
        self._process = process
        self._stop_signal = stop_signal
        self._ended = asyncio.ensure_future(process.wait())

    @property
    def alive(self) -> bool:
        """Whether the process is still running."""
        return not self._ended.done()

    @property
    def exit(self) -> str:
        """The exit status, such as ``signal 9`` or ``code 1``. Empty while the process runs."""
        if self.alive:
            return ""
        code = self._ended.result()
        return f"signal {-code}" if code < 0 else f"code {code}"

    @property
    def pid(self) -> int:
        """The process ID."""
        return self.process_instance.pid

    @property
    def open_files(self) -> ResourceUsage | None:
        """The number of open files and sockets, and their limit. None if unknown."""
        try:
            limit, _ = resource.prlimit(self.pid, resource.RLIMIT_NOFILE)
            return ResourceUsage(
                SignalKind.FILES, len(list(Path(f"/proc/{self.pid}/fd").iterdir())), limit
            )
        except OSError:
            return None

    async def ended(self, timeout_s: float | None = None) -> bool:
        """Wait for the process to exit, with an optional timeout. Return whether the process has exited."""
        await asyncio.wait((self._ended,), timeout=timeout_s)
        return not self.alive

    def signal(self, number: int) -> None:
        """Send a signal to the process. Do nothing if it has exited."""
        if self.alive:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(number)

    async def stop(self, grace_s: float) -> None:
        """Request a clean shutdown, and kill the process if it is still running after ``grace_s``."""
        self.signal(self._stop_signal)
        if not await self.ended(grace_s):
            self.signal(signal.SIGKILL)
            await self.ended(5.0)


async def start_program(
    launch: LaunchSpec, release: str, started_ms: int, output: int
) -> ShopProcess:
    """Start a program with its stdout and stderr on the file descriptor ``output``.

    Call this from the main thread, because the parent-death signal is tied to the calling thread.

    Raises:
        OSError: The program cannot be started.
    """
    lowered = launch.unprivileged and os.geteuid() == 0
    process = await asyncio.create_subprocess_exec(
        *launch.command,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=output,
        stderr=output,
        # Only the parent should receive Ctrl-C, so that it can stop its children in order.
        start_new_session=True,
        user=UNPRIVILEGED_USER if lowered else None,
        group=pwd.getpwnam(UNPRIVILEGED_USER).pw_gid if lowered else None,
        extra_groups=[] if lowered else None,
        preexec_fn=die_with_parent_hook(os.getpid(), launch.death_signal),
    )
    return ShopProcess(process, InstanceId(process.pid, started_ms, release), launch.stop_signal)


class ForkedShopProcess(ShopProcess):
    """A process that runs a module of this project and reports readiness on ``--ready-fd N``."""

    def __init__(self, process: ForkedProcess, process_instance: InstanceId, ready: int) -> None:
        """Store the file descriptor on which the child process will signal that it is ready."""
        super().__init__(process, process_instance)
        loop = asyncio.get_running_loop()
        self._ready: asyncio.Future[bool] = loop.create_future()
        self._stdin = process.stdin
        loop.add_reader(ready, self._on_ready, ready)

    def _on_ready(self, ready: int) -> None:
        asyncio.get_running_loop().remove_reader(ready)
        self._ready.set_result(os.read(ready, 1) != b"")
        os.close(ready)

    async def ready(self, timeout_s: float) -> bool:
        """Wait for the readiness signal.

        Return False if the process exits or the wait times out.
        """
        await asyncio.wait((self._ready,), timeout=timeout_s)
        return self._ready.done() and self._ready.result()

    def send_line(self, line: str) -> None:
        """Write one short line to the process's stdin. Do nothing if it has exited."""
        if self.alive:
            with contextlib.suppress(OSError):
                self._stdin.write(line.encode() + b"\n")


async def fork_module(
    forks: ForkServer,
    command: tuple[str, ...],
    log_file: Path,
    release: str = "",
    started_ms: int = 0,
    max_files: int | None = None,
) -> ForkedShopProcess:
    """Start a module of this project from the fork server, which has it preloaded for a fast start.

    Args:
        forks: The fork server, which becomes the parent process.
        command: The module and its arguments.
        log_file: The file for stdout and stderr.
        release: The release name to record for the process instance.
        started_ms: The start time to record, in Unix milliseconds.
        max_files: The limit on open files and sockets. By default it is inherited.

    Raises:
        OSError: The process cannot be started.
    """
    argv = python(*command, "--ready-fd", str(PASSED_FD))
    output = open_output(log_file)
    ready, its = os.pipe()
    try:
        process = await forks.start(argv, output, its)
    except BaseException:
        os.close(ready)
        raise
    finally:
        os.close(output)
        os.close(its)
    if max_files is not None:
        with contextlib.suppress(ProcessLookupError):
            resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (max_files, max_files))
    return ForkedShopProcess(process, InstanceId(process.pid, started_ms, release), ready)
