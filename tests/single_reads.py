"""Single reads of telemetry sources that the product follows continuously."""

import asyncio
from pathlib import Path

import aiohttp
import msgspec

from engine.core.paths import socket_name
from engine.observe.fleet.manifest import FleetStatus, ReportedFleetStatus
from engine.observe.telemetry.adapters.health_checks import HealthChecker
from engine.observe.telemetry.adapters.health_probe import run_health_check
from engine.observe.telemetry.adapters.local_status import MAX_STATUS_BYTES, TIMEOUT_S
from engine.observe.telemetry.probe_schedule import RequestOutcome


async def check_once(checker: HealthChecker, session: aiohttp.ClientSession) -> None:
    """Run each health check of ``checker`` once, without a schedule or retries."""
    for check in checker.questions():
        response = await run_health_check(session, check.url, check.host, check.trust, check.expect)
        check.on_result((RequestOutcome(response.answer, 0, reason=response.reason),), response)


async def fetch_status(socket: Path) -> FleetStatus:
    """Return the first fleet status that the actuator sends on ``socket``."""
    async with asyncio.timeout(TIMEOUT_S):
        with socket_name(socket) as name:
            reader, writer = await asyncio.open_unix_connection(name, limit=MAX_STATUS_BYTES)
        try:
            line = await reader.readline()
        finally:
            writer.close()
    return FleetStatus(msgspec.json.decode(line, type=ReportedFleetStatus).services)
