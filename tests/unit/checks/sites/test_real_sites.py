"""A real nginx with several sites is mapped and probed. Only the clock of the checks is simulated."""

import signal
import socket
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.sites.collectors import SiteCollector
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.topology.model import Provenance
from tests.programs import require
from tests.unit.topology.test_real_proxies import wait_until

NGINX = """daemon off; master_process off; pid DIR/pid; events {}
http {
    access_log DIR/access; client_body_temp_path DIR; proxy_temp_path DIR; fastcgi_temp_path DIR;
    uwsgi_temp_path DIR; scgi_temp_path DIR;
    server { listen 127.0.0.1:PORT; server_name files.test; root DIR/www; }
    server { listen 127.0.0.1:PORT; server_name app.test; location / { proxy_pass http://unix:DIR/link/app.sock; } }
    server { listen 127.0.0.1:PORT; server_name old.test; location / { proxy_pass http://unix:DIR/old.sock; } }
}"""
APP = """
import http.server, os, socket, socketserver
store = socket.socket(socket.AF_UNIX); store.connect("store.sock")
class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_): pass
    def do_GET(self):
        self.send_response(302 if self.path == "/" else int(open("broken").read() or 500) if os.path.exists("broken") else 200)
        self.send_header("Location", "/start"); self.end_headers()
server = socketserver.UnixStreamServer(os.path.abspath("app.sock"), Handler)
print(flush=True); server.serve_forever()
"""
STORE = """
import os, signal, socket
server = socket.create_server(os.path.abspath("store.sock"), family=socket.AF_UNIX)
print(flush=True); client = server.accept(); signal.pause()
"""
MAIL = """
import contextlib, socket
for port in range(20000, 30000):
    with contextlib.suppress(OSError):
        server = socket.create_server(("127.0.0.1", port)); break
print(flush=True)
while True:
    with contextlib.suppress(OSError), server.accept()[0] as client:
        client.sendall(b"220 mail ESMTP\\r\\n"); client.recv(64); client.sendall(b"221 Bye\\r\\n")
"""


class Server:
    def __init__(self, directory):
        self.directory, self.processes, self.now_ms = directory, {}, 1_000_000_000
        self.traffic = SimpleNamespace(site_requests={}, failure_counts={}, timed_sites=())
        self.visits = SimpleNamespace(common_pages={}, findings=(), has_run=threading.Event())
        self.restart_monitor()

    def restart_monitor(self, settings=(), timeout_s=60):
        self.mapper = MapCollector(state_dir=self.directory / "state")
        self.probes = SiteCollector(
            settings, self.directory / "state", self.traffic, None, timeout_s, self.visits
        )

    def stop(self, name):
        self.processes[name].kill()
        self.processes[name].communicate()

    def step(self, ms):
        self.now_ms += ms
        services = tuple(
            ServiceTarget(name=name, pids=(it.pid,) if it.poll() is None else ())
            for name, it in self.processes.items()
        )
        context = CheckContext(now_ms=self.now_ms, services=services)
        self.map = self.mapper.collect(context).system_map
        self.result = self.probes.collect(replace(context, system_map=self.map))
        return {it.name: it.state for it in self.result.sites}

    def critical(self, ms=10_000):
        self.step(ms)
        return [it for it in self.result.findings if it.severity is FindingSeverity.CRITICAL]


@pytest.fixture
def server():
    require("nginx")
    with tempfile.TemporaryDirectory() as name:  # The path of a socket must be short.
        found = Server(directory := Path(name))
        (directory / "link").symlink_to(directory)
        (directory / "www").mkdir()
        (directory / "www/index.html").write_text("hello")
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        (directory / "conf").write_text(NGINX.replace("PORT", str(port)).replace("DIR", name))
        try:
            for service, code in {"store": STORE, "app": APP, "mail": MAIL}.items():
                found.processes[service] = subprocess.Popen(
                    [sys.executable, "-c", code], cwd=name, stdout=subprocess.PIPE
                )
                found.processes[service].stdout.readline()
            found.processes["nginx"] = subprocess.Popen(
                ["nginx", "-e", f"{name}/errors", "-c", f"{name}/conf"]
            )
            wait_until((directory / "pid").exists)
            wait_until(
                lambda: found.step(0) == {"app.test": "up", "files.test": "up", "old.test": "down"}
            )
            yield found
        finally:
            for service in [key for key, it in found.processes.items() if it.returncode is None]:
                found.stop(service)


def test_the_map_follows_unix_sockets_and_an_old_problem_is_not_critical(server):
    wait_until(lambda: server.step(0) and len(server.map.connections) == 2)
    first, second = server.map.connections

    assert (first.caller, first.callee, first.known_by) == ("app", "store", (Provenance.OBSERVED,))
    assert (second.caller, second.callee, second.known_by[0]) == (
        "nginx",
        "app",
        Provenance.CONFIGURED,
    )
    assert not server.critical()
    assert [it.site for it in server.result.findings] == ["old.test"]


def test_a_failure_behind_a_redirect_names_the_site_and_its_backend_until_it_recovers(server):
    (server.directory / "broken").touch()
    [found] = wait_until(server.critical)

    assert (found.service, found.summary) == (
        "app",
        "app.test is down (GET /: HTTP 500; nginx routes it to app).",
    )
    (server.directory / "broken").unlink()
    wait_until(lambda: not server.critical())
    assert server.result.sites[0].availability_permille is None  # No log counts its requests.


def test_a_page_that_becomes_forbidden_is_the_fault_of_the_proxy(server):
    (server.directory / "www/index.html").unlink()
    [found] = wait_until(server.critical)

    assert (found.site, found.service, found.value) == ("files.test", "nginx", 403)
    assert f"{server.directory}/www" in found.summary


@pytest.mark.parametrize(
    ("stopped", "sites"), [("app", ["app.test"]), ("nginx", ["app.test", "files.test"])]
)
def test_an_outage_that_began_while_the_monitor_was_down_is_no_old_problem(server, stopped, sites):
    server.stop(stopped)
    server.restart_monitor()

    wait_until(lambda: [it.site for it in server.critical()] == sites)
    assert {it.service for it in server.critical()} == {stopped}


def test_one_failed_request_triggers_a_probe_of_its_site_only(server):
    before = server.now_ms
    server.traffic.failure_counts = {("nginx", "app.test"): 1}
    server.step(4_000)

    wait_until(lambda: server.step(0) and server.result.sites[0].probed_ms > before)
    assert [it.probed_ms for it in server.result.sites[1:]] == [before, before]


def test_the_settings_choose_the_path_or_turn_a_probe_off(server):
    server.restart_monitor([SiteConfig("app.test", ("/health",)), SiteConfig("*", ())])

    wait_until(
        lambda: server.step(0) == {"app.test": "up", "files.test": "unknown", "old.test": "unknown"}
    )
    assert server.result.sites[0].detail == "/health: HTTP 200"


def test_a_server_that_accepts_connections_but_no_longer_greets_is_reported(server):
    wait_until(
        lambda: (
            server.step(30_000)
            and "greeting received" in (server.directory / "state/probes.json").read_text()
        )
    )
    server.processes["mail"].send_signal(signal.SIGSTOP)
    server.restart_monitor([SiteConfig("*", ())], timeout_s=0.2)
    [found] = wait_until(server.critical)

    assert (found.check, found.service) == ("port.unresponsive", "mail")


def test_neither_a_refusal_nor_another_path_ends_an_outage(server):
    (server.directory / "broken").touch()
    wait_until(server.critical)
    (server.directory / "broken").write_text("429")
    wait_until(
        lambda: server.critical() and (server.directory / "access").read_text().count('" 429 ') > 3
    )

    (server.directory / "broken").write_text("500")
    server.restart_monitor([SiteConfig("app.test", ("/health",))])
    assert "/health" in wait_until(server.critical)[0].summary


def test_a_new_redirect_loop_is_an_outage(server):
    (server.directory / "broken").write_text("301")

    assert "a redirect loop" in wait_until(server.critical)[0].summary


@pytest.mark.parametrize("has_left", [False, True])
def test_a_site_that_leaves_with_its_backend_is_no_warning(server, has_left):
    def removals(ms):
        server.step(ms)
        return [it.site for it in server.result.findings if it.check == "site.removed"]

    conf = server.directory / "conf"
    conf.write_text("".join(it for it in conf.read_text().splitlines(True) if "app.test" not in it))
    server.stop("app")
    wait_until(lambda: "app.test" not in server.step(1_000))
    assert removals(40_000) == []  # An ended process leaves the fleet only after half a minute.

    if has_left:
        del server.processes["app"]
    server.restart_monitor()
    assert removals(300_000) == ([] if has_left else ["app.test"])


def test_a_site_that_leaves_the_configuration_is_a_warning(server):
    conf = server.directory / "conf"
    conf.write_text(conf.read_text().replace("server_name files.test;", ""))

    wait_until(
        lambda: (
            not server.critical()
            and ("site.removed", "files.test")
            in [(it.check, it.site) for it in server.result.findings]
        )
    )
