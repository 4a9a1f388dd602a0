"""Scraper that collects the services' status, metrics and logs for one agent.

The results go into the agent's sliding window of recent telemetry. Once per period, all endpoints
are requested concurrently over keep-alive connections, each with a timeout. Each agent has its own
phase, so five agents sample the fleet at five different times. A request without a response is
recorded explicitly. The services' own metrics change slowly and are scraped less often.
"""

import asyncio
from collections.abc import Callable
from pathlib import Path

import aiohttp

from engine.consensus.cluster.fleet_manifest import Endpoints, Manifest
from engine.core.clock import Clock
from engine.core.types import ServiceName
from engine.telemetry.logs import LineSink, Tail, TemplateCounter
from engine.telemetry.prometheus import MAX_PAGE_BYTES, ScrapedPage, TextReader
from engine.telemetry.samples import (
    LINK_METRICS,
    SERVICE_METRICS,
    HealthCheckResult,
    HealthObservation,
    MissedScrape,
    Observation,
    StatusObservation,
)
from engine.telemetry.scrapes import links_in, service_in, status_in
from engine.telemetry.service_names import ServiceNames
from engine.telemetry.sliding_window import SlidingWindow

TIMEOUT_SHARE = 0.8
"""Request timeout as a share of the period, so that a round ends before the next one starts."""
CPU_STARVED_SHARE = 0.5
"""If this process waited for CPU for this share of the timeout, the timeout is not trusted."""
METRICS_EVERY = 5
"""Number of rounds between two scrapes of a service's own metrics."""

SCHEDSTAT_PATH = Path("/proc/self/schedstat")
"""Scheduler statistics of the main thread: nanoseconds running and waiting for a CPU."""


def waited_ms() -> float:
    """Return the total time that this process has waited for a CPU, or 0 if it is unavailable."""
    try:
        return int(SCHEDSTAT_PATH.read_text().split()[1]) / 1_000_000
    except (OSError, IndexError, ValueError):
        return 0.0


class Collector:
    """Scrapes the monitored services into ``window``, the agent's store of recent telemetry.

    ``phase_ms`` is the agent's offset within the scrape interval. Call ``run`` only once per collector.
    """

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
        self.rounds = 0
        self.lines_dropped = 0
        """Number of scraped metric lines that could not be parsed."""
        self._endpoints = endpoints
        self._window = window
        self._on_seen = on_seen
        self._waited_ms = waited_ms
        self._clock = clock
        self._phase_ms = phase_ms % period_ms
        self._period_ms = period_ms
        self._latency_ms = manifest.objective.latency_ms
        self._links = TextReader(LINK_METRICS)
        # The fleet writes the endpoints, so ignore any service that is not in the manifest.
        known = [(n, e) for n, e in endpoints.services.items() if manifest.spec(n) is not None]
        window.unknown_dropped += len(endpoints.services) - len(known)
        self._services = dict(known)
        self._pages = {name: TextReader(SERVICE_METRICS) for name, _ in known}
        self._tails = {name: Tail(Path(at.log)) for name, at in known if at.log}
        fleet = ServiceNames.of(manifest.service)
        self._templates = {name: TemplateCounter(fleet, name, on_line) for name in self._tails}

    @property
    def log_lines_dropped(self) -> int:
        """Number of log lines that were too long, unparsable, over the template limit, or lost."""
        return sum(tail.dropped for tail in self._tails.values()) + sum(
            counter.unreadable + counter.overflowed for counter in self._templates.values()
        )

    async def run(self) -> None:
        """Scrape all endpoints once per scrape interval, until cancelled."""
        timeout = aiohttp.ClientTimeout(total=self._period_ms * TIMEOUT_SHARE / 1_000)
        async with aiohttp.ClientSession(
            timeout=timeout, connector=aiohttp.TCPConnector(limit=64), auto_decompress=False
        ) as session:
            while True:
                await asyncio.sleep(self._until_next_s())
                await self.collect(session)

    def _until_next_s(self) -> float:
        """Return the number of seconds until this agent's next scrape is due."""
        now_ms = self._clock.monotonic_ns() / 1_000_000
        # Add half a millisecond, so that an early timer cannot cause two rounds in one period.
        return (self._period_ms - (now_ms - self._phase_ms) % self._period_ms + 0.5) / 1_000

    async def collect(self, session: aiohttp.ClientSession) -> None:
        """Run one round: request all endpoints concurrently and record the results."""
        self._read_logs()
        round_number, self.rounds = self.rounds, self.rounds + 1
        before_ms = self._waited_ms()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._ask_status(session))
            for url in self._endpoints.links:
                tasks.create_task(self._ask_links(session, url))
            for place, (name, at) in enumerate(self._services.items()):
                if at.health:
                    tasks.create_task(self._ask_health(session, name, at.health))
                if at.metrics and (round_number + place) % METRICS_EVERY == 0:
                    tasks.create_task(self._ask_service(session, name, at.metrics))

        self._window.own_time.note(self._clock.unix_ms(), self._waited_ms() - before_ms)

    def _see(self, seen: Observation) -> None:
        self._window.add(seen)
        if self._on_seen is not None:
            self._on_seen(seen)

    # --- Individual requests ----------------------------------------------------------------------

    async def _ask_status(self, session: aiohttp.ClientSession) -> None:
        body = await _get(session, self._endpoints.status)
        status = None if body is None else status_in(body)
        at_ms = self._clock.unix_ms()
        self._see(
            MissedScrape(at_ms, "status") if status is None else StatusObservation(at_ms, status)
        )

    async def _ask_links(self, session: aiohttp.ClientSession, url: str) -> None:
        page = self._page(await _get(session, url), self._links)
        at_ms = self._clock.unix_ms()
        if page is None:
            self._see(MissedScrape(at_ms, "links"))
            return
        for seen in links_in(page, at_ms, self._latency_ms):
            self._see(seen)

    async def _ask_service(
        self, session: aiohttp.ClientSession, name: ServiceName, url: str
    ) -> None:
        page = self._page(await _get(session, url), self._pages[name])
        at_ms = self._clock.unix_ms()
        seen = None if page is None else service_in(page, at_ms, name)
        self._see(MissedScrape(at_ms, "metrics") if seen is None else seen)

    def _page(self, body: bytes | None, reader: TextReader) -> ScrapedPage | None:
        if body is None:
            return None
        page = reader.read(body)
        self.lines_dropped += page.dropped
        return page

    async def _ask_health(
        self, session: aiohttp.ClientSession, name: ServiceName, url: str
    ) -> None:
        before_ms, asked_ns = self._waited_ms(), self._clock.monotonic_ns()
        answer = await _health(session, url)
        took_ms = (self._clock.monotonic_ns() - asked_ns) // 1_000_000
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


async def _get(session: aiohttp.ClientSession, url: str) -> bytes | None:
    """Return the body of a 200 response, or None on an error, a timeout or an oversized body."""
    try:
        async with session.get(url, allow_redirects=False) as response:
            if response.status != 200:
                return None
            body = bytearray()
            async for chunk in response.content.iter_any():
                body += chunk
                if len(body) > MAX_PAGE_BYTES:
                    return None
            return bytes(body)
    except (aiohttp.ClientError, TimeoutError, OSError):
        return None


async def _health(session: aiohttp.ClientSession, url: str) -> HealthCheckResult:
    try:
        async with session.get(url, allow_redirects=False) as response:
            return HealthCheckResult.WELL if response.status == 200 else HealthCheckResult.UNWELL
    except TimeoutError:
        return HealthCheckResult.SILENT
    except (aiohttp.ClientError, OSError):
        return HealthCheckResult.REFUSED
