"""What the wire counts behind real proxies with TLS, compared with what their visitors got."""

import os
import socket
import ssl
import subprocess
import sys
import time
from collections import Counter
from contextlib import closing
from http.client import HTTPConnection

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.wire import attempts
from engine.observe.checks.traffic.wire.hops import Hop
from engine.observe.host.namespaces import socket_in_network
from engine.observe.host.processes import network_of
from engine.observe.host.procfs import read_listening_ports
from engine.observe.topology.model import Listener, Route, Service, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from tests.unit.checks.traffic import test_wire
from tests.unit.host.test_confined import PATIENT_S

pytestmark = [*test_wire.pytestmark, pytest.mark.programs("openssl", "nginx", "caddy", "haproxy")]
stack = test_wire.stack

PORTS = (8001, 8002)
BACKEND = """
import os, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(503 if os.path.exists(f"broken-{sys.argv[1]}") else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
NGINX = """
daemon off; master_process off; pid nginx.pid; user root; events {}
http {
  access_log off; proxy_temp_path temp; proxy_cache_path cache keys_zone=pages:1m;
  upstream app { server 127.0.0.1:8001 max_fails=0; server 127.0.0.1:8002 max_fails=0; }
  server {
    listen 443 ssl; ssl_certificate site.pem; ssl_certificate_key site.pem;
    proxy_set_header X-Forwarded-For $remote_addr; proxy_next_upstream off;
    location / { proxy_pass http://app; }
    location /orders { proxy_pass http://app; OPTIONS }
  }
}
"""
HAPROXY = """
defaults
  mode http
  timeout connect 10s
  timeout client 60s
  timeout server 60s
  retries 0
listen site
  bind :443 ssl crt site.pem
  OPTIONS
  server one 127.0.0.1:8001
  server two 127.0.0.1:8002
"""
CADDY = """
{
  admin off
  auto_https off
}
:443 {
  tls site.pem site.pem
  reverse_proxy 127.0.0.1:8001 127.0.0.1:8002 {
    lb_policy round_robin
    OPTIONS
  }
}
"""
PROXIES = {
    "nginx": (NGINX, "nginx -p . -c proxy.conf -e stderr"),
    "haproxy": (HAPROXY, "haproxy -f proxy.conf"),
    "caddy": (CADDY, "caddy run --adapter caddyfile --config proxy.conf"),
}
STALE = "proxy_cache pages; proxy_cache_valid 1s; proxy_cache_use_stale error http_503;"


class Machine:
    """A proxy with TLS and two replicas of ``app`` in one private network, and their collector."""

    def __init__(self, stack, directory, proxy, options=""):
        self.stack, self.directory, self.now_ms = stack, directory, time.time_ns() // 1_000_000
        self.statuses, self.is_cached = Counter(), "proxy_cache" in options
        self.callees = ("app",)
        configuration, command = PROXIES[proxy]
        (directory / "proxy.conf").write_text(configuration.replace("OPTIONS", options))
        certify = (
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
            "-subj /CN=shop.test -addext subjectAltName=DNS:shop.test -keyout - -out -"
        )
        pem = subprocess.run(certify.split(), check=True, capture_output=True).stdout
        (directory / "site.pem").write_bytes(pem)
        self.tls = ssl.create_default_context(cafile=directory / "site.pem")
        script = f"ip link set lo up && HOME=$PWD exec {command}"
        self.proxy = self.start("unshare", "--net", "sh", "-c", script)
        self.wait_for({443})
        self.start_backends()
        self.collector = stack.enter_context(closing(TrafficCollector(TrafficConfig())))
        self.collect()

    def start(self, *command):
        process = self.stack.enter_context(subprocess.Popen(command, cwd=self.directory))
        self.stack.callback(process.kill)
        return process

    def start_backends(self):
        enter = ("nsenter", "-n", "-t", str(self.proxy.pid), sys.executable, "-S", "-c", BACKEND)
        self.backends = {port: self.start(*enter, str(port)) for port in PORTS}
        self.wait_for(set(PORTS))

    def wait_for(self, ports):
        deadline = time.monotonic() + PATIENT_S
        while network_of(self.proxy.pid) == network_of(os.getpid()) or not (
            ports <= read_listening_ports(self.proxy.pid)
        ):
            assert self.proxy.poll() is None
            assert time.monotonic() < deadline
            time.sleep(0.02)

    def fail(self, *ports):
        for port in ports:
            (self.directory / f"broken-{port}").touch()

    def stop(self, *ports):
        for port in ports:
            process = self.backends.pop(port)
            process.kill()
            process.wait()

    def visit(self, path="/orders", client="127.0.0.2", agent="Mozilla/5.0", count=1):
        plain = socket_in_network(self.proxy.pid, socket.AF_INET, socket.SOCK_STREAM)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        plain.bind((client, 0))
        plain.connect(("127.0.0.1", 443))
        statuses = []
        with closing(HTTPConnection("shop.test")) as connection:
            connection.sock = self.tls.wrap_socket(plain, server_hostname="shop.test")
            for _ in range(count):
                connection.request("GET", path, headers={"User-Agent": agent})
                (response := connection.getresponse()).read()
                statuses.append(response.status)
        return statuses

    def browse(self, seconds, path="/orders"):
        """Let six visitors come in each second, and return the critical findings at the end."""
        for _ in range(seconds):
            for number in range(6):
                self.statuses.update(self.visit(path, f"127.0.0.{2 + number}"))
            findings = self.collect().findings
        return [it for it in findings if it.severity is FindingSeverity.CRITICAL]

    def probe(self):
        """Send a probe, as a running instance does all the time."""
        self.visit(client="127.0.0.1", agent="incident-commander/1", count=2)
        self.collect()

    def collect(self):
        self.now_ms += 1_000
        upstreams = tuple(Address("127.0.0.1", port) for port in PORTS)
        route = Route("/", RouteKind.UPSTREAM, upstreams, self.callees, is_cached=self.is_cached)
        site = Site("shop.test", "proxy", ("shop.test",), Address("::", 443), True, routes=(route,))
        listeners = tuple(Listener(it) for it in upstreams if it.port in self.backends)
        system_map = SystemMap(
            sites=(site,),
            services=(
                Service("proxy"),
                Service("app", listeners=listeners or (Listener(upstreams[0]),)),
            ),
        )
        services = (
            ServiceTarget(name="proxy", pids=(self.proxy.pid,), calls=("app",)),
            ServiceTarget(name="app", pids=tuple(it.pid for it in self.backends.values())),
        )
        return self.collector.collect(
            CheckContext(now_ms=self.now_ms, services=services, system_map=system_map)
        )

    def counted(self):
        """Return the requests and the failures that the collector has counted."""
        self.collect()
        traffic = self.collect().traffic
        return sum(it.requests for it in traffic), sum(it.failed for it in traffic)

    def experienced(self):
        """Return the requests and the failures of the visitors."""
        return self.statuses.total(), self.statuses.total() - self.statuses[200]


@pytest.mark.parametrize(
    ("proxy", "options"),
    [
        ("nginx", "proxy_next_upstream http_503;"),
        ("haproxy", "retries 1\n retry-on 503\n option redispatch 1"),
    ],
)
def test_an_error_that_the_proxy_retries_is_no_failure(stack, tmp_path, proxy, options):
    machine = Machine(stack, tmp_path, proxy, options)
    machine.browse(25)
    machine.fail(8001)
    assert machine.browse(12) == []
    assert machine.counted() == machine.experienced() == (222, 0)


def test_sampling_does_not_turn_retries_into_failures(stack, tmp_path):
    machine = Machine(stack, tmp_path, "nginx", "proxy_next_upstream http_503;")
    machine.visit(count=600)
    machine.collect()
    machine.fail(8001)
    for _ in range(2):
        assert set(machine.visit(count=300)) == {200}
        machine.collect()
    assert machine.counted() == (pytest.approx(1_200, rel=0.1), 0)


def test_a_request_whose_retry_fails_too_is_one_failure(stack, tmp_path):
    machine = Machine(stack, tmp_path, "nginx", "proxy_next_upstream http_503;")
    machine.fail(*PORTS)
    machine.browse(3)
    assert machine.counted() == machine.experienced() == (18, 18)


@pytest.mark.parametrize("proxy", PROXIES)
def test_a_visitor_who_repeats_a_failed_request_has_still_failed(
    stack, tmp_path, proxy, monkeypatch
):
    monkeypatch.setattr(attempts, "REPLY_US", 10**7)  # A busy machine may delay the proxy.
    machine = Machine(stack, tmp_path, proxy)
    machine.fail(8001)
    machine.probe()
    machine.statuses.update(machine.visit(count=20))
    assert machine.counted() == machine.experienced() == (20, 10)


@pytest.mark.parametrize("proxy", PROXIES)
def test_a_stopped_backend_fails_the_visitors_until_it_is_back(stack, tmp_path, proxy):
    machine = Machine(stack, tmp_path, proxy)
    machine.browse(25)
    machine.stop(*PORTS)
    machine.probe()
    (finding,) = machine.browse(35)
    machine.probe()
    assert (finding.check, finding.service) == ("traffic.site_errors", "app")
    assert machine.counted() == pytest.approx(machine.experienced(), rel=0.05)
    machine.start_backends()
    assert machine.browse(6) == []
    assert machine.collect().failed == ()


def test_a_route_with_a_replica_on_another_machine_is_not_counted(stack, tmp_path):
    machine = Machine(stack, tmp_path, "nginx")
    machine.callees = ("app", "192.0.2.1:8001")
    machine.fail(8001)
    machine.stop(8002)
    machine.browse(25)
    assert machine.counted() == (0, 0)
    assert any("are not counted" in it.error for it in machine.collect().unavailable)


def test_only_a_request_without_effect_can_be_a_health_check():
    hop = Hop("proxy", health_paths=frozenset("/"))
    checks = [it for it in ("GET", "POST") if hop.is_health_check(Request(it, "/", 200, ""))]
    assert checks == ["GET"]


def test_refused_probes_are_no_failures_of_visitors(stack, tmp_path):
    machine = Machine(stack, tmp_path, "caddy")
    machine.stop(*PORTS)
    for _ in range(3):
        machine.probe()
    assert machine.counted() == (0, 0)


@pytest.mark.parametrize(
    ("proxy", "options"),
    [
        ("nginx", "proxy_next_upstream error;"),
        (
            "caddy",
            "lb_try_duration 10s\n lb_try_interval 20ms\n health_uri /\n health_interval 20ms",
        ),
        (
            "haproxy",
            (
                "retries 1\n option redispatch 1\n option httpchk GET /\n timeout check 10s\n"
                "default-server check inter 50 fall 10000"
            ),
        ),
    ],
)
def test_health_checks_and_retries_of_a_stopped_replica_do_not_count(
    stack, tmp_path, proxy, options
):
    machine = Machine(stack, tmp_path, proxy, options)
    deadline = time.monotonic() + PATIENT_S
    while machine.visit(client="127.0.0.1", agent="incident-commander/1", count=4) != [200] * 4:
        assert time.monotonic() < deadline
        time.sleep(0.02)  # The health checks have begun before the backends.
    time.sleep(0.2)
    machine.stop(8001)
    machine.browse(15)
    assert machine.counted() == machine.experienced() == (90, 0)


@pytest.mark.parametrize("log", ["access_log access.log;", ""])
def test_an_error_that_the_proxy_answers_from_its_cache_is_no_failure(stack, tmp_path, log):
    machine = Machine(stack, tmp_path, "nginx", f"{STALE} {log}")
    machine.browse(25)
    machine.fail(*PORTS)
    time.sleep(2.1)  # The stored copy expires.
    assert machine.browse(20) == []
    assert machine.experienced() == (270, 0)
    result = machine.collect()
    assert not result.failed
    assert not any(it.failed for it in result.traffic)
    assert any("are not counted" in it.error for it in result.unavailable) == (not log)


def test_the_wire_reports_the_failures_of_a_route_that_the_log_omits(stack, tmp_path):
    machine = Machine(stack, tmp_path, "nginx", "access_log access.log;")
    for _ in range(25):
        machine.visit("/orders")
        machine.browse(1, "/cart")
    assert machine.counted() == (25, 0)  # The log counts, and it has only the orders.
    machine.fail(*PORTS)
    (finding,) = machine.browse(12, "/cart")
    assert (finding.check, finding.object.name) == ("traffic.route_errors", "GET /cart")
