"""Health checks of the URLs in the settings, run by the agents in rotation.

A URL that has never been healthy is treated as a configuration error and opens no incident.
"""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from http import HTTPStatus

import structlog

from engine.core.clock import Clock
from engine.core.process import cpu_wait
from engine.core.redaction import redact_output
from engine.observe.checks.synthetic.expectation import BodyExpectation, check_key
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.telemetry.adapters.health_probe import (
    MIN_ERROR_STATUS,
    CheckResponse,
    CheckRunner,
    UrlCheck,
    run_health_check,
)
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.probe_schedule import RequestOutcome, RotationSlot
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    MissedScrape,
    Observation,
    health_source_name,
)
from engine.observe.telemetry.source_register import SourceRegister

WARN_AFTER_FAILURES = 5
"""Number of initial failed checks before a warning is logged. Services take time to start."""
MIN_SERVER_ERROR_STATUS = 500
"""A lower error status indicates a wrong URL or missing credentials, not an unhealthy service."""
TIMEOUT_SHARE = 0.8
"""With a fixed interval, the timeout as a share of it, so that a round ends before the next starts."""
CPU_STARVED_SHARE = 0.5
"""If this process waited for a CPU for this share of the timeout, the timeout is not trusted."""

NEVER_HEALTHY_REASONS = {
    HealthCheckResult.UNWELL: "HTTP status 400 or higher; check the path",
    HealthCheckResult.REFUSED: "connection refused, or host name not resolved",
    HealthCheckResult.SILENT: "timed out",
}

log = structlog.get_logger()


class HealthChecker:
    """Runs the services' health checks and passes the results to the callback ``see``."""

    def __init__(
        self,
        urls: Mapping[str, str],
        see: Callable[[Observation], None],
        clock: Clock,
        phase_ms: int = 0,
        register: SourceRegister | None = None,
        hosts: Mapping[str, str] | None = None,
        before: HealthyOnceUrls | None = None,
        expect: Mapping[str, BodyExpectation] | None = None,
    ) -> None:
        """Create checks for the ``urls`` of the services, with the Host headers in ``hosts``.

        ``run`` waits ``phase_ms`` before the first check. URLs in ``before`` were healthy before
        this process started, so their failures count immediately. ``expect`` holds what each
        service's response must contain.
        """
        register = register or SourceRegister()
        self._sources = {service: register.add(f"health of {service}") for service in urls}
        self._urls = urls
        self._hosts = hosts or {}
        self._expect = expect or {}
        self._see = see
        self._clock = clock
        self._phase_ms = phase_ms
        self._once_healthy = before or HealthyOnceUrls()
        self._never_healthy: dict[str, int] = {}

    def questions(self) -> list[UrlCheck]:
        """Return one health check per URL, for the scheduler that shares the checks among the agents."""
        return [
            UrlCheck(
                url,
                {service},
                partial(self._on_result, service),
                self._hosts.get(service, ""),
                expect=self._expect.get(service),
            )
            for service, url in self._urls.items()
        ]

    async def run(self) -> None:
        """Run all checks without sharing them with other agents, until cancelled."""
        await asyncio.sleep(self._phase_ms / 1_000)
        await CheckRunner(self.questions(), RotationSlot(), self._clock).run()

    async def run_every(
        self, interval_ms: int, waited_ms: Callable[[], float] = cpu_wait.waited_ms
    ) -> None:
        """Check every URL once per interval, without turns or retries, until cancelled.

        ``waited_ms`` returns the total time that this process has waited for a CPU.
        """
        timeout_ms = TIMEOUT_SHARE * interval_ms

        async def check(service: str, url: str) -> None:
            before_ms, began_ns = waited_ms(), self._clock.monotonic_ns()
            response = await run_health_check(
                session, url, self._hosts.get(service, ""), expect=self._expect.get(service)
            )
            took_ms = (self._clock.monotonic_ns() - began_ns) // 1_000_000
            is_starved = waited_ms() - before_ms >= CPU_STARVED_SHARE * timeout_ms
            if response.answer is HealthCheckResult.SILENT and is_starved:
                self._see(MissedScrape(self._clock.unix_ms(), "health"))
            else:
                outcome = RequestOutcome(response.answer, took_ms, reason=response.reason)
                self._on_result(service, (outcome,), response, took_ms)

        async with HOST.http_session(RequestTest.HEALTH_CHECK, timeout_ms / 1_000) as session:
            while True:
                now_ms = self._clock.monotonic_ns() / 1_000_000
                # Add half a millisecond, so that an early timer cannot cause two rounds in one interval.
                due_ms = interval_ms - (now_ms - self._phase_ms) % interval_ms + 0.5
                await asyncio.sleep(due_ms / 1_000)
                async with asyncio.TaskGroup() as tasks:
                    for service, url in self._urls.items():
                        tasks.create_task(check(service, url))

    def _on_result(
        self,
        service: str,
        outcomes: tuple[RequestOutcome, ...],
        response: CheckResponse,
        took_ms: int = 0,
    ) -> None:
        now_ms = self._clock.unix_ms()
        key = check_key(self._urls[service], self._expect.get(service))
        if any(it.answer is HealthCheckResult.HEALTHY for it in outcomes):
            self._once_healthy.add(key)
        elif key not in self._once_healthy:
            self._doubt(service, response, now_ms)
            return
        self._sources[service].spoke(now_ms)
        if warning := response.warning or self._redirect_warning(service, response.status):
            self._sources[service].fail(warning)
        for it in outcomes:
            self._see(HealthObservation(now_ms - it.ago_ms, service, it.answer, took_ms, it.reason))

    def _redirect_warning(self, service: str, status: int) -> str:
        """Return a warning if a health check redirects, although it has answered by itself before."""
        url = self._urls[service]
        key = f"{url} without a redirect"
        if HTTPStatus.OK <= status < HTTPStatus.MULTIPLE_CHOICES:
            self._once_healthy.add(key)
        elif 0 < status < MIN_ERROR_STATUS and key in self._once_healthy:
            return f"{url} has begun to redirect (status {status}) and only shows that the service runs. Check where it leads, or set health to the final URL."
        return ""

    def _doubt(self, service: str, response: CheckResponse, now_ms: int) -> None:
        url = self._urls[service]
        self._never_healthy[service] = self._never_healthy.get(service, 0) + 1
        is_general = response.status >= MIN_ERROR_STATUS or not response.why
        why = (
            NEVER_HEALTHY_REASONS[response.answer]
            if is_general
            else response.why.removeprefix(f"{url}: ")
        )
        self._sources[service].fail(f"{url} has never been healthy since monitoring began: {why}")
        if self._never_healthy[service] == WARN_AFTER_FAILURES:
            log.warning(
                "health_never_well",
                service=service,
                url=redact_output(url),
                answer=str(response.answer),
            )
        if not MIN_ERROR_STATUS <= response.status < MIN_SERVER_ERROR_STATUS:
            self._see(MissedScrape(now_ms, health_source_name(service)))
