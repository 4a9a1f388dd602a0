"""Discovery finds the page that visitors get: behind redirects, over TLS, at any local address."""

import itertools
import os
import socket
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web
from msgspec.structs import replace

from engine.config.discovery.health_and_metrics import with_health
from engine.config.discovery.http_endpoints import pages_of, with_proxy_warning
from engine.config.discovery.listeners import with_listeners
from engine.config.discovery.probe_target import choose_probe_target
from engine.config.discovery.prometheus_metrics import Metrics
from engine.config.discovery.settings_files import certificates_in
from engine.config.discovery.settings_text import new_settings_text
from engine.config.discovery.sockets import Socket, outgoing
from engine.config.loader import read_settings
from engine.observe.platforms.discovered import (
    CallEvidence,
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
)
from engine.observe.telemetry.adapters.health_probe import probe
from engine.observe.telemetry.adapters.health_tls import Trust
from engine.observe.telemetry.probe_failures import CERTIFICATE_EXPIRED
from tests.tls_sites import NAME, Application, Authority, redirects_to_https, responds, site

FILE = {"ETag": '"65f1c2aa-267"', "Last_Modified": "Wed, 13 Mar 2024 15:13:46 GMT"}


def _service(name: str, *ports: int) -> DiscoveredService:
    return DiscoveredService(name=name, location="p", resource={}, program=name, ports=ports)


async def _probe_for(
    front: DiscoveredService, *backends: DiscoveredService
) -> DiscoveredEntryPoint:
    services = (front, *backends)
    calls = [DiscoveredCall(front.name, it.name, CallEvidence.SOCKETS) for it in backends]
    pages = await pages_of(services)
    found = choose_probe_target(services, calls, pages, ())
    assert found is not None
    return await with_proxy_warning(found, pages[found.service], services, calls)


@pytest.mark.parametrize("reads_settings", [True, False])
async def test_the_written_probe_reaches_an_https_site_and_notices_its_expiry(
    tmp_path: Path, reads_settings: bool
) -> None:
    authority = Authority(tmp_path)
    async with (
        site(Application().handle, authority.context) as secure,
        site(redirects_to_https(secure)) as plain,
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True)) as session,
    ):
        nginx = _service("nginx", plain, secure)
        if reads_settings:
            certificates = certificates_in([f"ssl_certificate {authority.site_file};"])
            nginx = replace(nginx, sites=(NAME,), certificates=certificates)
        found = await _probe_for(nginx)
        file = tmp_path / "settings.toml"
        file.write_text(new_settings_text("shop", "ask", 4400, [nginx], [], Metrics(""), found))
        written = read_settings(file)[0].probe
        assert written is not None
        request = written.url, written.host or "", Trust(written.ca_file, written.verify_tls)
        authority.issue()
        renewed = await probe(session, *request)
        authority.issue(days_left=-1)
        expired = await probe(session, *request)

    assert (written.url, written.host) == (f"https://127.0.0.1:{secure}/", f"{NAME}:{secure}")
    assert written.ca_file == (str(authority.ca_file) if reads_settings else "")
    assert written.verify_tls is reads_settings
    assert (found.warning, renewed.status, expired.reason) == ("", 200, CERTIFICATE_EXPIRED)


async def test_a_default_page_on_one_port_loses_to_the_application_on_another(
    tmp_path: Path,
) -> None:
    async with (
        site(responds(200, "Welcome to nginx", "text/html", **FILE)) as plain,
        site(Application().handle, Authority(tmp_path).context) as secure,
    ):
        found = await _probe_for(_service("nginx", plain, secure))

    assert found.url == f"https://127.0.0.1:{secure}/"


@pytest.mark.parametrize(
    ("text", "headers", "is_warned"),
    [("Shop", {}, False), ("Shop", FILE, False), ("Welcome", FILE, True), ("Welcome", {}, True)],
)
async def test_a_page_that_the_proxy_serves_by_itself_gets_a_warning(
    text: str, headers: dict[str, str], is_warned: bool
) -> None:
    async with (
        site(responds(200, text, "text/html", **headers)) as front,
        site(responds(200, "Shop")) as behind,
    ):
        found = await _probe_for(_service("nginx", front), _service("app", behind))

    assert ("may not reach the application" in found.warning) is is_warned


async def test_a_page_that_changes_with_each_request_gets_no_warning() -> None:
    numbers = itertools.count()

    async def queued(_request: web.Request) -> web.Response:
        return web.Response(text=f"queued {'ab' * next(numbers)}", content_type="text/html")

    async with site(queued) as front, site(queued) as behind:
        found = await _probe_for(_service("nginx", front), _service("app", behind))

    assert not found.warning


async def _single_page_application(request: web.Request) -> web.Response:
    if request.path == "/health":
        return web.json_response({"status": "UP"})
    return web.Response(text="<title>Shop</title>", content_type="text/html")


@pytest.mark.parametrize(("address", "in_url"), [("::1", "[::1]"), ("127.0.0.7", "127.0.0.7")])
async def test_pages_are_found_at_the_address_on_which_a_service_listens(
    address: str, in_url: str
) -> None:
    try:
        socket.create_server((address, 0), family=socket.getaddrinfo(address, 0)[0][0]).close()
    except OSError:
        pytest.skip(f"this machine has no {address}")
    async with site(_single_page_application, address=address) as port:
        services = await with_listeners([replace(_service("web", port), pid=os.getpid())])
        (web_service,) = await with_health(services)
        found = await _probe_for(web_service)

    assert web_service.health == f"http://{in_url}:{port}/health"
    assert found.url == f"http://{in_url}:{port}/"


async def test_the_html_that_every_path_returns_is_no_health_check() -> None:
    async with site(_single_page_application) as real, site(responds(200, "Shop")) as none:
        found = await with_health((_service("web", real), _service("static", none)))

    assert [it.health for it in found] == [f"http://127.0.0.1:{real}/health", ""]


@pytest.mark.parametrize(
    ("kind", "other"),
    [
        ("text/html", "<script nonce={random}></script>"),
        ("text/html", "<title>{path}</title>"),
        ("application/json", '{{"code": 404, "path": "{path}"}}'),
        ("application/json", '{{"code": 404, "request": "{random}"}}'),
    ],
)
async def test_a_catch_all_page_that_varies_is_no_health_check(kind: str, other: str) -> None:
    async def handle(request: web.Request) -> web.Response:
        if request.path == "/health":
            return web.json_response({"status": "UP"})
        text = other.format(path=request.path, random=os.urandom(16).hex())
        return web.Response(text=text, content_type=kind)

    async with site(handle) as port:
        (found,) = await with_health((_service("web", port),))

    assert found.health == f"http://127.0.0.1:{port}/health"


@pytest.mark.parametrize(("path", "status"), [("/health", 204), ("/health/", 200)])
async def test_a_health_check_without_a_body_or_behind_a_slash_is_found(
    path: str, status: int
) -> None:
    async def handle(request: web.Request) -> web.Response:
        if f"{request.path}/" == path:
            return web.Response(status=301, headers={"Location": path})
        return web.Response(status=status if request.path == path else 404)

    async with site(handle) as port:
        (found,) = await with_health((_service("web", port),))

    assert found.health == f"http://127.0.0.1:{port}{path}"


def test_an_accepted_connection_is_no_call_to_its_peer() -> None:
    listener = Socket(1, "::", 3000, listens=True, peer="", peer_port=0)
    from_proxy = Socket(2, "172.18.0.3", 3000, listens=False, peer="172.18.0.2", peer_port=40_000)
    to_database = Socket(3, "172.18.0.3", 40_001, listens=False, peer="172.18.0.4", peer_port=5432)

    assert outgoing([listener, from_proxy, to_database]) == [to_database]
