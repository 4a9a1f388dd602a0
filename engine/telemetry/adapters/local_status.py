"""Client for the status of services on the actuator's machine (``engine.remediation.actuator.status_socket``)."""

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from engine.consensus.cluster.fleet_manifest import FleetStatus, ReportedFleetStatus
from engine.core.clock import Clock
from engine.core.paths import socket_name
from engine.telemetry.samples import MissedScrape, Observation, StatusObservation
from engine.telemetry.source_register import SourceRegister

__all__ = ["LocalStatus", "fetch_status"]

POLL_S = 1.0
TIMEOUT_S = 2.0
MAX_NAMED = 3
MAX_STATUS_BYTES = 4 << 20
"""Maximum size of a status response. 512 services with 16 releases each need less than half."""


class LocalStatus:
    """Polls the actuator for the services' status every second and passes it to a callback."""

    def __init__(
        self,
        socket: Path,
        see: Callable[[Observation], None],
        clock: Clock,
        phase_ms: int = 0,
        register: SourceRegister | None = None,
    ) -> None:
        """Create a poller for the actuator's status ``socket``.

        ``phase_ms`` is this process's offset within each second, so that the agents do not poll at once.
        """
        every_ms = round(1_000 * POLL_S)
        self._source = (register or SourceRegister()).add("status of processes", every_ms)
        self._socket = socket
        self._see = see
        self._clock = clock
        self._phase_ms = phase_ms

    async def run(self) -> None:
        """Poll until cancelled."""
        while True:
            await asyncio.sleep(self._until_next_s())
            await self.ask()

    def _until_next_s(self) -> float:
        period_ms = round(POLL_S * 1_000)
        now_ms = self._clock.monotonic_ns() // 1_000_000
        return (period_ms - (now_ms - self._phase_ms) % period_ms) / 1_000

    async def ask(self) -> None:
        """Request the services' status from the actuator once, and pass on the result or the failure."""
        try:
            status = await _ask(self._socket)
        except (OSError, TimeoutError) as error:
            self._source.fail(f"the actuator is not responding: {str(error) or 'timed out'}")
            self._see(MissedScrape(self._clock.unix_ms(), "status"))
            return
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


async def fetch_status(socket: Path) -> FleetStatus:
    """Return the current fleet status from the actuator at ``socket``.

    Raises:
        OSError: The actuator is unreachable or its response is not a status.
    """
    return FleetStatus((await _ask(socket)).services)


async def _ask(socket: Path) -> ReportedFleetStatus:
    async with asyncio.timeout(TIMEOUT_S):
        with socket_name(socket) as name:
            reader, writer = await asyncio.open_unix_connection(name, limit=MAX_STATUS_BYTES)
        try:
            line = await reader.readline()
            return msgspec.json.decode(line, type=ReportedFleetStatus)
        except ValueError as error:  # The line is too long or is not a status.
            raise ConnectionError(f"{socket}: invalid status response: {error}") from None
        finally:
            writer.close()
