"""The fleet runner: it builds and boots a fleet, runs a player in it, and removes the fleet."""

import asyncio
import os
import signal
import sys
import time
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec

from engine.cli import CommandError
from engine.core.process.parent_watch import die_with_parent_hook
from lab.harness.environments import Command, Environment
from lab.harness.player import Message
from lab.harness.results import Result, current_commit

MAX_FRUITLESS_STARTS = 2
"""A fleet is given up after this many starts in a row that completed no work."""
MAX_STARTS = 100
"""More than any fleet has scenarios."""
MAX_MESSAGE_BYTES = 64 << 20
STOP_TIMEOUT_S = 60.0


def print_progress(text: str) -> None:
    """Print a line with the time of day to stderr."""
    sys.stderr.write(f"{time.strftime('%H:%M:%S')} {text}\n")
    sys.stderr.flush()


class Runner[Recording]:
    """Runs the player ``module`` in an environment, and receives its results of the type ``kind``."""

    def __init__(
        self,
        environment: Environment,
        module: str,
        kind: type[Recording],
        on_progress: Callable[[str], None] = print_progress,
        commit: str = "",
    ) -> None:
        """Label each result with ``commit``, or else with the checkout's commit."""
        self._environment = environment
        self._module = module
        self._kind = kind
        self._on_progress = on_progress
        self._commit = commit or current_commit()

    def report(self, text: str) -> None:
        """Report progress under the environment's name."""
        self._on_progress(f"{self._environment.label}: {text}")

    async def run_once(self, *arguments: str) -> Result[Recording]:
        """Run a player that sends one result, and return that result.

        Raises:
            CommandError: the environment is not available, or the build or the player has failed.
        """
        results: list[Result[Recording]] = []
        failure = await self._build() or await self._start(
            arguments, lambda _, result: results.append(result)
        )
        if failure or not results:
            raise CommandError(f"{self._environment.label}: {failure or 'there is no result'}")
        return results[0]

    async def run_until_done(
        self,
        remaining: Callable[[], Sequence[str] | None],
        on_result: Callable[[str, Result[Recording]], None],
        max_starts: int = MAX_STARTS,
    ) -> None:
        """Run the player, and continue on a fresh fleet whenever it exits with work left.

        Args:
            remaining: Returns the player's arguments for the work that is left, or None.
            on_result: Receives the name and the content of each result as soon as it arrives.
            max_starts: The limit on the starts of the fleet.

        Raises:
            CommandError: the environment is not available. Other failures are only reported.
        """
        if (arguments := remaining()) is None:
            return
        if failure := await self._build():
            self.report(failure)
            return
        fruitless = 0
        for _ in range(max_starts):
            if failure := await self._start(arguments, on_result):
                self.report(failure)
            before, arguments = arguments, remaining()
            fruitless = fruitless + 1 if arguments == before else 0
            if arguments is None or fruitless == MAX_FRUITLESS_STARTS:
                return

    async def _build(self) -> str:
        """Build the environment, and return why that failed, or an empty string."""
        for command in self._environment.build_commands():
            self.report(f"preparing; the first time this builds the fleet (see {command.log})")
            async with _running(command, has_messages=False) as process:
                if await process.wait():
                    return f"the build failed: {_last_line(command.log)} (see {command.log})"
        return ""

    async def _start(
        self, arguments: Sequence[str], on_result: Callable[[str, Result[Recording]], None]
    ) -> str:
        """Run the player in a fresh environment, and return why that failed, or an empty string."""
        command = self._environment.start_command(self._module, arguments)
        directory = command.log.parent
        self.report(f"starting (logs in {directory})")
        async with _running(command, has_messages=True) as process:
            assert process.stdout is not None
            async for line in process.stdout:
                try:
                    message = msgspec.json.decode(line, type=Message[msgspec.Raw])
                except msgspec.DecodeError:
                    self.report(line.decode(errors="replace").strip())
                    continue
                recording = msgspec.json.decode(message.recording, type=self._kind)
                on_result(message.name, Result(self._commit, str(directory), recording))
            if await process.wait():
                return f"stopped: {_last_line(command.log)} (see {directory})"
        return ""


@asynccontextmanager
async def _running(
    command: Command, *, has_messages: bool
) -> AsyncGenerator[asyncio.subprocess.Process]:
    """Run a command until the context exits, or until this process dies."""
    with command.log.open("ab") as log:
        process = await asyncio.create_subprocess_exec(
            *command.argv,
            env=command.variables,
            cwd=command.working_directory,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE if has_messages else log,
            stderr=log,
            limit=MAX_MESSAGE_BYTES,
            start_new_session=True,
            preexec_fn=die_with_parent_hook(os.getpid(), command.stop_signal),
        )
    try:
        yield process
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError, TimeoutError):
                process.send_signal(command.stop_signal)
                await asyncio.wait_for(process.communicate(), STOP_TIMEOUT_S)
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()


def _last_line(log: Path) -> str:
    lines = log.read_text(errors="replace").strip().splitlines()
    return lines[-1] if lines else "no output"


async def run_in_parallel(
    runs: Iterable[Callable[[], Coroutine[None, None, None]]], jobs: int
) -> None:
    """Call each of ``runs``, with at most ``jobs`` of them at a time."""
    slots = asyncio.Semaphore(jobs)

    async def in_slot(run: Callable[[], Coroutine[None, None, None]]) -> None:
        async with slots:
            await run()

    async with asyncio.TaskGroup() as group:
        for run in runs:
            group.create_task(in_slot(run))


async def interruptible(work: Coroutine[None, None, int | None]) -> int:
    """Run ``work`` and cancel it on a signal, so that it can stop everything that it started.

    Return its exit code, which is 0 if it has none, and 128 plus the signal's number after a signal.
    """
    task = asyncio.create_task(work)
    stopped_by: list[signal.Signals] = []

    def stop(number: signal.Signals) -> None:
        # Cancel only once: a second Ctrl-C must not interrupt the cleanup.
        if not stopped_by:
            task.cancel()
        stopped_by.append(number)

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, stop, number)
    try:
        return await task or 0
    except asyncio.CancelledError:
        return 128 + (stopped_by[0] if stopped_by else signal.SIGINT)
