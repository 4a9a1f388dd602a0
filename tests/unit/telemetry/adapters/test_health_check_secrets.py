"""The password or token in the URL of a health check reaches neither the log nor a source's status."""

import aiohttp
import pytest
from structlog.testing import capture_logs

from engine.core.clock import SystemClock
from engine.observe.telemetry.adapters.health_checks import WARN_AFTER_FAILURES, HealthChecker
from engine.observe.telemetry.source_register import SourceRegister
from tests.single_reads import check_once
from tests.tls_sites import responds, site


@pytest.mark.parametrize("form", ["ana@example.org:{}@127.0.0.1:{}/", "127.0.0.1:{1}/?key={0}"])
async def test_a_health_check_that_never_passes_is_reported_without_its_secret(form: str) -> None:
    register = SourceRegister()
    async with site(responds(401)) as port, aiohttp.ClientSession() as session:
        urls = {"web": "http://" + form.format("tiger", port)}
        checks = HealthChecker(urls, lambda _: None, SystemClock(), register=register)
        with capture_logs() as logged:
            for _ in range(WARN_AFTER_FAILURES):
                await check_once(checks, session)

    for text in (str(logged), str(list(register.states(0)))):
        assert str(port) in text
        assert "tiger" not in text
