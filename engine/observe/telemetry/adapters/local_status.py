"""Client for the status of services on the actuator's machine (``engine.remediation.actuator.status_socket``)."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from engine.core.clock import Clock
from engine.core.paths import socket_name
from engine.core.process.scheduler import IDLE_TICK_S, current_scheduler
from engine.observe.fleet.manifest import FleetStatus, ReportedFleetStatus
from engine.observe.platforms.status_protocol import FOLLOW_REQUEST
from engine.observe.telemetry.samples import MissedScrape, Observation, StatusObservation
from engine.observe.telemetry.source_register import SourceRegister

POLL_S = 1.0
"""Interval between attempts to connect."""
TIMEOUT_S = 2.0
SILENCE_S = 2 * IDLE_TICK_S
"""An actuator that sends nothing for this long is not responding."""
SIGNAL_EVERY_S, IDLE_SIGNAL_CHECK_S = 2.0, 60.0
MAX_NAMED = 3
MAX_STATUS_BYTES = 4 << 20
"""Maximum size of a status response. 512 services with 16 releases each need less than half."""


class LocalStatus:
    """Receives the services' status from the actuator and passes it to a callback."""

    def __init__(
        self,
        socket: Path,
        see: Callable[[Observation], None],
        clock: Clock,
        phase_ms: int = 0,
        register: SourceRegister | None = None,
    ) -> None:
        """Create a client of the actuator's status ``socket``.

        ``phase_ms`` is this process's offset within each second, so that the agents do not connect at once.
        """
        every_ms = round(1_000 * IDLE_TICK_S)
        self._source = (register or SourceRegister()).add("status of processes", every_ms)
        self._socket = socket
        self._see = see
        self._clock = clock
        self._phase_ms = phase_ms
        self._last: tuple[bytes, ReportedFleetStatus] | None = None

    async def run(self) -> None:
        """Follow the status until cancelled. An older actuator sends one status for each connection."""
        while True:
            await asyncio.sleep(self._until_next_s())
            try:
                await self._follow()
            except OSError as error:
                self._miss(error)

    def _until_next_s(self) -> float:
        period_ms = round(POLL_S * 1_000)
        now_ms = self._clock.monotonic_ns() // 1_000_000
        return (period_ms - (now_ms - self._phase_ms) % period_ms) / 1_000

    async def _follow(self) -> None:
        async with asyncio.timeout(TIMEOUT_S):
            with socket_name(self._socket) as name:
                reader, writer = await asyncio.open_unix_connection(name, limit=MAX_STATUS_BYTES)
        writer.write(FOLLOW_REQUEST)
        signalling = asyncio.create_task(_signal_activity(writer))
        try:
            async with asyncio.timeout(TIMEOUT_S):
                self._take(await _read(reader, self._socket))
            while True:
                async with asyncio.timeout(SILENCE_S):
                    line = await _read_line(reader, self._socket)
                if not line:
                    return
                self._take(self._decoded(line))
        finally:
            signalling.cancel()
            writer.close()

    def _decoded(self, line: bytes) -> ReportedFleetStatus:
        if self._last is None or self._last[0] != line:
            self._last = line, _decode(line, self._socket)
        return self._last[1]

    async def ask(self) -> None:
        """Request the services' status from the actuator once, and pass on the result or the failure."""
        try:
            self._take(await _ask(self._socket))
        except OSError as error:
            self._miss(error)

    def _miss(self, error: OSError) -> None:
        self._source.fail(f"the actuator is not responding: {str(error) or 'timed out'}")
        self._see(MissedScrape(self._clock.unix_ms(), "status"))

    def _take(self, status: ReportedFleetStatus) -> None:
        now_ms = self._clock.unix_ms()
        if status.services or not status.unread:
            self._source.spoke(now_ms, len(status.services))
            if status.unread:
                self._source.drop(now_ms, len(status.unread), _describe_errors(status.unread))
            elif status.partly:
                self._source.drop(now_ms, 0, status.partly)
        else:
            self._source.fail(_describe_errors(status.unread))
        self._see(StatusObservation(now_ms, FleetStatus(status.services)))


def _describe_errors(unread: Mapping[str, str]) -> str:
    """Describe the first status error, and list the services that have the same error."""
    first = next(iter(unread.values()))
    names = [name for name, why in unread.items() if why == first]
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return f"{', '.join(names[:MAX_NAMED])}{more}: {first}"


async def _ask(socket: Path) -> ReportedFleetStatus:
    async with asyncio.timeout(TIMEOUT_S):
        with socket_name(socket) as name:
            reader, writer = await asyncio.open_unix_connection(name, limit=MAX_STATUS_BYTES)
        try:
            return await _read(reader, socket)
        finally:
            writer.close()


async def _read(reader: asyncio.StreamReader, socket: Path) -> ReportedFleetStatus:
    return _decode(await _read_line(reader, socket), socket)


async def _read_line(reader: asyncio.StreamReader, socket: Path) -> bytes:
    try:
        return await reader.readline()
    except ValueError as error:  # The line is too long.
        raise ConnectionError(f"{socket}: invalid status response: {error}") from None


def _decode(line: bytes, socket: Path) -> ReportedFleetStatus:
    try:
        return msgspec.json.decode(line, type=ReportedFleetStatus)
    except ValueError as error:
        raise ConnectionError(f"{socket}: invalid status response: {error}") from None


async def _signal_activity(writer: asyncio.StreamWriter) -> None:
    """Keep the actuator active while this process is, so that it reads the status every second."""
    scheduler = current_scheduler()
    while not writer.is_closing():
        await scheduler.rest(SIGNAL_EVERY_S, IDLE_SIGNAL_CHECK_S)
        if not scheduler.is_idle and not writer.is_closing():
            writer.write(b"\n")
