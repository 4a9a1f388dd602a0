"""A probe or a health check reaches the application and keeps the reason of its failure."""

import socket
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.probe import examine_probe
from engine.config.loader import ProbeConfig
from engine.core.clock import SystemClock
from engine.observe.telemetry import probe_failures as reasons
from engine.observe.telemetry.adapters.health_probe import probe, run_health_check
from engine.observe.telemetry.adapters.health_tls import DATES_ONLY, SYSTEM, Trust
from engine.observe.telemetry.adapters.prometheus_settings import ProbeSource
from engine.observe.telemetry.adapters.synthetic_probe import SyntheticProbe
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.redirects import RequestTarget, redirect_target
from engine.observe.telemetry.samples import HealthCheckResult, LinkObservation, Observation
from engine.observe.telemetry.source_register import SourceRegister
from tests.tls_sites import NAME, Application, Authority, redirects_to_https, responds, site

HEALTHY, UNWELL, REFUSED = (
    HealthCheckResult.HEALTHY,
    HealthCheckResult.UNWELL,
    HealthCheckResult.REFUSED,
)
JSON = "application/json"

LOGIN = "user:made-up"


@pytest.fixture
async def session() -> AsyncIterator[aiohttp.ClientSession]:
    connector = aiohttp.TCPConnector(force_close=True)
    async with aiohttp.ClientSession(connector=connector) as opened:
        yield opened


@pytest.mark.parametrize(
    ("status", "kind", "body", "reason"),
    [
        (503, JSON, "", "HTTP status 503"),
        (429, "text/plain", "too many requests", ""),
        (200, JSON, '{"status": "DOWN"}', reasons.REPORTS_DOWN),
        (200, "application/health+json", '{"status": "fail"}', reasons.REPORTS_DOWN),
        (200, JSON, '{"healthy": false}', reasons.REPORTS_DOWN),
        (200, "text/plain", "Unhealthy\n", reasons.REPORTS_DOWN),
        (200, JSON, '{"status": "KO"}', reasons.REPORTS_DOWN),
        (200, JSON, '{"status": "Not Ready"}', reasons.REPORTS_DOWN),
        (200, JSON, '{"status": false}', reasons.REPORTS_DOWN),
        (200, JSON, '{"status": {"code": "DOWN"}}', reasons.REPORTS_DOWN),
        (200, JSON, '{"state": "unavailable"}', reasons.REPORTS_DOWN),
        (200, JSON, '{"health": "false"}', reasons.REPORTS_DOWN),
        (200, JSON, '{"isHealthy": false}', reasons.REPORTS_DOWN),
        (200, JSON, '\ufeff{"status": "DOWN"}', reasons.REPORTS_DOWN),
        (200, "text/html", '{"status": "DOWN"}', reasons.REPORTS_DOWN),
        (200, "text/html", "<p>error</p>", ""),
        (200, JSON, '{"status": "UP", "state": "failed", "error": false}', ""),
        (200, JSON, '{"status": 0}', ""),
        (200, JSON, '{"status": "DEGRADED"}', ""),
        (200, JSON, '{"status": "UP", "components": {"mail": {"status": "DOWN"}}}', ""),
        (200, JSON, '[{"status": "DOWN"}]', ""),
        (200, JSON, "[" * 100_000, ""),
    ],
    ids=lambda it: str(it)[:30],
)
async def test_a_health_check_is_judged_by_its_status_and_its_report(
    session: aiohttp.ClientSession, status: int, kind: str, body: str, reason: str
) -> None:
    async with site(responds(status, body, kind)) as port:
        response = await run_health_check(session, f"http://127.0.0.1:{port}/health")

    assert (response.answer, response.reason) == (UNWELL if reason else HEALTHY, reason)


@pytest.mark.parametrize(("size", "answer"), [(20_000, HEALTHY), (600_000, UNWELL)])
async def test_a_long_header_is_no_refused_connection(
    session: aiohttp.ClientSession, size: int, answer: HealthCheckResult
) -> None:
    async with site(responds(Content_Security_Policy="a" * size)) as port:
        assert (await run_health_check(session, f"http://127.0.0.1:{port}/")).answer is answer


async def test_a_closed_port_and_a_hang_up_have_different_reasons(
    session: aiohttp.ClientSession,
) -> None:
    async def hang_up(request: web.Request) -> web.Response:
        assert request.transport is not None
        request.transport.close()
        return web.Response()

    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        refused = await run_health_check(session, f"http://127.0.0.1:{closed.getsockname()[1]}/")
    async with site(hang_up) as port:
        hung_up = await run_health_check(session, f"http://127.0.0.1:{port}/")

    assert (refused.answer, refused.reason) == (REFUSED, reasons.REFUSED)
    assert (hung_up.answer, hung_up.reason) == (REFUSED, reasons.CLOSED)


@pytest.mark.parametrize(
    ("name", "days_left", "trusts", "reason"),
    [
        (NAME, 1, "ca", ""),
        (NAME, -1, "ca", reasons.CERTIFICATE_EXPIRED),
        ("other.invalid", 1, "ca", reasons.CERTIFICATE_WRONG_NAME),
        (NAME, 1, "system", reasons.CERTIFICATE_UNTRUSTED),
        ("other.invalid", 1, "dates", ""),
        (NAME, -1, "dates", reasons.CERTIFICATE_EXPIRED),
        (NAME, 1, "missing file", ""),
        (NAME, -1, "missing file", reasons.CERTIFICATE_EXPIRED),
    ],
)
async def test_a_tls_failure_is_named_and_is_no_refused_connection(
    session: aiohttp.ClientSession,
    tmp_path: Path,
    name: str,
    days_left: int,
    trusts: str,
    reason: str,
) -> None:
    authority = Authority(tmp_path)
    authority.issue(name, days_left)
    trust = {
        "ca": Trust(str(authority.ca_file)),
        "missing file": Trust(str(tmp_path / "gone.crt")),
        "system": SYSTEM,
        "dates": DATES_ONLY,
    }[trusts]
    async with site(Application().handle, authority.context) as port:
        response = await probe(session, f"https://127.0.0.1:{port}/", NAME, trust)

    assert (response.answer, response.reason) == (UNWELL if reason else HEALTHY, reason)
    assert bool(response.warning) is (trusts == "missing file")


async def test_the_probe_sees_the_application_behind_a_redirect_to_https(
    session: aiohttp.ClientSession, tmp_path: Path
) -> None:
    authority, application = Authority(tmp_path), Application()
    application.status = 502
    async with (
        site(application.handle, authority.context) as secure,
        site(redirects_to_https(secure)) as plain,
    ):
        response = await probe(
            session, f"http://127.0.0.1:{plain}/", NAME, Trust(str(authority.ca_file))
        )

    assert (response.reason, response.redirected_to) == (
        "HTTP status 502",
        f"https://{NAME}:{secure}/",
    )


async def test_a_redirect_to_another_site_is_reported_and_not_followed(
    session: aiohttp.ClientSession,
) -> None:
    async with (
        site(responds(500), address="127.0.0.2") as other,
        site(responds(302, Location=f"http://127.0.0.2:{other}/?token=secret")) as port,
    ):
        response = await probe(session, f"http://127.0.0.1:{port}/")

    assert response.status == 302
    assert "another site" in response.warning
    assert "secret" not in response.warning


async def test_a_redirect_loop_fails_unless_a_cookie_ends_it(
    session: aiohttp.ClientSession,
) -> None:
    async def wants_cookie(request: web.Request) -> web.Response:
        headers = {"Location": "/", "Set-Cookie": "seen=1"}
        return web.Response(status=200 if request.cookies else 302, headers=headers)

    async with site(wants_cookie) as ends, site(responds(302, Location="/")) as loops:
        assert (await probe(session, f"http://127.0.0.1:{ends}/")).status == 200
        assert (await probe(session, f"http://127.0.0.1:{loops}/")).reason == reasons.REDIRECT_LOOP


async def test_old_settings_that_only_reach_a_redirect_report_no_result_and_a_warning(
    session: aiohttp.ClientSession, tmp_path: Path
) -> None:
    seen, register, before = list[Observation](), SourceRegister(), HealthyOnceUrls()
    async with (
        site(Application().handle, Authority(tmp_path).context) as secure,
        site(redirects_to_https(secure)) as plain,
    ):
        url = f"http://127.0.0.1:{plain}/"
        before.add(url)  # An earlier release recorded the 301 as healthy in this way.
        arguments = (("nginx", 1_000), seen.append, SystemClock(), 0, register, before)
        await SyntheticProbe(ProbeSource(url), *arguments).ask(session)
        finding = await examine_probe(ProbeConfig(url))

    assert not any(isinstance(it, LinkObservation) for it in seen)
    assert "not monitored" in next(register.states(0)).why
    assert finding.status is DoctorStatus.WARN


@pytest.mark.parametrize(
    ("target", "location", "following"),
    [
        (
            RequestTarget("http://127.0.0.1:80/", "a.test"),
            "https://a.test/",
            RequestTarget("https://127.0.0.1/", "a.test"),
        ),
        (
            RequestTarget("http://[::1]:8080/", "a.test"),
            "http://a.test/x?y",
            RequestTarget("http://[::1]:8080/x?y", "a.test"),
        ),
        (RequestTarget("http://[::1]:8080/"), "/login", RequestTarget("http://[::1]:8080/login")),
        (
            RequestTarget("https://10.0.0.1/", "a.test"),
            "//www.a.test",
            RequestTarget("https://10.0.0.1/", "www.a.test"),
        ),
        (
            RequestTarget("https://a.test/"),
            "https://www.a.test/",
            RequestTarget("https://www.a.test/"),
        ),
        (
            RequestTarget(f"https://{LOGIN}@a.test/"),
            "/x",
            RequestTarget(f"https://{LOGIN}@a.test/x"),
        ),
        (RequestTarget("https://a.test/"), "https://a.test.b.test/", None),
        (RequestTarget("https://a.test/"), "https://a.test@b.test/", None),
        (RequestTarget("https://a.test/"), "ftp://a.test/", None),
        (RequestTarget("https://a.test/"), "https://a.test:port/", None),
    ],
)
def test_a_redirect_stays_within_the_site_and_at_its_address(
    target: RequestTarget, location: str, following: RequestTarget | None
) -> None:
    assert redirect_target(target, location) == following


@pytest.mark.parametrize("cookie", ["cart[id]=1", "version=2", "session=a/b=="])
async def test_a_cookie_of_a_redirect_is_sent_back_as_it_came(
    session: aiohttp.ClientSession, cookie: str
) -> None:
    async def gate(request: web.Request) -> web.Response:
        if request.headers.get("Cookie") == cookie:
            return web.Response()
        return web.Response(status=302, headers={"Location": "/shop", "Set-Cookie": cookie})

    async with site(gate) as port:
        response = await probe(session, f"http://127.0.0.1:{port}/")

    assert (response.answer, response.status) == (HEALTHY, 200)
