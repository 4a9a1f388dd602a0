"""A single inspection tests applications without a proxy, stopped proxies and each hop of a path."""

import errno
import os
import socket
import subprocess
import sys
import time
from contextlib import closing

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.inspection import decide_inspection
from engine.core.codec import Malformed
from engine.observe.checks.model import CheckReport
from engine.observe.checks.sites.read.probes import probe_page
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.platforms.discovered import DiscoveredService
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.container_records import (
    ContainerRecord,
    ContainerState,
    NetworkLink,
)
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk import listeners
from engine.observe.walk.container_services import with_records
from engine.observe.walk.further_faults import with_further_faults
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.model import Walk, WalkedService
from engine.observe.walk.read import stopped_proxies
from engine.observe.walk.read.platforms import Platforms, WalkPlatform
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.walker import walk_site
from engine.server import inspection
from engine.server.walks import inspected_walks
from tests.unit.checks.sites import test_real_verdicts
from tests.unit.checks.sites.test_real_verdicts import FRONT, Application, reply
from tests.unit.topology.test_proxy_config import MAIN, read

server = test_real_verdicts.server
OWN = (os.getpid(),)


def unused_address():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return Address(*free.getsockname())


@pytest.fixture
def app():
    with closing(Application()) as it:
        it.address = Address("127.0.0.1", it.server_port)
        yield it


@pytest.fixture
def installed(monkeypatch):
    """The stopped services that the machine's manager could start."""
    found = []

    class Manager(WalkPlatform):
        def installed(self, names):
            return [it for it in found if it.name in names]

    platforms = Platforms()
    platforms.all = [Manager({})]
    monkeypatch.setattr(stopped_proxies, "Platforms", lambda: platforms)
    monkeypatch.setattr(stopped_proxies, "all_pids", tuple)
    return found


@pytest.fixture
def inspect(app, installed, monkeypatch):
    def run(target="", *others, is_http=True, settings=(), **fields):
        port = app.address.port
        found = DiscoveredService(
            name="api", location="", resource={}, ports=(port,), http_ports=(port,) * is_http
        )
        monkeypatch.setattr(inspected_walks, "with_http_ports", lambda *_: [found])
        api = WalkedService(name="api", pids=OWN, listeners=(app.address,), **fields)
        services = {it.name: it for it in (api, *others)}
        report = CheckReport(at_ms=0)
        walks = inspected_walks.InspectedWalks([found], services, report, settings, (), (), set())
        return list(walks.run(target))

    return run


@pytest.mark.parametrize(
    ("response", "states"),
    [
        (reply(), []),
        (reply(404), []),
        (reply(500), ["down"]),
        (reply(body=b""), ["unknown"]),
        (b"SSH-2.0-x\r\n", []),
    ],
    ids=["page", "no front page", "error", "empty", "no HTTP"],
)
def test_an_application_without_a_proxy_gets_a_request(inspect, app, response, states):
    app.pages["/"] = response
    assert [it.state for it in inspect()] == states
    assert app.probed == {"/"}


def test_a_port_gets_no_request_without_a_sign_of_http_or_against_the_settings(inspect, app):
    inspect(is_http=False)
    inspect(str(app.address), is_http=False)
    inspect(f"http://{app.address}", is_http=False, is_store=True)
    inspect(f"{app.address}/orders", is_http=False, is_store=True)
    inspect(settings=[SiteConfig("*", ())])
    assert app.probed == set()


def test_an_empty_front_page_is_normal_if_visitors_use_other_routes(inspect, app):
    app.pages["/"] = reply(body=b"")
    assert inspect(served_routes={"": frozenset({"GET /orders"})}) == []


def test_a_data_store_without_a_manager_gets_no_request(inspect):
    script = """import socket
open("/proc/self/comm", "w").write("redis-server")
link = socket.create_server(("127.0.0.1", 0)); print(link.getsockname()[1], flush=True); input()
link.setblocking(False)
try: print(link.accept()[0].recv(99).decode())
except BlockingIOError: print()"""
    options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-Sc", script], **options) as store:
        [walk] = inspect(f"http://localhost:{store.stdout.readline().strip()}")
        assert (walk.target, store.communicate("\n")[0]) == (f"redis-server-{store.pid}", "\n")


def test_a_port_that_the_map_lacks_belongs_to_the_service_of_its_process(inspect):
    with closing(Application()) as other:
        other.pages["/"] = reply()
        [walk] = inspect(f"http://localhost:{other.server_port}/")
    assert walk.target == "api"


@pytest.mark.parametrize("scheme", ["http://", ""])
def test_the_url_of_any_local_service_is_requested_without_its_query(inspect, app, scheme):
    app.pages["/orders"] = reply(503)
    [walk] = inspect(f"{scheme}localhost:{app.address.port}/orders?key=1", is_http=False)
    assert (walk.target, walk.state, app.probed) == ("api", "down", {"/orders"})


def test_a_url_on_a_closed_port_is_down_and_one_of_another_machine_is_refused(inspect):
    [walk] = inspect(f"http://{unused_address()}/")
    assert (walk.state, walk.cause.check) == ("down", "walk.no_listener")
    with pytest.raises(Malformed):
        inspect("http://b.test:8000/")


def test_a_slow_application_has_the_addresses_in_its_settings_tested(inspect, app, monkeypatch):
    monkeypatch.setattr(listeners, "SLOW_MS", 50)
    app.pages["/"] = lambda _: time.sleep(0.06) or reply()
    with socket.create_server(("127.0.0.1", 0)) as link:
        address = Address(*link.getsockname())
        cache = WalkedService(name="cache", pids=OWN, is_store=True, listeners=(address,))
        [walk] = inspect("api", cache, calls=(Address("127.0.0.9"),))
    assert (walk.state, walk.cause.object.name) == ("unknown", f"127.0.0.9:{address.port}")
    assert f"cache listens on {address}" in walk.cause.summary


@pytest.mark.parametrize(
    ("site", "log_age_s", "states"),
    [
        ("server_name a.test;", 60, ["down"]),
        ("", 60, ["down"]),
        ("server_name own.test;", None, ["down"]),
        ("location / { proxy_pass http://APP; }", None, ["down"]),
        ("server_name a.test;", None, ["unknown"]),
        ("server_name own.test; location / { proxy_pass http://APP; }", 10**6, ["unknown"]),
        ("location / { proxy_pass http://127.0.0.1:1; }", None, []),
        ("", None, []),
        ("listen APP; server_name own.test;", 60, []),
    ],
    ids=["visited", "visited without a name", "name leads here", "hidden backend", "old name", "long idle", "sample backend", "sample site", "replaced"],
)  # fmt: skip
def test_a_disabled_proxy_is_an_outage_only_with_a_sign_of_use(
    inspect, app, installed, tmp_path, monkeypatch, site, log_age_s, states
):
    if log_age_s is not None:
        (log := tmp_path / "access.log").write_text("a visit")
        os.utime(log, (0, time.time() - log_age_s))
        site += f" access_log {log};"
    site = f"listen {unused_address().port}; {site.replace('APP', str(app.address))}"
    config = read(tmp_path, {MAIN: f"http {{ server {{ {site} }} }}"})
    monkeypatch.setattr(stopped_proxies, "read_config", lambda *_: config)
    monkeypatch.setattr(LocalSystem, "resolve", lambda *it: ("127.0.0.1",) * (it[2] != "a.test"))
    installed.append(WalkedService(name="nginx", is_running=False, was_stopped=True))
    assert [it.state for it in inspect()] == states
    if "a.test" in site:
        assert [it.cause.check for it in inspect("https://a.test/")] == ["walk.stopped"]


def test_each_fault_on_a_path_is_a_cause(app):
    app.pages["/"] = reply(500)
    login, backend = unused_address(), unused_address()
    route = Route("/", RouteKind.UPSTREAM, (backend,), ("shop",), login_servers=(login,))
    site = Site("a.test", "proxy", ("a.test",), app.address, routes=(route,))
    stopped = (
        WalkedService(name=name, is_running=False, was_stopped=True, listeners=(at,))
        for name, at in (("login", login), ("shop", backend))
    )
    services = {it.name: it for it in (WalkedService(name="proxy", pids=OWN), *stopped)}
    page, system = PageTarget(site, "/", route), LocalSystem(services, 60)
    walk = with_further_faults(walk_site(page, services, system), page, services, system)
    assert [it.object.name for it in (walk.cause, *walk.further)] == ["login", "shop"]
    findings = tuple(inspection._walk_findings([walk], ()))
    report = CheckReport(at_ms=10**6, findings=findings, system_map=SystemMap(sites=(site,)))
    causes = decide_inspection(report, [walk], ())
    assert {it.service: it.explains for it in causes} == {"login": ("a.test",), "shop": ("a.test",)}


@pytest.mark.parametrize(
    ("program", "file", "text"),
    [
        ("nginx", MAIN, "http { server { auth_request /a; location = /a { internal; proxy_pass http://sso:1; } location / { proxy_pass http://b; } } }"),
        ("caddy", "etc/caddy/Caddyfile", "a.test {\n forward_auth sso:1 {\n uri /a\n }\n reverse_proxy b\n}"),
    ],
    ids=["nginx", "caddy"],
)  # fmt: skip
def test_the_login_server_of_a_route_is_read(tmp_path, program, file, text):
    routes = (at for it in read(tmp_path, {file: text}, program).hosts for at in it.locations)
    front = next(it for it in routes if it.path == "/" and it.upstreams)
    assert front.login_servers == (Address("sso", 1),)


@pytest.mark.parametrize(
    ("other", "rules", "state"),
    [
        ("www.club.test", "return 302 http://club.test:PORT/;", "down"),
        ("new.test", "location / { proxy_pass OTHER; }", "down"),
        ("new.test", "location / { return 200 moved; }", "up"),
    ],
)
def test_a_redirect_loop_through_another_name_is_an_outage(server, other, rules, state):
    second = f"}} server {{ listen 127.0.0.1:PORT; server_name {other}; {rules}"
    server.start(FRONT + second)
    server.app.pages["/"] = reply(301, Location=f"http://{other}:{server.port}/")
    server.other.pages["/"] = reply(301, Location=f"http://club.test:{server.port}/")
    assert server.walked().state == state


@pytest.mark.parametrize("location", ["https://a.test:{port}/", "http://a.test/"])
def test_a_loop_that_changes_the_scheme_or_the_port_may_end_at_another_server(app, location):
    app.pages["/"] = reply(301, Location=location.format(port=app.address.port))
    route = Route("/", RouteKind.UPSTREAM)
    site = Site("a.test", "proxy", ("a.test",), app.address, routes=(route,))
    result = probe_page(PageTarget(site, "/", route), 0, 60)
    assert (result.is_unusable, result.is_failure) == (True, False)


@pytest.mark.parametrize(
    ("kind", "logged", "served", "expected"),
    [
        (RouteKind.UPSTREAM, "ValueError: no template", "GET /", ("down", True)),
        (RouteKind.UPSTREAM, "", "GET /", ("unknown", True)),
        (RouteKind.UPSTREAM, "", "GET /orders", ("unknown", False)),
        (RouteKind.FILES, "", "GET /", ("unknown", False)),
    ],
)
def test_an_empty_page_is_an_outage_only_with_a_logged_error(
    app, tmp_path, kind, logged, served, expected
):
    (log := tmp_path / "shop.log").touch()
    app.pages["/"] = lambda _: log.write_text(f"{logged}\n") and reply(body=b"")
    route = Route("/", kind, (app.address,) * (kind is RouteKind.UPSTREAM), ("shop",))
    page = PageTarget(Site("a.test", "proxy", (), app.address, routes=(route,)), "/", route)
    services = {
        "proxy": WalkedService(name="proxy", pids=OWN, served_routes={"a.test": {served}}),
        "shop": WalkedService(name="shop", pids=OWN, log_files=(str(log),)),
    }
    walk = walk_site(page, services, LocalSystem(services, 60), has_history=False)
    assert (walk.state, walk.cause is not None) == expected


@pytest.mark.parametrize(
    ("owner_id", "is_shared", "expected"),
    [("t1", False, ("client", "walk.listener")), ("t2", False, ("client", "walk.network")), ("t1", True, None)],
    ids=["restarted", "created again", "shared"],
)  # fmt: skip
def test_a_container_in_the_former_network_of_another_is_the_cause(owner_id, is_shared, expected):
    class System(LocalSystem):
        def shares_network(self, pid, other_pid):
            return is_shared

        def listeners_in(self, pid):
            return [Address("::", 81)] * (is_shared or pid == 2)

    networks = {"back": NetworkLink("10.0.0.2")}
    tunnel = ContainerRecord(name="tunnel", id=owner_id, project="p", pid=1, created_s=9)
    client = ContainerRecord(name="client", id="c", project="p", pid=2, network_owner="t1")
    records = (replace(tunnel, networks=networks), client)
    named = (WalkedService(name=it.name, container_key=it.name) for it in records)
    services = {it.name: with_records(it, records, 0) for it in named}
    services["proxy"] = WalkedService(name="proxy")
    inquiry = Inquiry(services, System(services, 1), Symptom(is_failing=True))
    cause = inquiry.containers.why_unreachable("proxy", Address("10.0.0.2", 81))
    assert (cause and (cause.services[0], cause.check)) == expected


@pytest.mark.parametrize("web_state", [ContainerState.RUNNING, ContainerState.STOPPED])
def test_a_broken_container_neither_blames_a_healthy_callee_nor_hides_a_stopped_one(web_state):
    class System(LocalSystem):
        def shares_network(self, pid, other_pid):
            return False

        def listeners_in(self, pid):
            return [Address("::", 81)]

        def connect(self, caller, address):
            return errno.ENETUNREACH

        def firewall(self, caller, address):
            return None

    def record(name, number, **fields):
        networks = {"back": NetworkLink(f"10.0.0.{number}")}
        return ContainerRecord(name=name, id=name, project="p", networks=networks, **fields)

    calls = (Address("10.0.0.3", 81), Address("10.0.0.4", 81))
    records = (
        record("vpn", 2),
        record("cache", 3),
        record("db", 4, state=ContainerState.STOPPED),
        ContainerRecord(name="web", id="web", project="p", network_owner="vpn", state=web_state),
    )
    named = (WalkedService(name=it.name, container_key=it.name) for it in records)
    services = {it.name: with_records(it, records, 0) for it in named}
    services["web"] = replace(services["web"], calls=calls)
    walk = Walk("web", Availability.DOWN, "", is_site=False)
    walk = with_further_faults(walk, None, services, System(services, 1))
    assert [it.services[0] for it in walk.further] == ["web", "db"]
