"""The check, used by ``doctor`` and ``connect``, that the configured probe reaches the application."""

import aiohttp

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.config.loader import ProbeConfig
from engine.core.installation import COMMAND
from engine.core.net.http_session import http_session
from engine.core.redaction import redact
from engine.observe.telemetry.adapters.health_probe import probe
from engine.observe.telemetry.adapters.health_tls import Trust
from engine.observe.telemetry.probe_schedule import REQUEST_TIMEOUT_MS
from engine.observe.telemetry.samples import HealthCheckResult


async def examine_probe(settings: ProbeConfig) -> DoctorFinding:
    """Request the synthetic probe's URL once, as the agents do, and report the result and any redirect."""
    trust = Trust(settings.ca_file, settings.verify_tls)
    timeout = aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_MS / 1_000)
    async with http_session(timeout=timeout) as session:
        response = await probe(session, settings.url, settings.host or "", trust, settings.expect)
    route = (
        f"{settings.url} redirects to {response.redirected_to}"
        if response.redirected_to
        else settings.url
    )
    if response.answer is not HealthCheckResult.HEALTHY:
        return DoctorFinding(
            "probe", DoctorStatus.WARN, redact(f"{route}: {response.reason}"), f"{COMMAND} connect"
        )
    if response.warning:
        return DoctorFinding(
            "probe", DoctorStatus.WARN, redact(response.warning), f"{COMMAND} connect"
        )
    return DoctorFinding("probe", DoctorStatus.OK, redact(f"{route}: responds"))
