"""Scraper of the demo shop's call counters: those of its link proxies and those of each service.

All other telemetry of the shop arrives through the sources that any fleet has. Each agent scrapes
at its own offset within the period. A request without a response is recorded explicitly.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterator

import aiohttp

from engine.core.clock import Clock
from engine.core.process.cpu_wait import waited_ms
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import Endpoints, Manifest
from engine.observe.telemetry.cpu_starvation import CpuStarvation
from engine.observe.telemetry.prometheus import MAX_PAGE_BYTES, ScrapedPage, TextReader
from engine.observe.telemetry.samples import (
    LINK_METRICS,
    SERVICE_METRICS,
    MissedScrape,
    Observation,
)
from engine.observe.telemetry.scrapes import links_in, service_in

TIMEOUT_SHARE = 0.8
"""Request timeout as a share of the period, so that a round ends before the next one starts."""
METRICS_EVERY = 5
"""Number of rounds between two scrapes of a service's own metrics, which change slowly."""


class CounterScraper:
    """Scrapes the call counters once per period, over keep-alive connections."""

    def __init__(
        self,
        endpoints: Endpoints,
        manifest: Manifest,
        see: Callable[[Observation], None],
        starvation: CpuStarvation,
        clock: Clock,
        phase_ms: int,
        period_ms: int = 1000,
        waited_ms: Callable[[], float] = waited_ms,
    ) -> None:
        """Create a scraper that passes each observation to ``see``.

        ``phase_ms`` is its offset within the period. ``waited_ms`` returns the total time that this
        process has waited for a CPU, and each round's share of it is recorded in ``starvation``.
        """
        self.rounds = 0
        self.lines_dropped = 0
        """Number of scraped metric lines that could not be parsed."""
        self._endpoints = endpoints
        self._see = see
        self._starvation = starvation
        self._waited_ms = waited_ms
        self._clock = clock
        self._phase_ms = phase_ms % period_ms
        self._period_ms = period_ms
        self._latency_ms = manifest.slo.latency_ms
        self._links = TextReader(LINK_METRICS)
        # The fleet writes the endpoints, so ignore any service that is not in the manifest.
        self._services = {
            name: at for name, at in endpoints.services.items() if manifest.spec(name) is not None
        }
        self._pages = {name: TextReader(SERVICE_METRICS) for name in self._services}

    async def run(self) -> None:
        """Scrape all endpoints once per period, until cancelled."""
        timeout = aiohttp.ClientTimeout(total=self._period_ms * TIMEOUT_SHARE / 1_000)
        async with aiohttp.ClientSession(
            timeout=timeout, connector=aiohttp.TCPConnector(limit=64), auto_decompress=False
        ) as session:
            while True:
                await asyncio.sleep(self._until_next_s())
                await self.collect(session)

    def _until_next_s(self) -> float:
        now_ms = self._clock.monotonic_ns() / 1_000_000
        # Add half a millisecond, so that an early timer cannot cause two rounds in one period.
        return (self._period_ms - (now_ms - self._phase_ms) % self._period_ms + 0.5) / 1_000

    async def collect(self, session: aiohttp.ClientSession) -> None:
        """Run one round: request all endpoints concurrently and record the results."""
        round_number, self.rounds = self.rounds, self.rounds + 1
        before_ms = self._waited_ms()
        async with asyncio.TaskGroup() as tasks:
            for request in self._requests(session, round_number):
                tasks.create_task(request)
        self._starvation.note(self._clock.unix_ms(), self._waited_ms() - before_ms)

    def _requests(
        self, session: aiohttp.ClientSession, round_number: int
    ) -> Iterator[Coroutine[None, None, None]]:
        for url in self._endpoints.links:
            yield self._scrape_links(session, url)
        for index, (name, at) in enumerate(self._services.items()):
            if at.metrics and (round_number + index) % METRICS_EVERY == 0:
                yield self._scrape_service(session, name, at.metrics)

    async def _scrape_links(self, session: aiohttp.ClientSession, url: str) -> None:
        page = self._page(await fetch_body(session, url), self._links)
        at_ms = self._clock.unix_ms()
        if page is None:
            self._see(MissedScrape(at_ms, "links"))
            return
        for seen in links_in(page, at_ms, self._latency_ms):
            self._see(seen)

    async def _scrape_service(
        self, session: aiohttp.ClientSession, name: ServiceName, url: str
    ) -> None:
        page = self._page(await fetch_body(session, url), self._pages[name])
        at_ms = self._clock.unix_ms()
        seen = None if page is None else service_in(page, at_ms, name)
        self._see(MissedScrape(at_ms, "metrics") if seen is None else seen)

    def _page(self, body: bytes | None, reader: TextReader) -> ScrapedPage | None:
        if body is None:
            return None
        page = reader.read(body)
        self.lines_dropped += page.dropped
        return page


async def fetch_body(session: aiohttp.ClientSession, url: str) -> bytes | None:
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
    except aiohttp.ClientError, TimeoutError, OSError:
        return None
