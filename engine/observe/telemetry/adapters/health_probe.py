"""HTTP and TCP health checks, which the agents take turns to run.

``engine.observe.telemetry.probe_schedule`` defines the schedule and the timeouts.
"""

import asyncio
import errno
import os
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from http.cookies import CookieError
from itertools import islice
from urllib.parse import urlsplit

import aiohttp
import msgspec

from engine.core.clock import Clock
from engine.core.net.host_names import is_address
from engine.core.process.scheduler import IDLE_TICK_S, current_scheduler, next_tick
from engine.observe.checks.synthetic import expectation
from engine.observe.checks.synthetic.expectation import BodyExpectation
from engine.observe.host.effects import ConnectionTest, RequestTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.telemetry import probe_failures
from engine.observe.telemetry.adapters.health_http import classify, get, location_of, read_start
from engine.observe.telemetry.adapters.health_tls import DATES_ONLY, SYSTEM, Trust, context_for
from engine.observe.telemetry.health_body import MAX_BODY_BYTES, may_report_health, reports_down
from engine.observe.telemetry.host_blocking import HOST_BLOCKING
from engine.observe.telemetry.known_causes import cause_in
from engine.observe.telemetry.probe_schedule import (
    CancelCheckRequest,
    CheckCompletion,
    CheckScheduler,
    Effect,
    RequestOutcome,
    RotationSlot,
    SendCheckRequest,
    address_of,
)
from engine.observe.telemetry.redirects import (
    MAX_REDIRECTS,
    RequestTarget,
    redirect_target,
    shown_url,
)
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.topology.model import Site
from engine.observe.topology.reachable import is_private_url

TICK_S = 0.25
CONNECT_TIMEOUT_S = 1.9
"""TCP connect timeout. A listening port accepts connections immediately."""
GREETING_TIMEOUT_S = 0.2
_COUNTING_SERVERS: set[Endpoint] = set()
"""The checked servers whose greeting has shown that they count connections without a login."""
MAX_GREETING_BYTES = 512
"""Maximum size of a server greeting.

MySQL, Redis and mail servers can send data first, and report there that they have no free connections.
"""
CONNECTIONS_EXHAUSTED = "connections-used-up"
TCP = "tcp://"
MIN_ERROR_STATUS = 400
"""HTTP statuses below this value count as healthy."""
BODY_TIMEOUT_S = 1.0
"""Timeout for reading a health check's body. A slower body is a stream and is not evaluated."""
MAX_COOKIES = 32


class CheckResponse(msgspec.Struct, frozen=True):
    """The detailed result of one health check or probe request."""

    answer: HealthCheckResult
    why: str = ""
    """The error message if the check failed."""
    status: int = 0
    """The HTTP status, or 0 if there was no HTTP response."""
    reason: str = ""
    """The failure reason, as defined in ``engine.observe.telemetry.probe_failures``."""
    redirected_to: str = ""
    """The last URL requested, without its query, if redirects were followed."""
    warning: str = ""
    """A warning, with its fix, if the successful check may not reflect the service's health."""
    awaits_map: bool = False
    """Whether the probe has stopped at a redirect, because the restricted routes are not known yet."""


ResultCallback = Callable[[tuple[RequestOutcome, ...], CheckResponse], None]
"""Callback that receives a check's results and the details of the latest response."""


class UrlCheck:
    """A URL to check, with the callback that receives the results."""

    def __init__(
        self,
        url: str,
        about: Collection[str],
        on_result: ResultCallback,
        host: str = "",
        slo: str = "",
        trust: Trust = SYSTEM,
        expect: BodyExpectation | None = None,
    ) -> None:
        """Create a check of ``url``.

        Args:
            url: The HTTP or TCP address to check.
            about: The services whose health the check shows.
            on_result: The callback that receives the results.
            host: The Host header, if it differs from the URL's host.
            slo: The probe's name if this is the synthetic probe of the user-facing URL, else empty.
            trust: How the server's TLS certificate is verified.
            expect: What the body of the response must contain.
        """
        self.url = url
        self.host = host
        self.about = frozenset(about)
        self.on_result = on_result
        self.slo = slo
        self.trust = trust
        self.expect = expect


class CheckRunner:
    """Runs all health checks of one process, with a separate schedule for each host and port."""

    def __init__(
        self,
        questions: Sequence[UrlCheck],
        slot: RotationSlot,
        clock: Clock,
        in_question: Callable[[], Collection[str]] = frozenset,
        suspected: Callable[[], Collection[str]] = frozenset,
    ) -> None:
        """Create a runner for the health checks in ``questions``.

        ``slot`` is this process's position in the rotation of agents. ``in_question`` returns the
        names of the services and probes that are part of an open incident, and ``suspected`` those
        that should be checked at once.
        """
        at: defaultdict[str, dict[str, list[UrlCheck]]] = defaultdict(dict)
        pages = {address_of(it.url): it.url for it in reversed(questions) if not _is_port(it.url)}
        for it in questions:
            address = address_of(it.url)
            if _is_port(it.url) and address in pages:
                # An HTTP check of the same address also shows whether the port is open.
                host = next(other.host for other in questions if other.url == pages[address])
                it = UrlCheck(
                    pages[address], it.about, partial(_report_port_result, it.on_result), host
                )
            at[address].setdefault(it.url, []).append(it)
        self._addresses = [_AddressChecks(address, urls, slot) for address, urls in at.items()]
        self._clock = clock
        self._in_question = in_question
        self._suspected = suspected
        self.served: Callable[[int], frozenset[str]] = lambda _now_ms: frozenset()
        """Returns the services that real traffic shows to be working at the given Unix time."""
        self.sites: Callable[[], Sequence[Site] | None] = tuple
        """Returns the sites whose private routes no redirect may reach, or None while the map is due."""

    async def run(self) -> None:
        """Run the checks until cancelled."""
        # Use a new connection for each request, so that each check also tests that the port accepts
        # connections. A load balancer's cookie would tie this process to one replica.
        async with (
            HOST.http_session(RequestTest.NAMED_BY_USER, None, keeps_connections=False) as session,
            asyncio.TaskGroup() as tasks,
        ):
            scheduler, late_s = current_scheduler(), 0.0
            while True:
                named, suspected = frozenset(self._in_question()), self._suspected()
                is_idle = scheduler.is_idle
                # An idle process ticks once in each turn, so a late tick must not fall into the next.
                wall_ms = self._clock.unix_ms() - (round(1_000 * late_s) if is_idle else 0)
                served = self.served(self._clock.unix_ms()) if is_idle else frozenset[str]()
                for address in self._addresses:
                    address.visits.is_served = bool(served) and address.is_covered_by(served)
                    urgent, doubted = (
                        urls_under_investigation(address.questions, it) if it else []
                        for it in (named, suspected)
                    )
                    effects = address.visits.step(wall_ms, self._now_ms(), urgent, doubted)
                    self._carry_out(effects, address, session, tasks)
                can_rest = not (named or suspected) and all(
                    it.visits.can_rest for it in self._addresses
                )
                late_s = await next_tick(TICK_S, IDLE_TICK_S if can_rest else TICK_S)

    def _now_ms(self) -> int:
        return self._clock.monotonic_ns() // 1_000_000

    def _carry_out(
        self,
        effects: Collection[Effect],
        address: _AddressChecks,
        session: aiohttp.ClientSession,
        tasks: asyncio.TaskGroup,
    ) -> None:
        for effect in effects:
            match effect:
                case SendCheckRequest(number, url):
                    check_coroutine = self._ask(number, url, address, session, tasks)
                    address.open[number] = tasks.create_task(check_coroutine)
                case CancelCheckRequest(number):
                    address.open.pop(number).cancel()
                case CheckCompletion(url, outcomes):
                    for question in address.questions[url]:
                        question.on_result(
                            outcomes, _newest(address.last_response, outcomes[-1], url)
                        )

    async def _ask(
        self,
        number: int,
        url: str,
        address: _AddressChecks,
        session: aiohttp.ClientSession,
        tasks: asyncio.TaskGroup,
    ) -> None:
        sharing = address.questions[url]
        question = next((it for it in sharing if it.expect), sharing[0])
        ask = partial(probe, sites=self.sites()) if question.slo else run_health_check
        response = address.last_response = await ask(
            session, url, question.host, question.trust, question.expect
        )
        del address.open[number]
        effects = address.visits.answered(number, response.answer, self._now_ms(), response.reason)
        self._carry_out(effects, address, session, tasks)


class _AddressChecks:
    """The health checks of one host and port, and their schedule."""

    def __init__(
        self, address: str, questions: Mapping[str, list[UrlCheck]], slot: RotationSlot
    ) -> None:
        of_users = any(it.slo for them in questions.values() for it in them)
        self.visits = CheckScheduler(address, list(questions), slot, of_users=of_users)
        self.questions = questions
        self.open: dict[int, asyncio.Task[None]] = {}
        self.last_response = CheckResponse(HealthCheckResult.HEALTHY)
        """The latest response."""

    def is_covered_by(self, served: frozenset[str]) -> bool:
        """Check whether every check here is about a served service, and needs no particular content."""
        checks = (it for them in self.questions.values() for it in them)
        return all(it.expect is None and not it.about.isdisjoint(served) for it in checks)


def urls_under_investigation(
    questions: Mapping[str, Sequence[UrlCheck]], names: Collection[str]
) -> list[str]:
    """Return the health check URLs of the services and probes in ``names``.

    ``questions`` holds the checks of one host and port, by URL. The synthetic probe's URL is
    included only if no other URL matches. It runs often enough anyway, and would delay the checks
    of the unhealthy service.
    """
    unhealthy_urls = [
        url for url, them in questions.items() if any(not it.about.isdisjoint(names) for it in them)
    ]
    return unhealthy_urls or [
        url for url, them in questions.items() if any(it.slo in names for it in them)
    ]


def _newest(response: CheckResponse, outcome: RequestOutcome, url: str) -> CheckResponse:
    """Return the last response ``response``, or a timeout result if the request ``outcome`` got none."""
    is_silent = outcome.answer is HealthCheckResult.SILENT
    return _timed_out(url) if is_silent else response


def _timed_out(url: str) -> CheckResponse:
    return CheckResponse(
        HealthCheckResult.SILENT, f"{url}: timed out", reason=probe_failures.TIMEOUT
    )


def _is_port(url: str) -> bool:
    return url.startswith(TCP)


def _report_port_result(
    on_result: ResultCallback, outcomes: tuple[RequestOutcome, ...], response: CheckResponse
) -> None:
    """Convert the results of an HTTP check to those of a TCP port check, and pass them to ``on_result``.

    Any HTTP response shows that the port is open. Timeouts are skipped, because only the page may be slow.
    """
    refused = HealthCheckResult.REFUSED
    answers = tuple(
        it
        if it.answer is refused
        else RequestOutcome(HealthCheckResult.HEALTHY, it.took_ms, it.ago_ms)
        for it in outcomes
        if it.answer is not HealthCheckResult.SILENT
    )
    if answers:
        on_result(
            answers, response if response.answer is refused else CheckResponse(answers[-1].answer)
        )


async def accepts_connections(address: str) -> bool:
    """Check whether the server at ``address`` (``host:port``) accepts TCP connections.

    This is the only check that a database allows without credentials. Return False if the server's
    greeting reports that it has no free connections.

    Raises:
        OSError: The connection failed, or timed out (``TimeoutError``).
    """
    host, _, port = address.rpartition(":")
    endpoint = Endpoint(host=host.strip("[]"), port=int(port))
    blocking = HOST_BLOCKING.all.values() if _is_remote(endpoint) else ()
    if endpoint in _COUNTING_SERVERS or any(endpoint.port in it.ports for it in blocking):
        await asyncio.to_thread(_test_silently, endpoint)
        return True
    async with asyncio.timeout(CONNECT_TIMEOUT_S):
        reader, writer = await HOST.open_stream(ConnectionTest.GREETING, endpoint)
    greeting = b""
    with suppress(TimeoutError, OSError):
        async with asyncio.timeout(GREETING_TIMEOUT_S):
            greeting = await reader.read(MAX_GREETING_BYTES)
    writer.transport.abort()
    if any(it.greeting.match(greeting) for it in blocking):
        _COUNTING_SERVERS.add(endpoint)
    return cause_in(greeting.decode(errors="replace")) != CONNECTIONS_EXHAUSTED


def _is_remote(endpoint: Endpoint) -> bool:
    return endpoint.host not in ("127.0.0.1", "::1", "localhost")


def _test_silently(endpoint: Endpoint) -> None:
    """Raise ``OSError`` unless an address of ``endpoint`` answers an incomplete handshake."""
    resolved = [Endpoint(host=it, port=endpoint.port) for it in HOST.look_up(endpoint.host)]
    errors = HOST.test_ports(resolved, CONNECT_TIMEOUT_S).values()
    if number := min(errors, default=errno.ETIMEDOUT):
        raise OSError(number, os.strerror(number))


async def run_health_check(
    session: aiohttp.ClientSession,
    url: str,
    host: str = "",
    trust: Trust = SYSTEM,
    expect: BodyExpectation | None = None,
) -> CheckResponse:
    """Run one health check of ``url``, with an optional Host header. The session sets the timeout.

    A redirect and status 429 pass: the service is running, and a rate limit does not mean that it
    is unhealthy. With ``expect``, a redirect passes only if its own body is as expected.
    """
    response, _ = await _request(
        session, RequestTarget(url, host), trust, {}, expect, is_health_check=True
    )
    if response.status == HTTPStatus.TOO_MANY_REQUESTS:
        warning = f"{url} is rate-limited (status 429) and only shows that the service runs. Exempt it from the limit."
        return CheckResponse(HealthCheckResult.HEALTHY, status=response.status, warning=warning)
    return response


async def probe(
    session: aiohttp.ClientSession,
    url: str,
    host: str = "",
    trust: Trust = SYSTEM,
    expect: BodyExpectation | None = None,
    sites: Sequence[Site] | None = (),
) -> CheckResponse:
    """Request ``url`` as a visitor would. Follow redirects within the site, but not to private routes of ``sites``.

    If ``sites`` is None, any route may be private, so no redirect is followed.
    """
    target, cookies, warning = RequestTarget(url, host), dict[str, str](), ""
    parts = urlsplit(url)
    if trust == SYSTEM and parts.scheme == "http" and not host and _is_unnamed(parts.hostname):
        # After a redirect to HTTPS there is no name to verify the certificate for.
        trust = DATES_ONLY
    elif trust.ca_file:
        try:
            context_for(trust)
        except OSError as error:
            # A missing local file is not an outage of the site.
            warning = f"ca_file {trust.ca_file} cannot be used ({error.strerror}), so only the certificate's dates are checked. Correct it in [probe]."
            trust = DATES_ONLY
    for count in range(MAX_REDIRECTS + 1):
        response, location = await _request(session, target, trust, cookies, expect)
        following = redirect_target(target, location) if location else None
        if following is not None and sites is None:
            return msgspec.structs.replace(response, awaits_map=True)
        if following is None or is_private_url(sites or (), following.public_url):
            if location:
                where = "a restricted route or a third party" if following else "another site"
                warning = f"{url} redirects to {where}, {shown_url(location)}, so the probe may not reach the application. Set url and host in [probe] to a page that the application serves."
            final = shown_url(target.public_url) if count else ""
            return msgspec.structs.replace(response, redirected_to=final, warning=warning)
        target = following
    reason, final = probe_failures.REDIRECT_LOOP, shown_url(target.public_url)
    return CheckResponse(
        HealthCheckResult.UNWELL, f"{url}: {reason}", reason=reason, redirected_to=final
    )


def _is_unnamed(host: str | None) -> bool:
    return host == "localhost" or is_address(host or "")


async def _request(
    session: aiohttp.ClientSession,
    target: RequestTarget,
    trust: Trust,
    cookies: dict[str, str],
    expect: BodyExpectation | None,
    *,
    is_health_check: bool = False,
) -> tuple[CheckResponse, str]:
    """Return the result of one request and where it redirects to. Adds the response's cookies to ``cookies``."""
    url = target.url
    try:
        if url.startswith(TCP):
            if await accepts_connections(url.removeprefix(TCP)):
                return CheckResponse(HealthCheckResult.HEALTHY), ""
            why = f"{url}: all its connections are in use"
            return CheckResponse(
                HealthCheckResult.UNWELL, why, reason=probe_failures.NO_CONNECTIONS
            ), ""
        async with get(session, target, trust, cookies) as response:
            status = response.status
            if status >= MIN_ERROR_STATUS:
                reason = probe_failures.status_reason(status)
                return CheckResponse(
                    HealthCheckResult.UNWELL, f"{url}: status {status}", status, reason
                ), ""
            if location := location_of(response):
                received = islice(response.cookies.items(), MAX_COOKIES)
                cookies.update((name, it.coded_value) for name, it in received)
            is_followed = location and not is_health_check and redirect_target(target, location)
            reason = ""
            if expect is not None and not is_followed:
                reason = await _unmet_expectation(response, expect)
            elif not location and await _reports_down(response, is_health_check=is_health_check):
                reason = probe_failures.REPORTS_DOWN
            if reason:
                return CheckResponse(
                    HealthCheckResult.UNWELL, f"{url}: {reason}", status, reason
                ), ""
            return CheckResponse(HealthCheckResult.HEALTHY, status=status), location
    except TimeoutError:
        return _timed_out(url), ""
    except (aiohttp.ClientError, OSError, CookieError) as error:
        reason, has_responded = classify(error)
        answer = HealthCheckResult.UNWELL if has_responded else HealthCheckResult.REFUSED
        return CheckResponse(
            answer, f"{url}: {reason if has_responded else error}", reason=reason
        ), ""


async def _unmet_expectation(response: aiohttp.ClientResponse, expect: BodyExpectation) -> str:
    """Return the failure reason if the body is not as expected, or else an empty string."""
    body = await read_start(response, expectation.MAX_BODY_BYTES)
    if mismatch := expect.mismatch(expectation.decode_body(body, response.charset)):
        return mismatch.reason
    # Expected JSON values replace the built-in recognition of a health report.
    is_down = not expect.json and reports_down(body[:MAX_BODY_BYTES])
    return probe_failures.REPORTS_DOWN if is_down else ""


async def _reports_down(response: aiohttp.ClientResponse, *, is_health_check: bool) -> bool:
    # PHP, Flask and Express label any text as HTML. Reading a visitor's page would count as latency.
    if is_health_check or may_report_health(response.content_type):
        with suppress(TimeoutError, aiohttp.ClientError):
            async with asyncio.timeout(BODY_TIMEOUT_S):
                return reports_down(await read_start(response, MAX_BODY_BYTES))
    return False
