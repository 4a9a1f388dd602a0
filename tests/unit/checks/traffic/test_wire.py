"""Real requests to real servers without a log, each in a network namespace of its own."""

import os
import socket
import subprocess
import sys
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.observe.changes.verdicts.traffic import WHOLE, by_route
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.read.worker import LOG_PARSER
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.host.namespaces import socket_in_network
from engine.observe.topology.model import Host, Listener, Route, Service, Site, SystemMap
from engine.observe.topology.proxy.model import Address, RouteKind
from tests.programs import MACHINE_PATH
from tests.unit.host.test_confined import PATIENT_S

pytestmark = [
    pytest.mark.programs("unshare", "nsenter", "ip"),
    pytest.mark.skipif(
        os.geteuid() != 0
        or subprocess.run(
            "unshare --net true", shell=True, check=False, env={"PATH": MACHINE_PATH}
        ).returncode,
        reason="needs root and network namespaces",
    ),
]

PORT = 8000
SERVER = """
import socket, subprocess, sys, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Handler(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    def do_GET(self):
        if "Drop" in self.headers:
            self.close_connection = True
            return
        if size := int(self.headers.get("Hints", 0)):
            hints = b"HTTP/1.1 103 Early Hints\\r\\nLink: " + b"x" * size + b"\\r\\n\\r\\n"
            self.wfile.write(hints + b"HTTP/1.1 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n")
            self.close_connection = True
            return
        time.sleep(float(self.headers.get("Delay", 0)))
        self.send_response_only(int(self.headers.get("Status", 200)))
        self.send_header("Content-Length", "0")
        self.end_headers()
subprocess.run("ip link set lo up".split(), check=True)
ThreadingHTTPServer.address_family = socket.AF_INET6
server = ThreadingHTTPServer(("::", int(sys.argv[1])), Handler)
print(flush=True)
server.serve_forever()
"""


class Machine:
    """A collector for the replicas of ``app``, which is behind a proxy with TLS."""

    def __init__(self, stack, replicas=1, settings=None, streams=()):
        self.stack, self.now_ms, self.connections = stack, 1_800_000_000_000, {}
        self.processes = [self.start() for _ in range(replicas)]
        inputs = TrafficInputs(streams)
        self.collector = stack.enter_context(
            closing(TrafficCollector(settings or TrafficConfig(), inputs))
        )
        route = Route("/", RouteKind.UPSTREAM, (Address("127.0.0.1", PORT),), ("app",))
        self.map = SystemMap(
            (Host("host"),),
            (Site("shop.test", "proxy", ("shop.test",), is_tls=True, routes=(route,)),),
            (Service("proxy"), Service("app", listeners=(Listener(Address("::", PORT)),))),
        )
        self.collect()

    def start(self):
        command = ["unshare", "--net", sys.executable, "-S", "-c", SERVER, str(PORT)]
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        self.stack.callback(process.kill)
        assert process.stdout.readline()
        return process

    def visit(self, path, count=1, *, replica=0, host="127.0.0.1", **headers):
        if (key := (self.processes[replica].pid, host)) not in self.connections:
            connection = self.connections[key] = HTTPConnection("shop.test")
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            connection.sock = socket_in_network(key[0], family, socket.SOCK_STREAM)
            self.stack.callback(connection.close)
            connection.sock.connect((host, PORT))
        for number in range(count):
            visitor = {"X-Forwarded-For": f"203.0.113.{number % 200}"}
            self.connections[key].request("GET", path, headers=visitor | headers)
            self.connections[key].getresponse().read()

    def drop(self):
        with pytest.raises(ConnectionError):
            self.visit("/", Drop="1")
        self.connections.clear()

    def collect(self):
        self.now_ms += 1_000
        pids = tuple(it.pid for it in self.processes)
        app = ServiceTarget(name="app", pids=pids, containers=("one", "two")[: len(pids)])
        services = (ServiceTarget(name="proxy", calls=("app",)), app)
        return self.collector.collect(
            CheckContext(now_ms=self.now_ms, services=services, system_map=self.map)
        )

    def totals(self):
        return [(it.service, it.upstream, it.requests, it.failed) for it in self.collect().traffic]


@pytest.fixture
def stack(monkeypatch):
    monkeypatch.setattr(LOG_PARSER, "timeout_s", PATIENT_S)
    with ExitStack() as opened:
        yield opened


def test_each_request_is_counted_once_for_its_site(stack):
    machine = Machine(stack)
    machine.visit("/orders/41?token=secret", 7)
    machine.visit("/orders/42", 3, host="::1", Status="500")
    machine.visit("/", 5, **{"User-Agent": "incident-commander/1"})
    machine.collect()  # A failure waits for a retry until the next run.
    assert machine.totals() == [("proxy", "app", 10, 3)]
    kept = machine.collector.requests("app", 0, machine.now_ms)[0]
    assert {(it.site, it.sample.route) for it in kept} == {("shop.test", "GET /orders/:id")}


@pytest.mark.parametrize(("proxy", "failed"), [("proxy", 1), ("app", 0)])
def test_a_closed_connection_is_a_failure_only_of_an_application(stack, proxy, failed):
    machine = Machine(stack)
    site = Site("shop.test", proxy, ("shop.test",), routes=(Route("/", RouteKind.FILES),))
    machine.map = replace(machine.map, sites=(site,))
    machine.collect()
    machine.visit("/", 2)
    machine.drop()
    assert machine.totals() == [("app", "", 2 + failed, failed)]


@pytest.mark.parametrize(("size", "counted"), [(5_000, 2), (20_000, 1)])
def test_large_early_hints_are_no_failure(stack, size, counted):
    machine = Machine(stack)
    machine.visit("/")
    (connection,) = machine.connections.values()
    connection.sock.sendall(f"GET / HTTP/1.1\r\nUser-Agent: a\r\nHints: {size}\r\n\r\n".encode())
    while connection.sock.recv(65_536):
        pass
    machine.collect()
    assert machine.totals() == [("proxy", "app", counted, 0)]


def test_a_request_through_two_proxies_enters_once(stack):
    machine = Machine(stack, replicas=2)
    route = Route("/", RouteKind.UPSTREAM, (Address("10.9.0.2", PORT),), ("inner",))
    sites = (*machine.map.sites, Site("inner", "app", routes=(route,)))
    services = (*machine.map.services, replace(machine.map.services[1], name="inner"))
    system_map = replace(machine.map, sites=sites, services=services)
    pairs = zip(("app", "inner"), machine.processes, strict=True)
    targets = (
        ServiceTarget(name="proxy"),
        *(ServiceTarget(name=a, pids=(b.pid,)) for a, b in pairs),
    )
    for step in (1, 2):
        context = CheckContext(
            now_ms=machine.now_ms + step, services=targets, system_map=system_map
        )
        traffic = machine.collector.collect(context).traffic
        machine.visit("/", 3)
        machine.visit("/", 3, replica=1)
    assert {it.service: (it.requests, it.is_entry) for it in traffic} == {
        "proxy": (3, True),
        "inner": (3, False),
    }


def test_a_failing_route_is_found_although_the_front_page_works(stack):
    machine = Machine(stack)
    for status in ["200"] * 40 + ["500"] * 10:
        machine.visit("/", 5)
        machine.visit("/orders", 5, Status=status)
        findings = machine.collect().findings
    (finding,) = findings
    assert (finding.check, finding.object.name) == ("traffic.route_errors", "GET /orders")
    assert (finding.service, finding.site) == ("app", "shop.test")
    assert finding.severity is FindingSeverity.CRITICAL


def test_a_failing_replica_is_named(stack):
    machine = Machine(stack, replicas=2)
    for number, process in enumerate(machine.processes):
        command = f"nsenter -n -t {process.pid} ip address add 10.9.0.{number + 1}/32 dev lo"
        subprocess.run(command.split(), check=True)
    machine.now_ms += 60_000
    machine.collect()
    for status in ["200"] * 40 + ["500"] * 10:
        machine.visit("/", 5, host="10.9.0.1")
        machine.visit("/", 5, replica=1, host="10.9.0.2", Status=status)
        findings = machine.collect().findings
    (finding,) = findings
    assert (finding.check, finding.object.name) == ("traffic.upstream_errors", "10.9.0.2:8000")
    assert "(two) of app" in finding.summary


def test_a_log_without_durations_gets_those_of_the_wire(stack):
    log = AccessLogStream("proxy", "cat log")
    machine = Machine(stack, streams=[log])
    machine.visit("/search", 3, Delay="0.1")
    log.feed([b'203.0.113.1 - - [01/Jan/2026:00:00:00 +0000] "GET /search HTTP/1.1" 200 2'] * 4)
    (totals,) = machine.collect().traffic
    assert totals.requests == 4
    assert totals.duration_ms >= 300
    whole = by_route(machine.collector.statistics("app", 0, machine.now_ms + 1))[WHOLE]
    assert (whole.requests, sum(whole.histogram)) == (4, 3)


def test_a_busy_connection_is_sampled_and_its_requests_are_estimated(stack):
    machine = Machine(stack)
    for _ in range(4):
        machine.visit("/", 1_200)
        ((*_, requests, _),) = machine.totals()
    assert requests == pytest.approx(4_800, rel=0.1)
    newest = machine.collector.requests("app", machine.now_ms, machine.now_ms)[0]
    assert 200 < len(newest) < 400


def test_a_replaced_container_is_followed_and_its_network_released(stack):
    machine = Machine(stack)
    before = len(list(Path("/proc/self/fd").iterdir()))
    machine.processes = [machine.start()]
    machine.collect()
    assert len(list(Path("/proc/self/fd").iterdir())) <= before + 1  # The new server's pipe.
    machine.visit("/", 2)
    assert machine.totals() == [("proxy", "app", 2, 0)]


def test_the_setting_turns_it_off(stack):
    machine = Machine(stack, settings=TrafficConfig(wire=False))
    machine.visit("/", 2)
    assert machine.totals() == []
    assert len(Path(f"/proc/{machine.processes[0].pid}/net/packet").read_text().splitlines()) == 1
