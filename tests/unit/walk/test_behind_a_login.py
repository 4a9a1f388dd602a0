"""A probe that does not take a visitor's way proves nothing about the visitors."""

import os
import time

import pytest

from engine.observe.checks.model import CheckReport
from engine.observe.checks.sites.collectors import ProbedSite, SiteCollector
from engine.observe.checks.sites.history import ProbeHistory, ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.sites.visitors import proven_ms
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.model import Response, WalkedService
from engine.observe.walk.read.system import LocalSystem
from engine.server.walks.machine_walks import run_walks
from tests.unit.walk import test_walks
from tests.unit.walk.test_beyond_the_probe import requests
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark
BYPASSED = ProbeResult("HTTP 200 behind the proxy's login", is_complete=True, status=401)
NGINX = (
    '[crit] 7#7: *1 open() "{}" failed (13: Permission denied), client: 192.0.2.9, '
    'server: a.test, request: "GET / HTTP/1.1"'
)
APACHE = "[authn_file:error] (13)Permission denied: AH01620: Could not open password file: {}"


@pytest.fixture
def host(machine):  # noqa: F811
    machine.log.write_text("")
    return machine


def walked(host, failures=4, served_ms=19_000, names=("a.test",), logged_s=3_600, **traits):
    route = Route("/", RouteKind.UPSTREAM, (host.upstream,), ("app",), **traits)
    site = Site("a.test", "proxy", names, Address(*host.proxy.server_address), routes=(route,))
    host.status = 401 if route.needs_login else 200
    page, probes = PageTarget(site, "/", route), SiteCollector()
    result = ProbeResult("HTTP 200", is_complete=True, status=host.status)
    proven = {"/": proven_ms(page, ProbeHistory(result=result, served_ms=served_ms))}
    probes.probed = {"a.test": ProbedSite(page, result, (), ("/",), proven)}
    health = (SiteHealth("a.test", Availability.UP),)
    report = CheckReport(at_ms=20_000, system_map=SystemMap(sites=(site,)), sites=health)
    services = {
        "proxy": WalkedService(name="proxy", pids=(host.pid,), log_files=(str(host.log),)),
        "app": WalkedService(name="app", pids=(host.pid,), listeners=(host.upstream,)),
    }
    os.utime(host.log, (time.time() + logged_s,) * 2)  # The lines stay recent on a slow machine.
    visits = requests(*[("GET /", 500)] * failures)
    [walk] = run_walks("a.test", services, report, (), visits, collectors=[probes])
    return walk


@pytest.mark.parametrize("line", [NGINX, APACHE])
def test_an_unreadable_password_file_is_the_proxys_fault_until_it_is_repaired(host, line):
    (users := host.directory / "users").touch(0o600)
    host.log.write_text(line.format(users) + "\n")
    walk = walked(host, needs_login=True)
    assert (walk.state, walk.cause.is_confirmed) == (Availability.DOWN, True)
    assert walk.cause.summary.startswith(f"proxy runs as nobody and cannot read {users}")
    assert walk.cause.route == "GET /"
    users.chmod(0o644)
    walk = walked(host, needs_login=True)
    assert walk.state is Availability.UNKNOWN
    assert walk.cause.summary.endswith("can read that file now.")


def test_only_a_later_probe_on_the_visitors_way_ends_their_failures(host):
    assert walked(host).state is Availability.UP
    for case in ({"served_ms": 9_000}, {"is_cached": True}, {"needs_login": True}):
        assert "the last visits failed (4 requests" in walked(host, **case).summary


def test_a_site_is_down_if_only_the_probe_reaches_the_backend_behind_its_login(host, monkeypatch):
    assert walked(host, 0, needs_login=True).state is Availability.UP
    (host.directory / "run").chmod(0o700)
    monkeypatch.setattr(LocalSystem, "request", lambda *_: Response(BYPASSED, {}, {}))
    walk = walked(host, 0, needs_login=True)
    assert walk.summary == "a.test is down (proxy cannot reach the backend behind its login)"
    assert walk.cause.is_confirmed
    assert walk.cause.object.name == str(host.directory / "run")


@pytest.mark.parametrize(("server", "is_down"), [("a.test", True), ("b.test", False)])
def test_the_error_log_shows_failed_logins_that_a_shared_access_log_hides(host, server, is_down):
    (users := host.directory / "users").touch(0o600)
    host.log.write_text(NGINX.format(users).replace("a.test", server) + "\n")
    walk = walked(host, 0, needs_login=True)
    assert (walk.state is Availability.DOWN) is is_down
    assert (walk.cause and walk.cause.route) == ("GET /" if is_down else None)


@pytest.mark.parametrize(("server", "is_down"), [("_", True), ("", True), ("b.test", False)])
def test_a_site_without_a_name_does_not_get_the_error_of_a_named_one(host, server, is_down):
    (users := host.directory / "users").touch(0o600)
    host.log.write_text(NGINX.format(users).replace("a.test", server) + "\n")
    assert (walked(host, 0, names=(), needs_login=True).state is Availability.DOWN) is is_down


def test_an_error_from_before_the_proxy_loaded_its_configuration_is_over(host):
    line = NGINX.replace("13: Permission denied", "2: No such file or directory")
    host.log.write_text(line.format("/etc/absent-directory/users") + "\n")
    assert walked(host, 0, needs_login=True).state is Availability.DOWN
    age_s = LocalSystem({"it": WalkedService(name="it", pids=(host.pid,))}, 60).uptime_s("it")
    assert walked(host, 0, logged_s=-age_s - 30, needs_login=True).state is Availability.UP
