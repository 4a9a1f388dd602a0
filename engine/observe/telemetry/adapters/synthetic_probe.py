"""Synthetic probe of the user-facing URL. Agents probe in rotation and trust only their own results.

Results are counted as calls from users, so the normal call analysis applies: a failing probe opens
an incident and keeps it open. A URL that has never been healthy is treated as a configuration error
and opens no incident.
"""

import asyncio
import math
from collections.abc import Callable, Mapping

import aiohttp
import msgspec
import structlog

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.io import bounded_json
from engine.core.types import PROBE_SOURCE
from engine.observe.checks.synthetic.expectation import check_key
from engine.observe.fleet.entry_points import user_facing_service
from engine.observe.fleet.manifest import Manifest
from engine.observe.host.effects import RequestTest
from engine.observe.host.local import HOST
from engine.observe.telemetry.adapters.health_probe import (
    CheckResponse,
    CheckRunner,
    UrlCheck,
    probe,
)
from engine.observe.telemetry.adapters.health_tls import Trust
from engine.observe.telemetry.adapters.prometheus_api import headers_of, read_limited_body
from engine.observe.telemetry.adapters.prometheus_settings import ProbeSource
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.probe_schedule import REQUEST_TIMEOUT_MS, RequestOutcome, RotationSlot
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    LinkObservation,
    MissedScrape,
    Observation,
    probe_source_name,
)
from engine.observe.telemetry.source_register import SourceRegister

QUERY_EVERY_S = 2.0
"""Polling interval if the probe is a Prometheus query, which puts no load on the site."""
TIMEOUT_S = REQUEST_TIMEOUT_MS / 1_000
MAX_ANSWER_BYTES, MAX_VALUES = 64 << 10, 1_000
"""Size limits for the response to the query, which should be a single number."""
REQUESTS_PER_QUERY = 20
"""Number of requests that one query result counts as, because it summarizes many."""

log = structlog.get_logger()


class _Value(msgspec.Struct):
    value: tuple[float, str]


class _Data(msgspec.Struct):
    result: list[_Value]


class _Answer(msgspec.Struct):
    data: _Data | None = None
    error: str = ""


def entry_service(
    manifest: Manifest, url: str = "", health: Mapping[str, str] | None = None
) -> str:
    """Return the user-facing service: the one at the probe's ``url``, or else one without callers."""
    return user_facing_service(manifest, url, health or {})


class SyntheticProbe:
    """Probes the user-facing URL and reports running totals of requests and errors to a callback."""

    def __init__(
        self,
        probe_source: ProbeSource,
        slo_target: tuple[str, int],
        see: Callable[[Observation], None],
        clock: Clock,
        phase_ms: int,
        register: SourceRegister,
        before: HealthyOnceUrls | None = None,
    ) -> None:
        """Create the synthetic probe.

        Args:
            probe_source: The URL or Prometheus query to probe.
            slo_target: The user-facing service, and its latency limit in milliseconds.
            see: The callback that receives the observations.
            clock: The source of the current time.
            phase_ms: The delay before the first request.
            register: Records whether the probe works.
            before: The targets that were healthy before this process started. Their failures count
                immediately.
        """
        self._probe_source = probe_source
        self._before = before or HealthyOnceUrls()
        self._service, self._latency_ms = slo_target
        self._see = see
        self._clock = clock
        self._phase_ms = phase_ms
        every_ms = round(1_000 * QUERY_EVERY_S) if probe_source.query else 0
        self._source = register.add(PROBE_SOURCE, every_ms, "not probed yet")
        self._requests = self._errors = self._late = self._busy_ms = 0
        self._reported_ms = 0
        self._trust = Trust(probe_source.ca_file, probe_source.verify_tls)
        self._is_warned = False

    def questions(self) -> list[UrlCheck]:
        """Return the probe's URL check, for the scheduler that shares the checks among the agents.

        The list is empty if the probe is a Prometheus query.
        """
        probe_source = self._probe_source
        if not probe_source.url:
            return []
        source_name = probe_source_name(self._service)
        return [
            UrlCheck(
                probe_source.url,
                {self._service},
                self._on_result,
                probe_source.host,
                source_name,
                self._trust,
                probe_source.expect,
            )
        ]

    async def run(self) -> None:
        """Run the probe until cancelled, without sharing it with other agents."""
        await asyncio.sleep(self._phase_ms / 1_000)
        if self._probe_source.url:
            await CheckRunner(self.questions(), RotationSlot(), self._clock).run()
            return
        server = self._probe_source.server
        headers = headers_of(server) if self._probe_source.query and server is not None else {}
        async with HOST.http_session(RequestTest.METRICS, TIMEOUT_S, headers=headers) as session:
            while True:
                began_ns = self._clock.monotonic_ns()
                await self.ask(session)
                took_s = (self._clock.monotonic_ns() - began_ns) / 1e9
                await asyncio.sleep(max(0.1, QUERY_EVERY_S - took_s))

    async def ask(self, session: aiohttp.ClientSession) -> None:
        """Run the probe once."""
        if self._probe_source.url:
            began_ns = self._clock.monotonic_ns()
            response = await probe(
                session,
                self._probe_source.url,
                self._probe_source.host,
                self._trust,
                self._probe_source.expect,
            )
            took_ms = (self._clock.monotonic_ns() - began_ns) // 1_000_000
            self._on_result(
                (RequestOutcome(response.answer, took_ms, reason=response.reason),), response
            )
            return
        try:
            bad = await self._failing(session)
        except Malformed as error:
            self._source.fail(str(error))  # A failed query is not a failed probe.
            return
        self._count(REQUESTS_PER_QUERY, bad, 0, self._clock.unix_ms(), "all requests fail")

    def _on_result(self, outcomes: tuple[RequestOutcome, ...], response: CheckResponse) -> None:
        """Add the request outcomes in ``outcomes`` to the probe's request and error counters."""
        if response.awaits_map:
            return  # The application has not been reached, so this is neither good nor bad.
        now_ms, url = self._clock.unix_ms(), self._probe_source.url
        # Earlier releases recorded a redirect as a good answer, without requesting its target.
        followed = f"{check_key(url, self._probe_source.expect)} with redirects"
        if any(it.answer is HealthCheckResult.HEALTHY for it in outcomes):
            self._before.add(followed)
        elif response.redirected_to and followed not in self._before:
            if self._errors:
                # The server that redirects was down and is back: its incident must be able to end.
                self._count(1, 0, outcomes[-1].took_ms, now_ms, "")
            self._warn(
                f"{url} redirects to {response.redirected_to}, which has never been healthy "
                f"({response.reason}). The application is not monitored. Run {COMMAND} "
                "connect to see which url to set in [probe]."
            )
            self._see(MissedScrape(now_ms, probe_source_name(self._service)))
            return
        for it in outcomes:
            is_bad = it.answer is not HealthCheckResult.HEALTHY
            self._count(1, int(is_bad), it.took_ms, now_ms - it.ago_ms, response.why, it.reason)
        if response.warning:
            self._warn(response.warning)

    def _warn(self, warning: str) -> None:
        self._source.fail(warning)
        if not self._is_warned:
            self._is_warned = True
            log.warning("probe_incomplete", why=warning)

    def _count(
        self, count: int, bad: int, took_ms: int, at_ms: int, why: str, reason: str = ""
    ) -> None:
        probe_key = (
            check_key(self._probe_source.url, self._probe_source.expect) or self._probe_source.query
        )
        if bad < count:
            self._before.add(probe_key)
        elif not self._requests:
            if probe_key not in self._before:
                self._source.fail(f"the probe has never succeeded since monitoring began: {why}")
                self._see(MissedScrape(at_ms, probe_source_name(self._service)))
                return
            # Emit a zero reading as the starting point of the counters.
            self._see(LinkObservation(at_ms - 1, USERS, self._service, 0, 0, 0, 0))
        self._requests += count
        self._errors += bad
        if self._probe_source.url:
            self._late += not bad and took_ms > self._latency_ms
            self._busy_ms += took_ms
        self._source.spoke(at_ms)
        self._reported_ms = max(at_ms, self._reported_ms + 1)  # Keep timestamps distinct.
        counted = (self._requests, self._errors, self._late, self._busy_ms)
        self._see(LinkObservation(self._reported_ms, USERS, self._service, *counted, reason=reason))

    async def _failing(self, session: aiohttp.ClientSession) -> int:
        """Query Prometheus for the error ratio, and return it as a number of failed requests out of 20.

        Raises:
            Malformed: The query fails or does not return one ratio between 0 and 1.
        """
        server, query = self._probe_source.server, self._probe_source.query
        assert server is not None
        try:
            query_url = f"{server.url.rstrip('/')}/api/v1/query"
            async with session.post(query_url, data={"query": query}) as response:
                body = await read_limited_body(response, MAX_ANSWER_BYTES)
            answer = bounded_json.read(body, _Answer, MAX_VALUES)
        except (aiohttp.ClientError, TimeoutError, OSError, Malformed) as error:
            raise Malformed(f"{query}: {str(error) or 'timed out'}") from None
        found = answer.data.result if answer.data is not None else []
        if answer.error or len(found) != 1:
            why = (
                answer.error
                or f"the query returned {len(found)} series instead of one; wrap it in sum(…)"
            )
            raise Malformed(f"{query}: {why}")
        share = float(found[0].value[1])
        if math.isnan(share):
            share = 0.0  # No traffic: 0 of 0.
        if not 0 <= share <= 1:
            raise Malformed(f"{query}: the result {share:g} is not an error ratio between 0 and 1")
        return round(share * REQUESTS_PER_QUERY)
