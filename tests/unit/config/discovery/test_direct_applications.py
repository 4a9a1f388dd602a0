"""An application that visitors reach without a proxy is checked by its front page."""

import os
import socket

import pytest
from msgspec.structs import replace

from engine.config.discovery.http_endpoints import pages_of
from engine.config.discovery.http_evidence import ServiceTexts, with_known_http
from engine.config.discovery.listeners import with_listeners
from engine.config.discovery.probe_target import with_front_page_check
from engine.observe.topology.proxy.model import Address, Location, RouteKind
from tests.tls_sites import responds, site
from tests.unit.config.discovery.test_http_evidence import APP, proxy

PAGE = "<html><head><title>Reports</title></head><body>12 tables</body></html>"


async def health_of(handler, *, is_public=True, is_proxied=False, **fields):
    async with site(handler) as port:
        app = replace(APP, ports=(port,), public_ports=(port,) * is_public, **fields)
        route = Location("/", RouteKind.UPSTREAM, (Address("127.0.0.1", port),))
        others = [proxy(route)] * is_proxied
        app = with_known_http(app, [app, *others], {"app": ServiceTexts((port,), "gunicorn")})
        found = with_front_page_check(app, (await pages_of([app])).get("app"))
    return found.health.replace(str(port), "PORT")


async def test_the_front_page_becomes_the_health_check():
    assert await health_of(responds(text=PAGE)) == "http://127.0.0.1:PORT/"


@pytest.mark.parametrize(
    ("handler", "options"),
    [
        (responds(text="deployed"), {}),
        (responds(text=PAGE, kind="text/plain"), {}),
        (responds(500, PAGE), {}),
        (responds(text=PAGE), {"is_public": False}),
        (responds(text=PAGE), {"is_proxied": True}),
        (responds(text=PAGE), {"has_health_check": True}),
    ],
)
async def test_a_hook_a_private_port_and_a_checked_application_get_no_further_requests(
    handler, options
):
    assert await health_of(handler, **options) == ""


async def test_a_page_behind_a_redirect_is_no_health_check():
    async def handler(request):
        reply = responds(302, location="/login") if request.path == "/" else responds(text=PAGE)
        return await reply(request)

    assert await health_of(handler) == ""


async def test_a_real_health_check_stays():
    assert await health_of(responds(text=PAGE), health="http://a/ping") == "http://a/ping"


@pytest.mark.parametrize(("address", "is_public"), [("", True), ("127.0.0.1", False)])
async def test_only_a_port_beyond_loopback_is_public(address, is_public):
    with socket.create_server((address, 0)) as server:
        port = server.getsockname()[1]
        [found] = await with_listeners([replace(APP, pid=os.getpid(), ports=(port,))])
    assert found.public_ports == (port,) * is_public
