"""Faults that the probed page does not meet: failed visits, lost sockets, locks and names."""

import fcntl
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.observe.checks.model import CheckReport
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.traffic.request_samples import LoggedRequest, RequestSample
from engine.observe.topology.health import Availability, SiteHealth
from engine.observe.topology.model import Route, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.walk.errors import decisive_error
from engine.observe.walk.inquiry import Inquiry, Symptom
from engine.observe.walk.log_times import dated
from engine.observe.walk.logged_failures import logged_failures
from engine.observe.walk.model import FailedVisits, WalkedService
from engine.observe.walk.printing import walk_lines, without_quotes
from engine.observe.walk.read.changes import changed_files
from engine.observe.walk.read.holders import awaited_lock
from engine.observe.walk.read.managers import failed_managers
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.visits import failed_visits
from engine.observe.walk.walker import walk_service, walk_site
from engine.server.walks.machine_walks import run_walks
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark
OUTAGE = FailedVisits(9, "GET /search", 500, 250, is_outage=True)


@pytest.fixture
def host(machine):  # noqa: F811
    machine.status = 200
    return machine


def requests(*rows):
    samples = (
        RequestSample(at, 1_000 * at, "GET", route, status, 5, "", status >= 500, False)
        for at, (route, status) in enumerate(rows, 10)
    )
    return [LoggedRequest("proxy", "app", it) for it in samples]


def test_a_few_failures_of_a_route_that_worked_are_an_outage():
    failing = [("GET /a", 200), ("GET /", 200), *[("GET /a", 500)] * 3]
    visits = failed_visits(requests(*failing), 20_000)
    assert (visits.route, visits.services, visits.is_outage) == ("GET /a", ("app",), True)
    assert not failed_visits(requests(*failing[1:]), 20_000).is_outage
    assert failed_visits(requests(*failing, ("GET /a", 200)), 20_000) is None
    assert failed_visits(requests(*failing), 600_000) is None


def test_an_outage_is_over_once_a_page_that_failed_with_it_is_served():
    rows = requests(("GET /a", 200), *[("GET /a", 502)] * 3, ("GET /", 502))
    assert failed_visits(rows, 20_000).is_outage
    assert failed_visits(rows, 20_000, working=["GET /"]) is None


def test_the_error_of_failed_visits_is_tested_although_the_front_page_works(host):
    index = host.directory / "index"
    index.touch(0o600)
    host.log.write_text(f"SearchError: Permission denied: '{index}'\n")
    walk = host.walk(visits=OUTAGE)
    assert walk.summary == "a.test fails for visitors (9 requests, such as GET /search: HTTP 500)"
    assert (walk.cause.is_confirmed, walk.cause.object.name) == (True, str(index))
    index.chmod(0o644)
    walk = host.walk(visits=OUTAGE)
    assert (walk.state, walk.cause.is_confirmed) == (Availability.DOWN, False)


def test_without_failed_visits_only_a_new_problem_counts(host, monkeypatch):
    page = host.directory / "page.php"
    page.touch(0o600)
    host.log.write_text(
        f"Error: No such file or directory: '{host.directory}/cache/7'\n"
        f"PHP Warning: include({page}): Failed to open stream: Permission denied\n"
    )
    assert host.walk().cause.object.name == str(page)
    monkeypatch.setattr("engine.observe.walk.paths.NEW_S", -1)
    walk = host.walk()
    assert (walk.state, walk.cause) == (Availability.UP, None)


def test_a_socket_without_its_file_is_found_only_if_it_is_needed(host):
    Path(host.upstream.path).unlink()
    store = WalkedService(name="db", pids=(os.getpid(),), listeners=(host.upstream,))

    def walk(service):
        return walk_service("db", {"db": service}, LocalSystem({"db": service}, 1))

    assert walk(store).cause is None
    host.log.write_text("auth: Error: connect(app.sock) failed: No such file or directory\n")
    assert walk(replace(store, log_files=(str(host.log),))).cause.is_confirmed
    cause = walk(replace(store, called_at=store.listeners)).cause
    assert cause.summary == f"db listens on {host.upstream.path}, but that file no longer exists."


def test_only_a_name_from_the_settings_is_looked_up(host, resolver):
    host.status, host.error = 500, "Error: getaddrinfo ENOTFOUND db.internal"
    assert not host.walk().cause.is_confirmed
    host.calls = (Address("db.internal", 0),)
    assert host.walk().cause.summary == "app cannot resolve db.internal."
    resolver["db.internal"] = ("192.0.2.7",)
    assert not host.walk().cause.is_confirmed


def test_the_holder_of_an_awaited_lock_is_named(tmp_path):
    wait = "import fcntl, sys; fcntl.flock(open(sys.argv[1]), fcntl.LOCK_EX)"
    with (path := tmp_path / "lock").open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        with subprocess.Popen([sys.executable, "-c", wait, path]) as waiter:
            try:
                deadline_s = time.monotonic() + 60
                while not (found := awaited_lock([waiter.pid])) and time.monotonic() < deadline_s:
                    time.sleep(0.02)
                assert (found[0], found[1].pid) == (str(path), os.getpid())
                assert awaited_lock([waiter.pid, os.getpid()]) is None
            finally:
                waiter.kill()


def test_what_a_service_writes_itself_is_no_change(tmp_path):
    (tmp_path / "cache").mkdir()
    for name in ("settings.py", "app.log", "app.sqlite3-wal", "cache/1"):
        (tmp_path / name).touch()
    found = [it.path for it in changed_files(os.getpid(), [str(tmp_path), "/etc", "/"])]
    assert [it for it in found if it != str(tmp_path)] == [f"{tmp_path}/settings.py"]


@pytest.mark.parametrize(
    "stamp",
    ["2026/03/{} {} [error]", "[{}-Mar-2026 {} UTC]", "7:M {} Mar 2026 {}.120", "2026-03-{}T{}Z"],
)
def test_lines_are_dated_in_any_format_and_time_zone(stamp):
    times = (("14", "00:00:05"), ("15", "23:50:00"), ("15", "23:59:50"), ("16", "00:00:10"))
    lines = [*(stamp.format(*it) for it in times), "  a frame"]
    assert [it.age_s for it in dated(lines, 2, 300)] == [22, 2, 2]
    assert [it.age_s for it in dated([lines[0], lines[3]], 2, 300)] == [2]


def test_the_servers_own_error_outweighs_that_of_its_launcher():
    lines = [
        "db.service: Can't open PID file /run/db.pid (yet?) after start: No such file or directory",
        "Error: pg_ctl start exited with status 1:",
        'LOG:  could not bind IPv4 address "127.0.0.1": Address already in use',
        "HINT:  Is another postmaster already running on port 5432?",
    ]
    assert decisive_error(lines).addresses == (Address("", 5432),)


def test_a_line_in_json_is_quoted_by_its_message_and_a_request_is_no_error():
    line = '{"level":50,"err":{"stack":"TypeError: x is null\\n    at f (/srv/a.js:3:1)"}}'
    error = decisive_error(['{"url":"/fatal-error","msg":"handled request"}', line])
    assert (error.line, error.source) == ("TypeError: x is null", "/srv/a.js")


def test_no_quotation_mark_in_a_log_line_keeps_it_from_being_withheld(host):
    host.status, host.error = 500, "KeyError: ” private words “"
    lines = list(walk_lines(host.walk()))
    assert any("private words" in it for it in lines)
    assert not any("private words" in without_quotes(it) for it in lines)


def test_an_error_page_with_the_status_200_is_not_called_up(host):
    host.error = "DB Error: access denied for user 'mail'"
    states = [host.walk().state for _ in range(3)]
    assert states == [Availability.UP, Availability.UP, Availability.UNKNOWN]
    assert "access denied" in host.walk().cause.summary


def test_failures_in_a_shared_log_are_not_given_to_one_of_its_sites(host):
    address = Address(*host.proxy.server_address)
    route = Route("/", RouteKind.UPSTREAM, (host.upstream,), ("app",))
    sites = (
        Site("a.test", "proxy", (), address, routes=(route,)),
        Site("b.test", "proxy", (), address),
    )
    health = tuple(SiteHealth(it.name, Availability.UP, "HTTP 200") for it in sites)
    report = CheckReport(at_ms=20_000, system_map=SystemMap(sites=sites), sites=health)
    services = {
        "proxy": WalkedService(name="proxy", pids=(host.pid,)),
        "app": WalkedService(name="app", pids=(host.pid,), log_files=(str(host.log),)),
    }
    host.log.write_text("KeyError: 'price'\n")
    os.utime(host.log, (time.time() + 3_600,) * 2)  # The line stays recent on a slow machine.
    [walk] = run_walks("", services, report, (), requests(("GET /a", 200), *[("GET /a", 500)] * 3))
    assert walk.summary.startswith("A site of proxy fails for visitors")
    assert walk.cause.summary.startswith("app reports “KeyError")


def test_a_front_page_that_was_just_deleted_is_an_outage(host):
    host.status, pages = 403, host.directory / "pages"
    pages.mkdir()
    (pages / "index.html").touch()
    (pages / "logo.png").touch()
    assert host.walk(files=str(pages)).state is Availability.UNKNOWN
    time.sleep(1.1)  # The deletion must be later than the other files.
    (pages / "index.html").unlink()
    walk = host.walk(files=str(pages))
    assert (walk.state, walk.cause.object.name) == (Availability.DOWN, str(pages))
    (pages / "upload.png").touch()
    assert host.walk(files=str(pages)).state is Availability.UNKNOWN


def test_code_that_cannot_be_parsed_is_an_outage_behind_a_working_front_page(host):
    (script := host.directory / "login.php").touch()
    host.log.write_text(f"PHP Parse error:  Unclosed '{{' in {script} on line 9\n" * 3)
    walk = host.walk()
    assert (walk.state, walk.cause.object.name) == (Availability.DOWN, str(script))


def test_one_failed_visit_shows_code_that_cannot_be_loaded_until_a_file_changes(host):
    (script := host.directory / "page.php").touch()
    host.log.write_text(f'PHP Fatal error:  Class "Cart" not found in {script} on line 9\n')
    visit = FailedVisits(1, "GET /cart", 500, 5)
    assert host.walk().state is Availability.UP
    assert host.walk(visits=visit._replace(has_worked=False)).state is Availability.UP
    assert host.walk(visits=visit).state is Availability.DOWN
    time.sleep(1.2)  # The repair must be later than the error.
    (host.directory / "Cart.php").touch()
    services = {"app": WalkedService(name="app", pids=(host.pid,), log_files=(str(host.log),))}
    assert logged(services, "a.test") is None


def logged(services, name, directory=""):
    route = Route("/", RouteKind.UPSTREAM, (), ("app",), directory)
    site, system = Site(name, "proxy", (name,), routes=(route,)), LocalSystem(services, 60)
    inquiry = Inquiry(services, system, Symptom(is_failing=False))
    visits = FailedVisits(1, "GET /cart", 500, 5)
    return next(logged_failures(site, services, system, inquiry, visits), None)


def test_an_error_of_a_shared_php_pool_belongs_to_one_site(host):
    shop, blog = (str(host.directory / it) for it in ("shop", "blog"))
    Path(shop).mkdir()
    Path(shop, "index.php").touch()
    error = f"PHP Parse error:  Unclosed '(' in {shop}/index.php on line 2"
    host.log.write_text(
        f'[error] FastCGI sent in stderr: "PHP message: {error}" while reading upstream, '
        'client: 192.0.2.9, server: shop.test, request: "GET /cart HTTP/1.1"\n'
    )
    services = {
        "proxy": WalkedService(name="proxy", pids=(host.pid,), log_files=(str(host.log),)),
        "app": WalkedService(name="app", pids=(host.pid,), directories=(shop, blog)),
    }
    assert logged(services, "shop.test", shop).is_outage
    assert logged(services, "blog.test", blog) is None
    assert logged(services, "staging.test", shop) is None


def test_a_stopped_database_whose_port_is_taken_is_asked(host):
    with socket.create_server(("127.0.0.1", 0)) as squatter:
        address = Address(*squatter.getsockname())
        host.log.write_text(f"listen tcp4 {address}: bind: address already in use\n")
        services = {
            "app": WalkedService(name="app", pids=(host.pid,), calls=(address,)),
            "db": WalkedService(
                name="db", is_running=False, listeners=(address,), log_files=(str(host.log),)
            ),
        }
        cause = Inquiry(services, LocalSystem(services, 60), Symptom(is_failing=True)).ask("app")
    assert (cause.is_confirmed, cause.object.name) == (True, f":{address.port}")


def test_a_crash_loop_is_suspected_for_a_port_on_which_nothing_listens(host, monkeypatch):
    host.status = 502
    host.listener.close()
    host.log.write_text("Error: Cannot find module './result'\n")
    route = Route("/", RouteKind.UPSTREAM, (host.upstream,))
    site = Site("a.test", "proxy", (), Address(*host.proxy.server_address), routes=(route,))
    services = {
        "proxy": WalkedService(name="proxy", pids=(host.pid,), listeners=(site.address,)),
        "app": WalkedService(name="app", pids=(host.pid,), log_files=(str(host.log),)),
    }
    for limit_s, is_named in ((3_600, True), (0, False)):
        monkeypatch.setattr("engine.observe.walk.inquiry.RESTARTING_S", limit_s)
        cause = walk_site(PageTarget(site, "/", route), services, LocalSystem(services, 60)).cause
        assert (cause.is_confirmed, "Cannot find module" in cause.summary) == (False, is_named)


def test_a_directory_that_never_had_an_index_may_lose_files(host):
    host.status, downloads = 404, host.directory / "downloads"
    downloads.mkdir()
    (downloads / "old.zip").touch()
    (downloads / "old.zip").unlink()
    route = Route("/", RouteKind.UPSTREAM, directory=str(downloads))
    site = Site("a.test", "proxy", (), Address(*host.proxy.server_address), routes=(route,))
    health = (SiteHealth("a.test", Availability.UNKNOWN, "HTTP 404", has_worked=True),)
    report = CheckReport(at_ms=20_000, system_map=SystemMap(sites=(site,)), sites=health)
    services = {"proxy": WalkedService(name="proxy", pids=(host.pid,))}
    assert not list(run_walks("", services, report, ()))
    [walk] = run_walks("", services, report, (), requests(("GET /", 200)))
    assert walk.state is Availability.DOWN


def test_a_visitors_text_in_an_error_shows_no_outage_and_no_taken_port(host):
    (script := host.directory / "calc.py").touch()
    host.log.write_text(f"ValueError: invalid literal: 'SyntaxError {script}:1'\n" * 3)
    assert host.walk().state is Availability.UNKNOWN
    host.status = 500
    host.error = f"ValueError: invalid literal: 'port {host.proxy.server_address[1]} in use'"
    assert not host.walk().cause.is_confirmed


@pytest.mark.parametrize(
    "text",
    [
        "Connected to redis at 127.0.0.1:{}\nOSError: [Errno 98] Address already in use",
        "Using postgres://127.0.0.1:{}/db\nError: Port is already in use",
        "Port {} is in use, trying another one...\nError: license expired",
    ],
)
def test_another_port_in_the_log_is_not_confirmed_as_taken(host, text):
    host.log.write_text(text.format(host.proxy.server_address[1]))
    app = WalkedService(name="app", is_running=False, exit="code 1", log_files=(str(host.log),))
    assert not walk_service("app", {"app": app}, LocalSystem({"app": app}, 60)).cause.is_confirmed


@pytest.mark.parametrize(
    ("error", "is_outage"),
    [
        ("FileNotFoundError: No such file or directory: 'avatar.png'", False),
        ("Error: Cannot find module 'mysql2'", False),
        ("DB Error: SQLSTATE[HY000] [2002] No such file or directory", True),
    ],
)
def test_a_stopped_store_explains_only_a_failed_connection(host, error, is_outage):
    host.log.write_text(f"{error}\n" * 3)
    services = {
        "app": WalkedService(name="app", pids=(host.pid,), log_files=(str(host.log),)),
        "db": WalkedService(name="db", is_store=True, is_running=False, was_stopped=True),
    }
    assert logged(services, "a.test").is_outage is is_outage


def test_a_static_site_whose_directory_has_just_gone_is_down(host):
    host.status, gone = 404, str(host.directory / "gone")
    for directory, is_down in ((gone, True), ("/nonexistent", False)):
        route = Route("/", RouteKind.UPSTREAM, directory=directory)
        site = Site("a.test", "proxy", (), Address(*host.proxy.server_address), routes=(route,))
        services = {"proxy": WalkedService(name="proxy", pids=(host.pid,))}
        walk = walk_site(PageTarget(site, "/", route), services, LocalSystem(services, 60))
        assert (walk.state is Availability.DOWN) is is_down
        assert (walk.cause and walk.cause.object.name) == (gone if is_down else None)


def test_a_host_name_selects_a_proxy_that_is_not_running():
    services = {"nginx": WalkedService(name="nginx", is_running=False, was_stopped=True)}
    [walk] = run_walks("https://a.test/", services, CheckReport(at_ms=0), ())
    assert walk.summary == "nginx is not running"
    services["caddy"] = WalkedService(name="caddy")
    with pytest.raises(Malformed, match="no site"):
        list(run_walks("typo.test", services, CheckReport(at_ms=0), ()))


def test_an_unrelated_failed_service_is_not_blamed_for_a_closed_port(host):
    host.log.write_text("OSError: No such file or directory: '/usr/local/bin/sync'\n")
    host.listener.close()
    services = {
        "app": WalkedService(name="app", pids=(host.pid,), listeners=(Address(port=1),)),
        "sync": WalkedService(
            name="sync", is_running=False, exit="code 1", log_files=(str(host.log),)
        ),
    }
    inquiry = Inquiry(services, LocalSystem(services, 60), Symptom(is_failing=True))
    assert inquiry.connect("app", host.upstream)
    summary = inquiry.why_unreachable("app", host.upstream).summary
    assert summary == f"Nothing listens on {host.upstream.path}. Not running: sync."


def test_a_static_page_that_was_just_cut_off_is_an_outage(host, monkeypatch):
    (index := host.directory / "index.html").touch()
    route = Route("/", RouteKind.FILES, directory=str(host.directory))
    site = Site("a.test", "proxy", (), Address(*host.proxy.server_address), routes=(route,))
    services = {"proxy": WalkedService(name="proxy", pids=(host.pid,))}

    def walk(body):
        host.body = body
        return walk_site(PageTarget(site, "/", route), services, LocalSystem(services, 60))

    assert walk(b"<html><p>We build</p></html>").state is Availability.UP
    assert walk(b"<html><p>We").cause.object.name == str(index)
    monkeypatch.setattr("engine.observe.walk.suspects.NEW_S", 0)
    assert walk(b"<html><p>We").state is Availability.UP


def test_a_failed_process_manager_is_a_service_of_the_walk(monkeypatch):
    shown = (
        "Result=exit-code\nId=docker.service\nActiveState=failed\n\n"
        "Result=success\nId=containerd.service\nActiveState=activating\n\n"
        "Result=protocol\nId=pm2-deploy.service\nActiveState=activating\n"
    )
    monkeypatch.setattr("engine.integrations.systemd.walk.tool_output", lambda *_: shown)
    found = [(it.name, it.exit) for it in failed_managers()]
    assert found == [("docker", "exit-code"), ("pm2-deploy", "protocol")]


@pytest.mark.parametrize(
    ("error", "is_blamed"),
    [
        ("CacheError: Error 113 connecting to cache:{port}. No route to host.", True),
        ("ConnectionRefusedError: [Errno 111] Connection refused", True),
        ("KeyError: 'price'", False),
    ],
)
def test_a_connection_error_leads_to_the_dependency_on_another_machine(
    host, monkeypatch, error, is_blamed
):
    monkeypatch.setattr(LocalSystem, "resolve", lambda *_: ("127.0.0.1",))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        host.calls = (Address("cache", port),)
        host.log.write_text(error.format(port=port) + "\n")
        walk = host.walk(visits=OUTAGE)

    assert walk.cause.summary.startswith(f"app cannot connect to cache:{port}") is is_blamed
    assert (f"127.0.0.1:{port}" in [it.address for it in walk.steps]) is is_blamed


def test_a_failing_request_leads_to_a_stopped_store_that_its_error_does_not_name(host):
    services = {
        "app": WalkedService(name="app", pids=(host.pid,)),
        "db": WalkedService(name="db", is_store=True, is_running=False, was_stopped=True),
    }
    lines = {"app": ["DB Error: SQLSTATE[HY000] [2002] No such file or directory"]}
    cause = Inquiry(services, LocalSystem(services, 60), Symptom(True, lines=lines)).ask("app")
    assert (cause.is_confirmed, cause.object.name) == (False, "db")


@pytest.mark.parametrize(
    "line",
    [
        'ERROR SQLSTATE[42P01]: relation "orders" does not exist',
        "ERROR SQLSTATE[42S22]: Column not found",
        'PHP Fatal error: Class "mysqli" not found',
        "Error: Cannot find module 'mysql2'",
        "ERROR: No such file or directory: schema.sql",
    ],
)
def test_a_missing_table_or_module_does_not_lead_to_a_stopped_store(host, line):
    services = {
        "app": WalkedService(name="app", pids=(host.pid,)),
        "db": WalkedService(name="db", is_store=True, is_running=False, was_stopped=True),
    }
    symptom = Symptom(True, lines={"app": [line]})
    assert Inquiry(services, LocalSystem(services, 60), symptom).ask("app").services == ("app",)
