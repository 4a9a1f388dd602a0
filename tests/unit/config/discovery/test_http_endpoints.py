"""Discovery of the user-facing URL and of health checks, tested against small real servers."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable

import msgspec
import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import TestServer

from engine.config.discovery import health_and_metrics
from engine.config.discovery.health_and_metrics import query_best_prometheus
from engine.config.discovery.http_endpoints import (
    cluster_pages,
    monitoring_tools_at,
    pages_of,
    with_own_health,
)
from engine.config.discovery.monitoring_tools import MonitoringTool
from engine.config.discovery.probe_target import (
    choose_probe_target,
    for_in_cluster_engine,
    service_for_url,
)
from engine.config.discovery.table import probe_lines
from engine.observe.platforms.discovered import (
    ANY_MACHINE,
    CallEvidence,
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    ExposedAddress,
    ExposureKind,
)
from engine.observe.platforms.health_checks import COMMON_HEALTH_PATHS

Pages = dict[str, str | int]
Serve = Callable[..., Awaitable[DiscoveredService]]


@pytest.fixture
async def serve() -> AsyncIterator[Serve]:
    """Start a service with pages keyed by path. A key ``HOST/path`` applies only to that host name."""
    running: list[TestServer] = []

    async def started(
        name: str, pages: Pages, signed: str = "a", behind: str = "", **more: object
    ) -> DiscoveredService:
        async def answer(request: web.Request) -> web.Response:
            found = pages.get(
                f"{request.host.partition(':')[0]}{request.path}", pages.get(request.path, 404)
            )
            headers = {"Server": signed}
            if behind and found == 404:
                async with (
                    ClientSession() as session,
                    session.get(f"{behind}{request.path}") as passed,
                ):
                    return web.Response(
                        body=await passed.read(), status=passed.status, headers=headers
                    )
            if isinstance(found, int):
                return web.Response(status=found, headers=headers)
            if found.startswith("to "):
                return web.Response(status=302, headers=headers | {"Location": found[3:]})
            kind = "application/json" if found.startswith("{") else "text/html"
            return web.Response(text=found, headers=headers, content_type=kind)

        application = web.Application()
        application.router.add_get("/{path:.*}", answer)
        application.router.add_post("/api/v1/query", answer)
        server = TestServer(application)
        await server.start_server()
        running.append(server)
        return DiscoveredService(
            name=name, location="p", resource={}, ports=(server.port or 0,), **more
        )  # type: ignore[arg-type]

    yield started
    for server in running:
        await server.close()


def _call(caller: DiscoveredService, callee: DiscoveredService) -> DiscoveredCall:
    return DiscoveredCall(caller.name, callee.name, CallEvidence.SOCKETS)


async def _used(
    services: list[DiscoveredService], *calls: DiscoveredCall
) -> DiscoveredEntryPoint | None:
    pages = await pages_of(services)
    return choose_probe_target(
        services, calls, pages, await monitoring_tools_at(it.url for it in pages.values())
    )


def _at(service: DiscoveredService, path: str = "/", host: str = "127.0.0.1") -> str:
    return f"http://{host}:{service.ports[0]}{path}"


async def test_the_entry_point_is_the_service_that_no_other_service_calls(serve: Serve) -> None:
    api = await serve("api", {"/": "hello"})
    front = await serve("front", {"/": "to /shop", "/shop": "welcome"})
    job = DiscoveredService(name="job", location="p", resource={})
    database = DiscoveredService(
        name="db", location="p", resource={}, program="mariadbd", ports=front.ports
    )

    found = await _used([api, database, front, job], _call(front, api), _call(job, front))

    assert found == DiscoveredEntryPoint(_at(front), "front")


async def test_a_monitoring_tool_is_not_an_entry_point(serve: Serve) -> None:
    build = '{"status":"success","data":{"version":"3.1"}}'
    metrics = await serve("a-prometheus", {"/": "to /query", "/api/v1/status/buildinfo": build})
    exporter = await serve("exporter", {"/": '<a href="/metrics">Metrics</a>'})
    site = await serve("site", {"/": "hello"})

    calls = [_call(metrics, exporter), _call(metrics, site), _call(exporter, site)]

    assert await _used([metrics, exporter, site], *calls) == DiscoveredEntryPoint(_at(site), "site")


async def test_a_backend_of_a_frontend_without_a_page_is_not_an_entry_point(
    serve: Serve,
) -> None:
    api, front = await serve("api", {"/": "hello"}), await serve("front", {})

    assert await _used([api, front], _call(front, api)) is None


async def test_a_site_that_responds_only_to_its_host_name_is_probed_by_that_name(
    serve: Serve,
) -> None:
    pages: Pages = {"/": "Welcome to a new server", "localhost/": "hello"}
    site = await serve("site", pages, sites=("shop.invalid", "localhost"))

    assert await _used([site]) == DiscoveredEntryPoint(_at(site, host="localhost"), "site")


async def test_a_site_whose_name_does_not_resolve_is_probed_by_address_with_a_host_header(
    serve: Serve,
) -> None:
    pages: Pages = {"/": "Welcome to a new server", "shop.invalid/": "hello"}
    site = await serve("site", pages, sites=("shop.invalid",))

    assert await _used([site]) == DiscoveredEntryPoint(_at(site), "site", "shop.invalid")


async def test_an_api_is_the_entry_point_only_if_there_is_no_web_page(serve: Serve) -> None:
    api, site = await serve("api", {"/": '{"hello": 1}'}), await serve("site", {"/": "hello"})

    assert await _used([api, site]) == DiscoveredEntryPoint(_at(site), "site")
    assert await _used([api]) == DiscoveredEntryPoint(_at(api), "api", is_page=False)


async def test_a_backend_that_rejects_unknown_hosts_is_checked_with_the_frontends_host_name(
    serve: Serve,
) -> None:
    pages: Pages = dict.fromkeys(COMMON_HEALTH_PATHS, 400) | {"shop.invalid/health": "ok"}
    app = await serve("app", pages)
    front = await serve("front", {}, sites=("shop.invalid",))

    found = await with_own_health((app, front), [_call(front, app)])

    assert [(it.health, it.host) for it in found] == [
        (_at(app, "/health"), "shop.invalid"),
        ("", ""),
    ]


async def test_a_page_with_another_token_each_time_is_the_same_page(serve: Serve) -> None:
    pages_by_host: Pages = {"/": "<title>Shop</title> a1", "localhost/": "<title>Shop</title> b2"}
    site = await serve("site", pages_by_host, sites=("localhost",))

    assert await _used([site]) == DiscoveredEntryPoint(_at(site), "site")


async def test_a_redirect_to_another_port_is_followed(serve: Serve) -> None:
    site = await serve("site", {"/": "hello"})
    old = await serve("old", {"/": f"to {_at(site)}login?session=secret"})
    away = await serve("away", {"/": "to http://192.0.2.1/login"})

    assert await _used([old]) == DiscoveredEntryPoint(_at(site), "old")
    used = await _used([away])
    assert used is not None
    assert used.url == _at(away)
    assert "would not reach the application" in used.warning


async def test_a_health_check_forwarded_by_a_proxy_is_not_the_proxys_own(serve: Serve) -> None:
    api = await serve("api", {"/healthz": '{"up": 12.5}', "/health": "ok"}, signed="python")
    own = await serve("own", {"/health": "front is well"}, "nginx", _at(api, ""))
    none = await serve("none", {}, "nginx", _at(api, ""))
    peer = await serve("peer", {"/healthz": '{"up": 7}'}, signed="python")
    services = tuple(
        DiscoveredService(
            name=it.name, location="p", resource={}, ports=it.ports, health=_at(it, "/healthz")
        )
        for it in (api, own, none, peer)
    )

    found = await with_own_health(services, [_call(it, api) for it in (own, none, peer)])

    assert [it.health for it in found] == [
        _at(api, "/healthz"),
        _at(own, "/health"),
        "",
        _at(peer, "/healthz"),
    ]


async def test_monitoring_tools_are_recognised_by_their_responses_on_any_port(serve: Serve) -> None:
    build = '{"status":"success","data":{"version":"3.1"}}'
    metrics = await serve("m", {"/api/v1/status/buildinfo": build})
    alerts = await serve("a", {"/api/v2/status": '{"versionInfo":{"version":"0.28"}}'})
    # Like many sites, this one serves the same page for every path.
    site = await serve("s", {"/": "hello", "/api/v2/status": '{"data":"hello"}'})

    assert await monitoring_tools_at([_at(it) for it in (metrics, alerts, site)]) == {
        _at(metrics): MonitoringTool.PROMETHEUS,
        _at(alerts): MonitoringTool.ALERTMANAGER,
    }


async def test_the_prometheus_server_that_knows_the_services_is_chosen(
    serve: Serve,
) -> None:
    names = '{"data":["http_requests_total"]}'
    pages = {
        "/api/v1/label/__name__/values": names,
        "/api/v1/query": '{"data":{"result":[{"value":[0,"40"],"metric":'
        '{"__name__":"http_requests_total","job":"bookings-api"}}]}}',
    }
    known, other = await serve("m", pages), await serve("o", {"/api/v1/series": '{"data":[]}'})
    api = DiscoveredService(name="api", location="p", resource={}, aliases=("bookings-api",))

    discovery, metrics = await query_best_prometheus([_at(other), _at(known)], [api])

    assert discovery.answered
    assert (metrics.label, metrics.services) == ("job", {"api"})


async def test_a_service_that_times_out_gets_no_further_requests(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    requested_paths: list[str] = []

    async def never(request: web.Request) -> web.Response:
        requested_paths.append(request.path)
        await asyncio.Event().wait()
        return web.Response()

    application = web.Application()
    application.router.add_get("/{path:.*}", never)
    monkeypatch.setattr(health_and_metrics, "TIMEOUT_S", 0.2)
    async with TestServer(application) as server:
        slow = DiscoveredService(name="slow", location="p", resource={}, ports=(server.port or 0,))

        assert await health_and_metrics.with_health((slow,)) == (slow,)

    assert requested_paths == ["/healthz"]


# --- a cluster --------------------------------------------------------------------------------------


def _behind(
    service: DiscoveredService, *addresses: ExposedAddress, program: str = ""
) -> DiscoveredService:
    """Return the service as Kubernetes discovery reports it: reachable only at ``addresses``."""
    return msgspec.structs.replace(service, ports=(), addresses=addresses, program=program)


async def _used_there(
    services: list[DiscoveredService], *calls: DiscoveredCall
) -> DiscoveredEntryPoint | None:
    return choose_probe_target(services, calls, await cluster_pages(services), ())


def _inside(name: str) -> ExposedAddress:
    return ExposedAddress(f"http://{name}.shop.svc/", ExposureKind.CLUSTER_INTERNAL)


async def test_the_entry_point_of_a_cluster_is_the_service_with_an_ingress(serve: Serve) -> None:
    page = await serve("web", {"/": "hello"})
    web = _behind(page, ExposedAddress(_at(page), ExposureKind.INGRESS), _inside("web"))
    worker = _behind(await serve("worker", {}), _inside("worker"))
    prometheus = _behind(await serve("prometheus", {}), _inside("p"), program="prometheus")

    found = await _used_there(
        [prometheus, worker, web], _call(worker, web), _call(prometheus, worker)
    )

    assert found == DiscoveredEntryPoint(_at(page), "web", internal_url="http://web.shop.svc/")
    assert list(probe_lines(found)) == [f"[probe] monitors {_at(page)}, which web serves"]


async def test_an_api_behind_an_ingress_is_probed_at_its_kubernetes_probe_path(
    serve: Serve,
) -> None:
    page = await serve("api", {"/healthz": "ok"})
    pages = [ExposedAddress(_at(page, it), ExposureKind.INGRESS) for it in ("/", "/healthz")]

    found = await _used_there([_behind(page, *pages, _inside("api"))])

    assert found is not None
    assert (found.url, found.is_page) == (_at(page, "/healthz"), False)


async def test_a_cluster_internal_entry_point_is_reported_and_monitored_from_inside(
    serve: Serve,
) -> None:
    web, api = [_behind(await serve(it, {}), _inside(it)) for it in ("web", "api")]

    found = await _used_there([api, web], _call(web, api))

    assert found is not None
    assert (found.service, found.is_reached) == ("web", False)
    (line,) = probe_lines(found)
    assert line.startswith("web is reachable only inside its cluster, at http://web.shop.svc/: ")
    assert for_in_cluster_engine(found) == DiscoveredEntryPoint(
        "http://web.shop.svc/", "web", internal_url="http://web.shop.svc/"
    )


async def test_a_node_port_service_is_preferred_to_one_without_callers(
    serve: Serve,
) -> None:
    page = await serve("web", {"/": "hello"})
    api, zoo = [
        DiscoveredService(name=it, location="p", resource={}, addresses=(_inside(it),))
        for it in ("api", "zoo")
    ]
    by_node = _behind(page, ExposedAddress(_at(page), ExposureKind.NODE), _inside("web"))
    # If nodes cannot be read, a service has only its cluster DNS name, which is not requested from
    # outside.
    unread = _behind(
        page,
        ExposedAddress(_at(page), ExposureKind.NODE),
        ExposedAddress(_at(page), ExposureKind.CLUSTER_INTERNAL),
    )

    for front, is_reached in ((by_node, True), (unread, False)):
        found = await _used_there([api, front, zoo], _call(zoo, front))

        assert found is not None
        assert (found.service, found.is_reached) == ("web", is_reached)


@pytest.mark.parametrize(
    ("url", "host", "service"),
    [
        ("http://10.0.0.12/", "", "web"),
        ("http://10.0.0.12:8080/shop", "", "web"),
        ("http://web.shop.svc.cluster.local/", "", "web"),
        ("http://192.168.1.5:30080/", "", "web"),
        ("https://shop.example/", "", "web"),
        ("https://shop.example/api/orders", "", "api"),
        ("http://203.0.113.7/api", "shop.example", "api"),
        ("http://localhost:8001/", "", "old"),
        ("http://www.example/", "", "old"),
        ("tcp://10.0.0.13:5432", "", ""),
        ("https://elsewhere.example/", "", ""),
    ],
)
def test_a_url_is_attributed_to_the_service_that_listens_at_its_address(
    url: str, host: str, service: str
) -> None:
    def led(*paths: str) -> tuple[ExposedAddress, ...]:
        by_name = (
            ExposedAddress(f"https://shop.example{it}", ExposureKind.INGRESS) for it in paths
        )
        return (
            *by_name,
            *(
                ExposedAddress(f"http://203.0.113.7{it}", ExposureKind.INGRESS, "shop.example")
                for it in paths
            ),
        )

    web = DiscoveredService(
        name="web",
        location="kubernetes shop",
        resource={},
        hosts=("web", "web.shop"),
        addresses=led("/"),
        leading=(("10.0.0.12", 0), (ANY_MACHINE, 30080)),
    )
    api = DiscoveredService(
        name="api", location="kubernetes shop", resource={}, addresses=led("/api")
    )
    old = DiscoveredService(
        name="old", location="systemd", resource={}, ports=(8001,), sites=("www.example",)
    )

    assert service_for_url(url, host, [old, api, web]) == service


async def test_an_unreachable_address_is_reported_but_not_monitored(serve: Serve) -> None:
    down = await serve("web", {"/": 503})
    address = ExposedAddress(_at(down), ExposureKind.BALANCER)

    found = await _used_there([_behind(down, address, _inside("web"))])

    assert found is not None
    assert (found.url, found.is_reached) == (_at(down), False)
    (line,) = probe_lines(found)
    assert line.startswith(f"web serves {_at(down)}, but does not respond to this machine: ")


async def test_an_in_cluster_engine_probes_a_local_only_url_by_its_cluster_name() -> None:
    here = DiscoveredEntryPoint(
        "http://localhost:8080/", "web", internal_url="http://web.shop.svc/"
    )
    public = DiscoveredEntryPoint(
        "http://shop.example/", "web", internal_url="http://web.shop.svc/"
    )

    assert for_in_cluster_engine(here).url == "http://web.shop.svc/"
    assert for_in_cluster_engine(public) == public
