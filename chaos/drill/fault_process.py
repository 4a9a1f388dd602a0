"""The fault runner process: injects one fault, verifies its effect and reverts it.

Run it with ``python -m chaos.drill.fault_process --data-dir DIR``. The fault arrives as one line on
stdin, so that no argument, environment variable, path or log reveals it. Events go to stdout and
further commands arrive on stdin. When stdin closes, any active fault is reverted.
"""

import argparse
import asyncio
import contextlib
import os
import secrets
import signal
import subprocess
import sys
import time
from enum import StrEnum
from pathlib import Path

import msgspec

from chaos.drill.first_line import MAX_BYTES, read_first_line
from chaos.drill.watchdog import FINISHED, READY
from chaos.faults.fault import Fault, FaultEffect
from chaos.fleet.fault_requests import (
    FaultEffectQuery,
    FaultSocketClient,
    InjectFault,
    UndoFault,
)
from engine.core.paths import DataPaths
from engine.core.process.fork_server import CODE_ROOT, python


class InjectionRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The first line on the runner's stdin: which fault to inject, and when."""

    fault: Fault | None
    onset_ms: int
    """Delay before the injection, measured from the runner's ``READY`` event."""


class RunnerCommand(StrEnum):
    """Commands that may follow the request, each as a JSON string on its own line: ``"present"``."""

    PRESENT = "present"
    OVER = "over"


class RunnerEventKind(StrEnum):
    """The kinds of event that the fault runner reports."""

    READY = "ready"
    """The watchdog is running. The injection delay starts now."""
    INJECTING = "injecting"
    INJECTED = "injected"
    """The fault was injected. ``effect`` shows whether the fault's own probe detected it."""
    PRESENT = "present"
    """Reply to the ``present`` command. The answer is in ``effect.present``."""
    UNDONE = "undone"
    """The fault was reverted. This is the last event of a successful run."""
    FAILED = "failed"


class RunnerEvent(msgspec.Struct, frozen=True, omit_defaults=True):
    """An event that the fault runner writes as one line to stdout."""

    event: RunnerEventKind
    monotonic_ns: int
    effect: FaultEffect | None = None
    """The fault's measured effect. None if no fault was injected."""
    reason: str = ""


def _emit(kind: RunnerEventKind, effect: FaultEffect | None = None, reason: str = "") -> None:
    line = msgspec.json.encode(RunnerEvent(kind, time.monotonic_ns(), effect, reason)) + b"\n"
    with contextlib.suppress(OSError):
        # The reader may have exited. Then stdin closes, which ends the drill.
        os.write(sys.stdout.fileno(), line)


class FaultRunner:
    """Runs the life cycle of one fault, from the request to the revert."""

    def __init__(self, fault_client: FaultSocketClient, order: InjectionRequest) -> None:
        """Store the injection request and the client that sends faults to the demo shop."""
        self._faults = fault_client
        self._order = order
        self._id = secrets.token_hex(8)
        self._injected = False
        self.commands: asyncio.Queue[RunnerCommand] = asyncio.Queue(maxsize=64)

    async def run(self) -> None:
        """Inject the fault after its delay, answer commands, and revert the fault when the drill ends.

        Raises:
            OSError: The demo shop is unreachable or rejects the request.
        """
        _emit(RunnerEventKind.READY)
        over = await self._until_onset()
        if not over and self._order.fault is not None:
            self._injected = True
            _emit(RunnerEventKind.INJECTING)
            answer = await self._faults.send(InjectFault(self._id, self._order.fault))
            _emit(RunnerEventKind.INJECTED, answer.effect)
        while not over:
            over = await self.commands.get() is RunnerCommand.OVER
            if not over:
                _emit(RunnerEventKind.PRESENT, await self._effect())
        if self._injected:
            answer = await self._faults.send(UndoFault(self._id))
            if answer.effect is not None and answer.effect.present:
                raise ConnectionError("the fault is still active after it was reverted")
        _emit(RunnerEventKind.UNDONE, await self._effect())

    async def _until_onset(self) -> bool:
        """Wait until the injection is due. Return whether the drill ended before then."""
        try:
            async with asyncio.timeout(self._order.onset_ms / 1000):
                while await self.commands.get() is not RunnerCommand.OVER:
                    _emit(RunnerEventKind.PRESENT)
        except TimeoutError:
            return False
        return True

    async def _effect(self) -> FaultEffect | None:
        if not self._injected:
            return None
        return (await self._faults.send(FaultEffectQuery(self._id))).effect


def start_watchdog(data_dir: Path) -> subprocess.Popen[bytes]:
    """Start a watchdog that reverts active faults if this process dies, and wait until it is ready.

    Raises:
        OSError: The watchdog did not start.
    """
    watchdog = subprocess.Popen(
        python("chaos.drill.watchdog", "--data-dir", str(data_dir)),
        cwd=CODE_ROOT,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    assert watchdog.stdout is not None
    if watchdog.stdout.readline() != READY:
        watchdog.kill()
        raise OSError("the watchdog did not start")
    return watchdog


async def _read_commands(runner: FaultRunner) -> None:
    """Forward commands from stdin to the fault runner. When stdin closes, end the drill."""
    reader = asyncio.StreamReader(limit=MAX_BYTES)
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while line := await reader.readline():
        try:
            await runner.commands.put(msgspec.json.decode(line, type=RunnerCommand))
        except msgspec.DecodeError as error:
            _emit(RunnerEventKind.FAILED, reason=f"invalid command: {error}")
    await runner.commands.put(RunnerCommand.OVER)


async def run_with_watchdog(data_dir: Path, order: InjectionRequest) -> None:
    """Inject the requested fault, and revert it when the drill ends.

    A watchdog process reverts the fault if this process dies first.

    Raises:
        OSError: The watchdog or the demo shop failed.
    """
    watchdog = start_watchdog(data_dir)
    runner = FaultRunner(FaultSocketClient(DataPaths(data_dir)), order)
    listening = asyncio.ensure_future(_read_commands(runner))
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(
            number, runner.commands.put_nowait, RunnerCommand.OVER
        )
    try:
        await runner.run()
        assert watchdog.stdin is not None
        watchdog.stdin.write(FINISHED)
    finally:
        listening.cancel()
        # If "finished" was not sent first, closing the pipe makes the watchdog revert the fault.
        watchdog.communicate()


def main() -> None:
    """Inject and revert one fault, which is read from the first line of stdin."""
    parser = argparse.ArgumentParser(
        prog="python -m chaos.drill.fault_process", description=main.__doc__
    )
    parser.add_argument(
        "--data-dir",
        type=Path,
        required=True,
        help="read and write the demo's files in this Incident Commander data directory",
    )
    given = parser.parse_args()
    try:
        order = msgspec.json.decode(read_first_line(), type=InjectionRequest)
        asyncio.run(run_with_watchdog(given.data_dir.resolve(), order))
    except msgspec.DecodeError as error:
        parser.exit(2, f"invalid request: {error}\n")
    except OSError as error:
        _emit(RunnerEventKind.FAILED, reason=str(error))
        sys.exit(1)


if __name__ == "__main__":
    main()
