"""Discovery sends HTTP only where it is known to be spoken, and leaves private routes alone."""

import aiohttp
import pytest
from aiohttp import web
from msgspec.structs import replace

from engine.config.discovery.health_and_metrics import with_health
from engine.config.discovery.http_endpoints import pages_of
from engine.config.discovery.http_evidence import ServiceTexts, may_request, with_known_http
from engine.core.redacted_fields import redact_fields
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.telemetry.adapters.health_probe import probe
from engine.observe.topology.model import Route, Site
from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.model import Address, Binding, Location, RouteKind, VirtualHost
from engine.observe.topology.reachable import is_private_url
from tests.tls_sites import site

APP = DiscoveredService(name="app", location="p", resource={}, ports=(7000,))
AT_APP = (Address("127.0.0.1", 7000),)


def proxy(*locations, port=81):
    host = VirtualHost(bindings=(Binding("", port),), locations=locations)
    return replace(APP, name="edge", ports=(port,), virtual_hosts=(host,))


@pytest.mark.parametrize(
    ("field", "text", "is_http"),
    [
        ("command", "/srv/env/bin/python /srv/env/bin/gunicorn shop.wsgi", True),
        ("command", "uwsgi --http :7000", True),
        ("command", "uwsgi --socket :7000", False),
        ("command", "php8.2 -s 127.0.0.1:7000", True),
        ("settings", "http_port=7000", True),
        ("settings", "aspnetcore_urls=http://+:7000", True),
        ("settings", "port=7000\nforward=http://archive.example.org:7000", False),
        ("code", "require('node:http').createserver(reply)", True),
        ("code", "require('net').createserver(store); require('http').get(url)", False),
        ("code", "import socketserver, http.client", False),
        ("log", "tomcat started on port 7000 (http)", True),
        ("log", '10.0.0.9 "get /cart http/1.1" 200 512', True),
        ("log", "listening on 7000, forwarding to http://localhost:8086", False),
    ],
)
def test_a_port_needs_a_sign_of_http(field, text, is_http):
    texts = {"app": ServiceTexts((7000,), **{field: text})}
    assert with_known_http(APP, [APP], texts).web_ports == (7000,) * is_http


def test_of_several_ports_only_the_named_one_counts():
    app = replace(APP, ports=(7000, 2003))
    texts = {"app": ServiceTexts(app.ports, "gunicorn", log="listening at: http://0.0.0.0:7000")}
    assert with_known_http(app, [app], texts).web_ports == (7000,)


def test_a_container_is_named_by_its_inner_port():
    app = replace(APP, hosts=("app",), inner_ports={7000: 3000})
    texts = {"other": ServiceTexts(settings="api=http://app:3000")}
    assert with_known_http(app, [app], texts).web_ports == (7000,)


@pytest.mark.parametrize(
    ("path", "options", "permitted"),
    [
        ("/", {"protocol": "http"}, ["/", "/health"]),
        ("/api/", {"protocol": "http"}, ["/health"]),
        ("/jobs/", {"protocol": "http", "health_path": "/health"}, ["/health"]),
        ("/jobs/", {"protocol": "http"}, []),
        ("~ ^/jobs/", {"protocol": "http"}, []),
        ("/api/", {"protocol": "http", "is_restricted": True}, []),
        ("/", {"protocol": "fastcgi"}, []),
    ],
)
def test_the_route_decides_what_its_backend_is_asked(path, options, permitted):
    edge = proxy(Location(path, RouteKind.UPSTREAM, AT_APP, **options))
    app = with_known_http(APP, [APP, edge], {})
    paths = ("/", "/health")
    assert [it for it in paths if may_request([app], f"http://127.0.0.1:7000{it}", "")] == permitted


@pytest.mark.parametrize(
    ("options", "is_followed"),
    [
        ({"upstreams": AT_APP}, True),
        ({"upstreams": AT_APP, "is_restricted": True}, False),
        ({"upstreams": (Address("pay.example.com", 443),)}, False),
        ({"upstreams": ()}, False),
    ],
)
async def test_no_redirect_leads_discovery_or_the_probe_to_a_private_route(options, is_followed):
    received = []

    async def handle(request):
        received.append(request.path)
        return web.Response(
            status=302 if request.path == "/" else 200, headers={"Location": "/a/b"}
        )

    async with site(handle) as port, aiohttp.ClientSession() as session:
        await pages_of([proxy(Location("/a/", RouteKind.UPSTREAM, **options), port=port)])
        callees = tuple(map(str, options["upstreams"]))
        routes = (Route("/a/", RouteKind.UPSTREAM, callees=callees, **options),)
        mapped = Site("s", "edge", address=Address("127.0.0.1", port), routes=routes)
        result = await probe(session, f"http://127.0.0.1:{port}/", sites=[mapped])
    assert received.count("/a/b") == 2 * is_followed
    assert bool(result.warning) is not is_followed


async def test_an_unknown_port_receives_nothing():
    received = []

    async def handle(request):
        received.append(request.path)
        return web.Response()

    async with site(handle) as port:
        unknown = with_known_http(replace(APP, ports=(port,)), [], {})
        assert await with_health((unknown,)) == (unknown,)
        assert await pages_of([unknown]) == {}
    assert received == []


@pytest.mark.parametrize("form", ["{}", "= {}", "~ ^{}$"])
def test_a_route_stays_private_on_a_map_whose_secrets_are_masked(form):
    path = "/hook/" + "5e0c7a19" * 4
    route = Route(form.format(path), RouteKind.UPSTREAM, AT_APP, is_restricted=True)
    sites = redact_fields([Site("a.test", "edge", ("a.test",), routes=(route,))])
    assert is_private_url(sites, f"http://a.test{path}")
    assert not is_private_url(sites, "http://a.test/hook/help")


@pytest.mark.parametrize("audience", Audience)
@pytest.mark.parametrize("target", ["81/", "81/health", "7000/", "7000/health"])
def test_a_front_page_for_the_server_itself_and_its_backend_get_no_request(audience, target):
    edge = proxy(Location("/", RouteKind.UPSTREAM, AT_APP, is_restricted=True, audience=audience))
    services = [with_known_http(it, [APP, edge], {}) for it in (APP, edge)]
    assert may_request(services, f"http://127.0.0.1:{target}", "") is (
        audience is not Audience.LOOPBACK
    )
