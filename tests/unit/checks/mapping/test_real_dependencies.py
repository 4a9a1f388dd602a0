"""A container's dependency and resolver are tested in its own network, and compared with its sockets."""

import os
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress

import pytest

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.mapping.collectors import MapCollector
from engine.observe.checks.mapping.externals import LASTING_MS, Outcome
from engine.observe.checks.mapping.read.dependencies import DependencyCollector
from engine.observe.checks.mapping.read.fresh import fresh_test
from engine.observe.checks.traffic.read.tcp_sockets import read_tcp_sockets
from engine.observe.checks.traffic_readings import PeerWait, ServiceSockets
from engine.observe.host.local import HOST
from engine.observe.host.names import ProcessResolver, Resolution
from engine.observe.topology.externals import ServerSetting
from engine.observe.topology.proxy.model import Address
from tests.replayed import replayed
from tests.tls_sites import Authority
from tests.unit.checks.mapping import provider
from tests.unit.checks.mapping.provider import FIRST, NAME, RESOLVER, SECOND
from tests.until import wait_until

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for namespaces of its own"),
    pytest.mark.programs("unshare", "nsenter", "ip", "mount", "nft"),
]
CACHE = f"{NAME}:7001"
SETUP = """ip link set lo up; ip route add local 192.0.2.0/24 dev lo
mount --bind "$0" /etc/resolv.conf; exec "$@"
"""


class Server:
    """A service whose main process is outside its container, as conmon is."""

    def __init__(self, stack, directory):
        def start(*argv, **options):
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
            return stack.enter_context(subprocess.Popen(argv, **pipes, **options))

        (settings := directory / "resolv.conf").write_text(f"nameserver {RESOLVER}\n")
        program = (sys.executable, provider.__file__)
        self.provider = start(
            "unshare", "--net", "--mount", "sh", "-ec", SETUP, settings, *program, "provider"
        )
        assert self.provider.stdout.readline()
        self.inside = ("nsenter", f"--target={self.provider.pid}", "--net", "--mount")
        variable = f"CACHE_URL=redis://:pw@{CACHE}/0"
        self.caller = start(
            "unshare", "--pid", "--fork", *self.inside, "env", variable, *program, "caller"
        )
        self.port = int(self.caller.stdout.readline())
        self.now_ms, self.waits = 1_000_000, []
        self.start_monitoring()

    def start_monitoring(self):
        self.mapper = MapCollector()
        self.collector = DependencyCollector(lambda: self.mapper.memory, lambda: self.waits)

    def set(self, key, value):
        print(key, value, file=self.provider.stdin, flush=True)
        assert self.provider.stdout.readline()

    def request(self):
        print(file=self.caller.stdin, flush=True)
        assert self.caller.stdout.readline()

    def check(self, runs=1, *, once=False):
        """Return the findings and the cache's state after some runs during an incident."""
        services = (ServiceTarget(name="api", pids=(self.caller.pid,)),)
        for _ in range(runs):
            self.now_ms += LASTING_MS
            context = CheckContext(now_ms=self.now_ms, services=services, deep=True, once=once)
            self.map = self.mapper.collect(context).system_map
            result = self.collector.collect(context)
        findings = [(it.check, it.object.name, it.severity.name) for it in result.findings]
        return findings, next(it.state for it in result.externals if it.name == CACHE)


@pytest.fixture
def server(tmp_path, monkeypatch):
    def unknown(name):
        raise socket.gaierror(socket.EAI_NONAME, "only the container's resolver knows it")

    monkeypatch.setattr(HOST, "look_up", unknown)
    with ExitStack() as stack:
        found = Server(stack, tmp_path)
        assert found.check() == ([], "up")
        yield found


def test_the_map_has_the_dependency_and_the_resolver_of_a_container(server):
    kinds = {it.name: it.kind for it in server.map.externals}
    assert (kinds[CACHE], kinds[f"{RESOLVER}:53"]) == ("redis", "dns")
    assert Address(FIRST, 7001) in [at for it in server.map.externals for at in it.addresses]


def test_a_silent_resolver_is_named_instead_of_the_host_also_in_a_replay(server):
    server.set("resolver", "silent")
    expected = ([("dns.resolver", f"{RESOLVER}:53", "CRITICAL")], "unknown")
    assert server.check() == expected

    def inspect():
        server.start_monitoring()
        server.now_ms = 1_000_000
        return server.check(once=True)

    assert replayed(inspect) == expected


@pytest.mark.parametrize("fault", ["stopped", "frozen", "full"])
def test_an_open_connection_does_not_make_a_failing_server_up(server, fault):
    server.set("cache", fault)
    assert server.check() == ([("external.unresponsive", CACHE, "CRITICAL")], "down")


def test_dropped_old_connections_are_a_stale_pool(server):
    rule = f"type filter hook input priority 0; tcp sport {server.port} drop"
    subprocess.run(
        [*server.inside, "nft", f"table inet t {{ chain c {{ {rule}; }}; }}"], check=True
    )
    server.request()
    wait_until(lambda: any(it.is_lost for it in read_tcp_sockets(server.provider.pid)))
    assert server.check() == ([], "unknown")
    assert server.check() == ([("external.stale_pool", CACHE, "CRITICAL")], "up")


def test_a_connection_to_a_former_address_is_a_stale_pool(server):
    server.set("address", SECOND)
    assert server.check(2) == ([], "up")
    assert server.check() == ([("external.stale_pool", CACHE, "CRITICAL")], "up")


def test_a_server_that_acknowledges_and_never_answers_is_busy(server):
    server.set("cache", "locked")
    server.request()
    wait = PeerWait(address=f"{FIRST}:7001")
    server.waits = [ServiceSockets(service="api", listens=True, waits_for=wait)]
    assert server.check(2) == ([("external.busy", CACHE, "CRITICAL")], "down")


@pytest.mark.parametrize(
    ("is_trusted", "verifies", "outcome"),
    [(True, "ca", Outcome.GREETED), (False, "ca", Outcome.UNTRUSTED), (False, "", Outcome.GREETED)],
)
def test_a_certificate_counts_only_as_far_as_the_caller_verifies_it(
    tmp_path, is_trusted, verifies, outcome
):
    (tmp_path / "other").mkdir()
    own, other = Authority(tmp_path), Authority(tmp_path / "other")

    def serve():
        while listener.fileno() >= 0:
            with suppress(OSError), listener.accept()[0] as link:
                if link.recv(8) == (8).to_bytes(4) + (80877103).to_bytes(4):
                    link.sendall(b"S")
                    own.context.wrap_socket(link, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        trusted = str((own if is_trusted else other).ca_file)
        address = Address(*listener.getsockname())
        setting = ServerSetting(address, "postgres", verifies=verifies, own_authority=trusted)
        assert fresh_test(os.getpid(), setting).outcome is outcome


@pytest.mark.parametrize(
    ("verifies", "outcome"), [("", Outcome.GREETED), ("full", Outcome.UNTRUSTED)]
)
def test_with_an_own_authority_the_name_counts_only_if_the_caller_checks_it(
    tmp_path, verifies, outcome
):
    own = Authority(tmp_path)

    def serve():
        while listener.fileno() >= 0:
            with suppress(OSError), listener.accept()[0] as link:
                own.context.wrap_socket(link, server_side=True).close()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        address, trusted = Address(*listener.getsockname()), str(own.ca_file)
        setting = ServerSetting(address, is_tls=True, verifies=verifies, own_authority=trusted)
        assert fresh_test(os.getpid(), setting).outcome is outcome


def test_a_truncated_answer_is_no_failed_lookup(monkeypatch):
    monkeypatch.setattr(ProcessResolver, "resolve", lambda *_: Resolution())
    assert fresh_test(os.getpid(), ServerSetting(Address(NAME, 1))).outcome is Outcome.UNTESTED
