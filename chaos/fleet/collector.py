"""The monitoring of the ``rulebook`` responder, which must work without Incident Commander's processes.

Besides the call counters, it reads the shop's own status page, the health checks and the logs.
"""

from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path

import aiohttp

from engine.core.clock import Clock
from engine.core.process.cpu_wait import SCHEDSTAT_PATH as SCHEDSTAT_PATH
from engine.core.process.cpu_wait import waited_ms as waited_ms
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Endpoints, Manifest
from engine.observe.telemetry.adapters.health_checks import CPU_STARVED_SHARE as CPU_STARVED_SHARE
from engine.observe.telemetry.logs import LineSink, Tail, TemplateCounter
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    MissedScrape,
    Observation,
    StatusObservation,
)
from engine.observe.telemetry.scrapes import status_in
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.shop_counters import METRICS_EVERY as METRICS_EVERY
from engine.observe.telemetry.shop_counters import TIMEOUT_SHARE as TIMEOUT_SHARE
from engine.observe.telemetry.shop_counters import CounterScraper, fetch_body
from engine.observe.telemetry.sliding_window import SlidingWindow


class Collector(CounterScraper):
    """Scrapes the shop into ``window``, at the offset ``phase_ms`` within each period."""

    def __init__(
        self,
        endpoints: Endpoints,
        manifest: Manifest,
        window: SlidingWindow,
        clock: Clock,
        phase_ms: int,
        period_ms: int = 1000,
        on_seen: Callable[[Observation], None] | None = None,
        waited_ms: Callable[[], float] = waited_ms,
        on_line: LineSink | None = None,
    ) -> None:
        """Create the scraper.

        The callback ``on_seen`` receives a copy of each observation. ``waited_ms`` returns the
        total time that this process has waited for a CPU.
        """

        def see(seen: Observation) -> None:
            window.add(seen)
            if on_seen is not None:
                on_seen(seen)

        super().__init__(
            endpoints, manifest, see, window.own_time, clock, phase_ms, period_ms, waited_ms
        )
        window.unknown_dropped += len(endpoints.services) - len(self._services)
        self._tails = {name: Tail(Path(at.log)) for name, at in self._services.items() if at.log}
        fleet = ServiceNames.of(manifest.service)
        self._templates = {name: TemplateCounter(fleet, name, on_line) for name in self._tails}

    def _requests(
        self, session: aiohttp.ClientSession, round_number: int
    ) -> Iterator[Coroutine[None, None, None]]:
        self._read_logs()
        yield self._ask_status(session)
        yield from super()._requests(session, round_number)
        for name, at in self._services.items():
            if at.health:
                yield self._ask_health(session, name, at.health)

    async def _ask_status(self, session: aiohttp.ClientSession) -> None:
        body = await fetch_body(session, self._endpoints.status)
        status = None if body is None else status_in(body)
        at_ms = self._clock.unix_ms()
        self._see(
            MissedScrape(at_ms, "status") if status is None else StatusObservation(at_ms, status)
        )

    async def _ask_health(
        self, session: aiohttp.ClientSession, name: ServiceName, url: str
    ) -> None:
        before_ms, requested_ns = self._waited_ms(), self._clock.monotonic_ns()
        answer = await _health(session, url)
        took_ms = (self._clock.monotonic_ns() - requested_ns) // 1_000_000
        at_ms = self._clock.unix_ms()
        unheard_ms = CPU_STARVED_SHARE * TIMEOUT_SHARE * self._period_ms
        if answer is HealthCheckResult.SILENT and self._waited_ms() - before_ms >= unheard_ms:
            self._see(MissedScrape(at_ms, "health"))
        else:
            self._see(HealthObservation(at_ms, name, answer, took_ms))

    def _read_logs(self) -> None:
        """Read new log lines. The files are local and cached, so no thread is needed."""
        at_ms = self._clock.unix_ms()
        for name, tail in self._tails.items():
            counter = self._templates[name]
            for line in tail.poll():
                counter.count(line)
            for seen in counter.seen(at_ms, name):
                self._see(seen)


async def _health(session: aiohttp.ClientSession, url: str) -> HealthCheckResult:
    try:
        async with session.get(url, allow_redirects=False) as response:
            return HealthCheckResult.HEALTHY if response.status == 200 else HealthCheckResult.UNWELL
    except TimeoutError:
        return HealthCheckResult.SILENT
    except aiohttp.ClientError, OSError:
        return HealthCheckResult.REFUSED
