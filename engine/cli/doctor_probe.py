"""The check, used by ``doctor`` and ``connect``, that the configured probe reaches the application."""

import aiohttp

from engine.cli.finding import Finding, Status
from engine.config.loader import Promise
from engine.telemetry.adapters.health_probe import probe
from engine.telemetry.adapters.health_tls import Trust
from engine.telemetry.probe_schedule import PATIENCE_MS
from engine.telemetry.redaction import redact
from engine.telemetry.samples import HealthAnswer


async def examine_probe(settings: Promise) -> Finding:
    """Send the probe once, as the agents do, and report the result and any redirect."""
    trust = Trust(settings.ca_file, settings.verify_tls)
    timeout = aiohttp.ClientTimeout(total=PATIENCE_MS / 1_000)
    async with aiohttp.ClientSession(timeout=timeout) as session:
        said = await probe(session, settings.url, settings.host or "", trust)
    route = (
        f"{settings.url} redirects to {said.redirected_to}" if said.redirected_to else settings.url
    )
    if said.answer is not HealthAnswer.WELL:
        return Finding("probe", Status.WARN, redact(f"{route}: {said.reason}"), "main.py connect")
    if said.warning:
        return Finding("probe", Status.WARN, redact(said.warning), "main.py connect")
    return Finding("probe", Status.OK, redact(f"{route}: answers"))
