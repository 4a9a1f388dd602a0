"""Client for the fault runner: starts the process, reads its events and sends it queries."""

import asyncio
from collections.abc import Callable

import msgspec

from chaos.drill.fault_process import (
    Ask,
    Event,
    EventKind,
    Order,
)
from chaos.faults.fault import Effect, Fault
from engine.core.paths import RunPaths
from engine.core.process.fork_server import CODE, python

ANSWER_WITHIN_S = 60.0


class RehearsalFailed(RuntimeError):
    """The fault runner failed. The message gives the runner's reason."""


class Rehearsal:
    """Connection to the fault runner process of one drill."""

    def __init__(self, process: asyncio.subprocess.Process, onset_ms: int) -> None:
        """Wrap the runner ``process``, which injects its fault after ``onset_ms``."""
        self._process = process
        self._onset_s = onset_ms / 1_000

    @classmethod
    async def start(cls, paths: RunPaths, fault: Fault | None, onset_ms: int) -> "Rehearsal":
        """Start a runner that injects ``fault`` after ``onset_ms``, and wait until it is ready.

        Raises:
            RehearsalFailed: The runner did not start.
        """
        command = python("chaos.drill.fault_process", "--run-dir", str(paths.root))
        process = await asyncio.create_subprocess_exec(
            *command,
            cwd=CODE,
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            start_new_session=True,
        )
        rehearsal = cls(process, onset_ms)
        try:
            await rehearsal._send(msgspec.json.encode(Order(fault, onset_ms)))
            await rehearsal._wait_for(EventKind.READY)
        except BaseException:
            await rehearsal.abandon()
            raise
        return rehearsal

    @property
    def pid(self) -> int:
        """The runner's process id."""
        return self._process.pid

    async def injected(self, injecting: Callable[[int], None] | None = None) -> tuple[int, Effect]:
        """Wait until the fault is injected. Return the injection time (CLOCK_MONOTONIC) and effect.

        Raises:
            RehearsalFailed: The injection failed.
        """
        began = await self._wait_for(EventKind.INJECTING, self._onset_s + ANSWER_WITHIN_S)
        if injecting is not None:
            injecting(began.monotonic_ns)
        event = await self._wait_for(EventKind.INJECTED)
        if event.effect is None:
            raise RehearsalFailed("the runner did not say what effect the fault had")
        return began.monotonic_ns, event.effect

    async def present(self) -> Effect | None:
        """Return the fault's current effect, or None if no fault was injected.

        Raises:
            RehearsalFailed: The runner could not determine the effect.
        """
        await self._send(msgspec.json.encode(Ask.PRESENT))
        return (await self._wait_for(EventKind.PRESENT)).effect

    async def over(self) -> Effect | None:
        """End the drill, and wait until any active fault is reverted.

        Raises:
            RehearsalFailed: The fault could not be reverted.
        """
        await self._send(msgspec.json.encode(Ask.OVER))
        effect = (await self._wait_for(EventKind.UNDONE)).effect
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
            raise RehearsalFailed("the drill runner is gone") from None

    async def _wait_for(self, wanted: EventKind, within_s: float = ANSWER_WITHIN_S) -> Event:
        # Faults are also reverted in cancelled tasks. There, ``asyncio.timeout`` on Debian 12's
        # Python raises a cancellation instead of a timeout.
        return await asyncio.wait_for(self._next(wanted), within_s)

    async def _next(self, wanted: EventKind) -> Event:
        assert self._process.stdout is not None
        while line := await self._process.stdout.readline():
            event = msgspec.json.decode(line, type=Event)
            if event.event is wanted:
                return event
            if event.event is EventKind.FAILED:
                raise RehearsalFailed(event.reason)
        raise RehearsalFailed(f"the drill runner ended before it was {wanted}")
