"""Client for the fault runner, the child process that injects and reverts a drill's fault."""

import asyncio
from collections.abc import Callable

import msgspec

from chaos.drill.fault_process import (
    InjectionRequest,
    RunnerCommand,
    RunnerEvent,
    RunnerEventKind,
)
from chaos.faults.fault import Fault, FaultEffect
from engine.core.paths import DataPaths
from engine.core.process.fork_server import CODE_ROOT, python

REPLY_TIMEOUT_S = 60.0


class FaultRunnerFailed(RuntimeError):
    """The fault runner failed. The message gives the runner's reason."""


class FaultRunnerClient:
    """Connection to the fault runner, the child process that injects and reverts a drill's fault."""

    def __init__(self, process: asyncio.subprocess.Process, onset_ms: int) -> None:
        """Wrap a started fault runner process, which injects its fault after a delay of ``onset_ms``."""
        self._process = process
        self._onset_s = onset_ms / 1_000

    @classmethod
    async def start(cls, paths: DataPaths, fault: Fault | None, onset_ms: int) -> FaultRunnerClient:
        """Start a runner that injects ``fault`` after ``onset_ms``, and wait until it is ready.

        Raises:
            FaultRunnerFailed: The runner did not start.
        """
        command = python("chaos.drill.fault_process", "--data-dir", str(paths.root))
        process = await asyncio.create_subprocess_exec(
            *command,
            cwd=CODE_ROOT,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,
        )
        rehearsal = cls(process, onset_ms)
        try:
            await rehearsal._send(msgspec.json.encode(InjectionRequest(fault, onset_ms)))
            await rehearsal._wait_for(RunnerEventKind.READY)
        except BaseException:
            await rehearsal.abandon()
            raise
        return rehearsal

    @property
    def pid(self) -> int:
        """The runner's process id."""
        return self._process.pid

    async def injected(
        self, injecting: Callable[[int], None] | None = None
    ) -> tuple[int, FaultEffect]:
        """Wait until the fault is injected. Return the injection time (CLOCK_MONOTONIC) and effect.

        Raises:
            FaultRunnerFailed: The injection failed.
        """
        began = await self._wait_for(RunnerEventKind.INJECTING, self._onset_s + REPLY_TIMEOUT_S)
        if injecting is not None:
            injecting(began.monotonic_ns)
        event = await self._wait_for(RunnerEventKind.INJECTED)
        if event.effect is None:
            raise FaultRunnerFailed("the fault runner did not report the fault's effect")
        return began.monotonic_ns, event.effect

    async def present(self) -> FaultEffect | None:
        """Return the fault's current effect, or None if no fault was injected.

        Raises:
            FaultRunnerFailed: The runner could not determine the effect.
        """
        await self._send(msgspec.json.encode(RunnerCommand.PRESENT))
        return (await self._wait_for(RunnerEventKind.PRESENT)).effect

    async def over(self) -> FaultEffect | None:
        """End the drill, and wait until any active fault is reverted.

        Raises:
            FaultRunnerFailed: The fault could not be reverted.
        """
        await self._send(msgspec.json.encode(RunnerCommand.OVER))
        effect = (await self._wait_for(RunnerEventKind.UNDONE)).effect
        await self._process.wait()
        return effect

    async def abandon(self) -> None:
        """Close the runner's stdin, which also ends the drill, and wait for the runner to exit."""
        if self._process.stdin is not None:
            self._process.stdin.close()
        await self._process.wait()

    async def _send(self, line: bytes) -> None:
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(line + b"\n")
            await self._process.stdin.drain()
        except OSError:
            raise FaultRunnerFailed("the fault runner has exited") from None

    async def _wait_for(
        self, wanted: RunnerEventKind, timeout_s: float = REPLY_TIMEOUT_S
    ) -> RunnerEvent:
        # Faults are also reverted in cancelled tasks. There, ``asyncio.timeout`` on Debian 12's
        # Python raises a cancellation instead of a timeout.
        return await asyncio.wait_for(self._next(wanted), timeout_s)

    async def _next(self, wanted: RunnerEventKind) -> RunnerEvent:
        assert self._process.stdout is not None
        while line := await self._process.stdout.readline():
            event = msgspec.json.decode(line, type=RunnerEvent)
            if event.event is wanted:
                return event
            if event.event is RunnerEventKind.FAILED:
                raise FaultRunnerFailed(event.reason)
        raise FaultRunnerFailed(f"the fault runner exited before it reported {wanted}")
