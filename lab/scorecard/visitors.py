"""Simulated visitors of a test fleet's website. Their results show the real user impact."""

import asyncio
import base64
import itertools
import random
import re
import time
from collections import deque
from collections.abc import Sequence
from ipaddress import IPv4Network
from urllib.parse import urlsplit

import aiohttp

from engine.core.net.tls_client import verifying_context
from lab.harness.fleets import Fleet, Journey
from lab.scorecard.judge import SERVED_FOR_S
from lab.scorecard.recording import SERVED, Visit

VISIT_TIMEOUT_S = 10.0
"""With the fleet's rate, this also bounds the visits in flight."""
MAX_VISITS = 20_000
"""Only the newest are kept; a scene has a few hundred."""
MAX_PAGE_BYTES = 1 << 20
MAX_NUMBER = 50
RETRY_S = 0.25
ROUND_S = SERVED_FOR_S + 1
"""The time from the first to the last visit of an extra round."""


class Visitors:
    """Simulates website visits at a fixed rate, each on a new connection, even if the site is down."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._tls = verifying_context(fleet.ca_file or None)
        self._visits: deque[asyncio.Task[Visit]] = deque(maxlen=MAX_VISITS)
        self._journeys = [it for it in fleet.visit for _ in range(it.weight)]
        self._address_rng = random.Random(0)

    def since(self, start: float) -> tuple[Visit, ...]:
        """Return the finished visits that began at or after ``start``, up to the first unfinished one.

        Visits after an unfinished one are left out, because successful visits finish sooner than
        those that time out and would bias the result.
        """
        finished = itertools.takewhile(asyncio.Task.done, self._visits)
        return tuple(it for task in finished if (it := task.result()).started_at >= start)

    async def run(self) -> None:
        """Send visits until cancelled."""
        rng = random.Random(0)
        journeys = self._journeys.copy()
        rng.shuffle(journeys)
        async with asyncio.TaskGroup() as group:
            for journey in itertools.cycle(journeys):
                self._visits.append(
                    group.create_task(self.visit(journey, rng.randint(1, MAX_NUMBER)))
                )
                await asyncio.sleep(1 / self._fleet.visits_per_s)

    async def add_visit(self, name: str) -> None:
        """Make one extra visit of the kind ``name``, which counts like a regular one."""
        await self._add([next(it for it in self._journeys if it.name == name)])

    async def add_round(self) -> None:
        """Make every kind of visit within a few seconds, as an owner does after a repair."""
        await self._add(self._journeys)

    async def _add(self, journeys: Sequence[Journey]) -> None:
        async with asyncio.TaskGroup() as group:
            for index, journey in enumerate(journeys):
                if index:
                    await asyncio.sleep(ROUND_S / (len(journeys) - 1))
                self._visits.append(group.create_task(self.visit(journey)))

    def _source(self) -> tuple[str, int] | None:
        if not self._fleet.visitor_network:
            return None
        network = IPv4Network(self._fleet.visitor_network)
        return str(network[self._address_rng.randrange(1, network.num_addresses - 1)]), 0

    async def visit(self, journey: Journey, number: int = 1, timeout_s: float = 0.0) -> Visit:
        """Make one simulated visit to the website and return its result.

        Without ``timeout_s``, the visit fails after ``VISIT_TIMEOUT_S``.
        """
        started_at = time.time()
        try:
            async with (
                asyncio.timeout(timeout_s or VISIT_TIMEOUT_S),
                aiohttp.ClientSession(
                    connector=aiohttp.TCPConnector(ssl=self._tls, local_addr=self._source()),
                    cookie_jar=aiohttp.CookieJar(unsafe=True),
                    raise_for_status=True,
                ) as browser,
            ):
                url = self._fleet.url + journey.path.replace("{n}", str(number))
                result = SERVED if await _browse(browser, url, journey) else "content"
        except TimeoutError:
            result = "timeout"
        except aiohttp.ClientSSLError:
            result = "tls"
        except aiohttp.ClientResponseError as error:
            result = str(error.status)
        except aiohttp.ClientError, OSError:
            result = "connection"
        return Visit(round(started_at, 3), journey.name, result, round(time.time() - started_at, 3))


def failed_visits(fleet: Fleet, timeout_s: float, wait_s: float = 0.0) -> dict[str, str]:
    """Make every kind of visit once, and return the result of each that failed, by its name.

    Repeat that for up to ``wait_s`` until all succeed. Call this outside an event loop.
    """
    journeys = [journey for journey in fleet.visit if not journey.is_placeholder]

    async def visit_all() -> dict[str, str]:
        visitors = Visitors(fleet)
        visits = await asyncio.gather(*(visitors.visit(it, 1, timeout_s) for it in journeys))
        return {visit.journey: visit.result for visit in visits if visit.failed}

    deadline = time.monotonic() + wait_s
    while (failed := asyncio.run(visit_all())) and time.monotonic() < deadline:
        time.sleep(RETRY_S)
    return failed


async def _browse(browser: aiohttp.ClientSession, url: str, journey: Journey) -> bool:
    """Send the HTTP requests of one visit, and return whether the page had the expected text."""
    headers = {"Referer": url}
    if journey.host:
        referer = urlsplit(url)._replace(netloc=journey.host).geturl()
        headers = {"Host": journey.host, "Referer": referer}
    if journey.basic_auth:
        headers["Authorization"] = "Basic " + base64.b64encode(journey.basic_auth.encode()).decode()
    data: dict[str, str] | str | None = None
    if journey.body:
        data, headers["Content-Type"] = journey.body, journey.content_type
    elif journey.form:
        data = {k: v.replace("{time}", str(time.time())) for k, v in journey.form.items()}
        if journey.token_field:
            page = await _read(await browser.get(url, headers=headers))
            token = re.search(rf'name="{re.escape(journey.token_field)}" value="([^"]+)', page)
            if token is None:
                return False
            data[journey.token_field] = token[1]
    method = "GET" if data is None else "POST"
    return journey.expect in await _read(
        await browser.request(method, url, data=data, headers=headers)
    )


async def _read(response: aiohttp.ClientResponse) -> str:
    page = bytearray()
    async with response:
        async for chunk in response.content.iter_any():
            page += chunk
            if len(page) >= MAX_PAGE_BYTES:
                break
    return page.decode(errors="replace")
