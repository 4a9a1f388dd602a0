"""Supervision of the swarm's processes: restart with backoff, and shutdown without orphans.

The backoff is a pure function (``next_delay_ms``), and a thin asyncio layer applies it.
``engine.core.process.parent_watch`` describes how a child is tied to its parent.
"""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.io.files import replace_file
from engine.core.io.shared_files import read_file
from engine.core.process.exit_watch import ExitWatch
from engine.core.process.fork_server import ForkedProcess, ForkServer
from engine.core.process.parent_watch import die_with_parent_hook

FIRST_DELAY_MS = 100
MAX_DELAY_MS = 10_000
STABLE_MS = 20_000
"""The backoff is reset after a child has run this long."""
STOP_GRACE_S = 3.0
"""Time between the request to stop and SIGKILL."""

log = structlog.get_logger()


class ProcessState(msgspec.Struct, frozen=True):
    """The status of one supervised process, for the UI and for drills."""

    name: str
    pid: int
    """The PID, or 0 while the process is down."""
    restarts: int
    started_ms: int = 0
    """When the process last started, in Unix milliseconds."""


def next_delay_ms(failures: int) -> int:
    """Return the delay before the next start, after ``failures`` consecutive early exits."""
    return 0 if failures == 0 else min(MAX_DELAY_MS, FIRST_DELAY_MS << min(failures - 1, 10))


class DetachedProcess:
    """A child that can outlive this process. asyncio would kill one of its own at exit."""

    def __init__(self, child: Child, output: BinaryIO) -> None:
        self._process = subprocess.Popen(
            child.argv,
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=output,
            env=child.environment,
            start_new_session=True,
        )
        self.pid, self.stdin = self._process.pid, self._process.stdin
        self.send_signal, self.kill = self._process.send_signal, self._process.kill

    @property
    def returncode(self) -> int | None:
        """The exit code, or None while the process runs."""
        return self._process.poll()

    async def wait(self) -> int:
        """Wait until the process has exited, and return its ``returncode``."""
        exited = asyncio.Event()
        with closing(ExitWatch(exited.set)) as watch:
            while (code := self.returncode) is None:
                await (exited.wait() if watch.follow([self.pid]) else asyncio.sleep(0.1))
        if self.stdin is not None:
            self.stdin.close()
        return code


Process = asyncio.subprocess.Process | ForkedProcess | DetachedProcess


@dataclass
class Child:
    """A process to keep running."""

    name: str
    argv: list[str]
    log_file: Path
    environment: Mapping[str, str] | None = None
    process: Process | None = None
    restarts: int = 0
    failures: int = 0
    started_ns: int = 0
    started_ms: int = 0
    """The start time in Unix milliseconds, for display."""
    task: asyncio.Task[None] | None = field(default=None, repr=False)
    outlives: bool = False
    """Whether the child keeps running if the supervisor is killed or fails, and handles its own shutdown."""
    isolated_name: str = ""
    """The name by which the launcher knows the child, if the child can run as a user of its own."""


class Supervisor:
    """Starts children, restarts those that end, and stops all of them."""

    def __init__(
        self,
        clock: Clock,
        on_change: Callable[[list[ProcessState]], None],
        forks: ForkServer | None = None,
        start_isolated: Callable[[str, int], Awaitable[ForkedProcess]] | None = None,
    ) -> None:
        """Create a supervisor that calls ``on_change`` whenever a child process starts or exits.

        If a fork server is given, it is used to start children that run this Python interpreter.
        ``start_isolated`` starts those with an ``isolated_name``, given that name and their log.
        """
        self._clock = clock
        self._on_change = on_change
        self._forks = forks
        self._start_isolated = start_isolated
        self._children: dict[str, Child] = {}
        self._stopping = False
        self.shares_stderr = False
        """Whether the children write to this process's standard error instead of their log files."""
        self.on_crash: Callable[[Child, int], None] = lambda _child, _code: None
        """Called with the exit code of each child that has failed or was killed."""

    @property
    def states(self) -> list[ProcessState]:
        """The current status of all children."""
        return [
            ProcessState(child.name, _pid_of(child), child.restarts, child.started_ms)
            for child in self._children.values()
        ]

    def is_on_first_run(self, name: str) -> bool:
        """Check whether the child ``name`` is starting or running, and has never exited or failed to start."""
        child = self._children.get(name)
        return child is not None and not child.failures

    def add(self, child: Child) -> None:
        """Start ``child`` now and keep it running until ``stop`` is called."""
        assert child.name not in self._children, f"{child.name} is supervised already"
        self._children[child.name] = child
        child.task = asyncio.create_task(self._keep(child), name=f"supervise {child.name}")

    async def retire(self, name: str) -> None:
        """Stop the child ``name`` and stop supervising it. Do nothing if there is no such child."""
        child = self._children.pop(name, None)
        if child is None:
            return
        if child.task is not None:
            child.task.cancel()
            await asyncio.gather(child.task, return_exceptions=True)
        await end(child.process)
        self._on_change(self.states)

    def rename(self, name: str, new: str) -> None:
        """Rename the child ``name`` to ``new``. Do nothing if there is no such child."""
        child = self._children.pop(name, None)
        if child is not None:
            assert new not in self._children, f"{new} is supervised already"
            child.name = new
            self._children[new] = child
            self._on_change(self.states)

    async def stop(self, *, after_failure: bool = False) -> None:
        """Stop all children in parallel with SIGTERM and then SIGKILL.

        None is left when this returns, except for those that outlive a failure of this process.
        """
        if after_failure:
            await asyncio.sleep(0.1)  # They may have just been added.
        self._stopping = True
        tasks = [child.task for child in self._children.values() if child.task is not None]
        for task in tasks:
            task.cancel()
        # A task that is cancelled during a start kills its own process before it finishes.
        await asyncio.gather(*tasks, return_exceptions=True)
        ending = (it for it in self._children.values() if not (after_failure and it.outlives))
        await asyncio.gather(*(end(child.process) for child in ending))
        self._on_change(self.states)

    async def _keep(self, child: Child) -> None:
        while not self._stopping:
            await asyncio.sleep(next_delay_ms(child.failures) / 1000)
            try:
                await self._start(child)
            except (OSError, RuntimeError) as error:  # The latter means that no thread can start.
                child.failures += 1
                log.error("child_not_started", name=child.name, why=str(error))
                continue
            assert child.process is not None
            code = await child.process.wait()
            lived_ms = (self._clock.monotonic_ns() - child.started_ns) // 1_000_000
            child.failures = 1 if lived_ms >= STABLE_MS else child.failures + 1
            child.restarts += 1
            log.warning("child_ended", name=child.name, code=code, lived_ms=lived_ms)
            if code:
                self.on_crash(child, code)
            self._on_change(self.states)

    def _open_log(self, child: Child) -> BinaryIO:
        if not self.shares_stderr:
            with suppress(OSError):  # A read-only disk must not keep the notifier from starting.
                return child.log_file.open("ab")
        return os.fdopen(os.dup(2), "wb")

    async def _start(self, child: Child) -> None:
        with self._open_log(child) as output:
            ours = child.argv[0] == sys.executable and child.environment is None
            if self._start_isolated is not None and child.isolated_name:
                child.process = await self._start_isolated(child.isolated_name, output.fileno())
            elif child.outlives:
                child.process = DetachedProcess(child, output)
            elif self._forks is not None and ours:
                child.process = await self._forks.start(child.argv, output.fileno())
            else:
                child.process = await asyncio.create_subprocess_exec(
                    *child.argv,
                    stdin=asyncio.subprocess.PIPE,
                    stdout=output,
                    stderr=output,
                    env=child.environment,
                    preexec_fn=die_with_parent_hook(os.getpid()),
                    start_new_session=True,
                )
        child.started_ns, child.started_ms = self._clock.monotonic_ns(), self._clock.unix_ms()
        self._on_change(self.states)


def _pid_of(child: Child) -> int:
    process = child.process
    return process.pid if process is not None and process.returncode is None else 0


async def end(process: Process | None) -> None:
    """Stop a process that we started: close its stdin, send SIGTERM, and kill it after the grace period."""
    if process is None or process.returncode is not None:
        return
    if process.stdin is not None:
        process.stdin.close()
    try:
        process.send_signal(signal.SIGTERM)
        await asyncio.wait_for(process.wait(), STOP_GRACE_S)
    except TimeoutError:
        # The process may have just exited.
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    except ProcessLookupError:
        pass


def write_states(states: list[ProcessState], path: Path) -> None:
    """Atomically write the status of the supervised processes to ``path`` as JSON."""
    replace_file(path, msgspec.json.encode(states))


def read_states(path: Path) -> dict[str, ProcessState]:
    """Read the process states from ``path``, by name. Return an empty dict if the file is unreadable."""
    try:
        states = msgspec.json.decode(read_file(path), type=list[ProcessState])
    except OSError, msgspec.DecodeError:
        return {}
    return {state.name: state for state in states}
