"""The kernel's binary answers agree with its text tables and its tools."""

import os
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from engine.core.procfs.tcp import TcpState, parse_tcp_sockets
from engine.observe.host import netlink, procfs

LISTENS = """
import socket
server = socket.create_server(("0.0.0.0", 8123))
print(flush=True)
input()
"""
GENERATIONS = """
import subprocess
from engine.observe.host.netlink import nftables_generation
for command in ("add table inet own", "list ruleset", "add chain inet own input"):
    subprocess.run(["nft", command], check=True, capture_output=True)
    print(nftables_generation())
"""


@pytest.fixture
def ports():
    """Yield the ports of listeners that each have one connection."""
    with ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server(("127.0.0.1", 0)))]
        with suppress(OSError):
            servers += [
                stack.enter_context(socket.create_server(("::1", 0), family=socket.AF_INET6))
            ]
        for server in servers:
            stack.enter_context(socket.create_connection(server.getsockname()[:2]))
            stack.enter_context(server.accept()[0])
        yield {it.getsockname()[1] for it in servers}


def own(sockets, ports):
    return {it for it in sockets if it.inode and {it.local.port, it.remote.port} & ports}


def test_sockets_are_listed_without_reading_the_text_tables(ports, monkeypatch):
    expected = own(parse_tcp_sockets(procfs.read_tcp_lines("self")), ports)
    monkeypatch.delattr(procfs, "_tcp_lines")
    assert len(expected) == 3 * len(ports)
    assert own(procfs.read_tcp_sockets(os.getpid()), ports) == expected
    listening = own(procfs.read_tcp_sockets("self", states={TcpState.LISTEN}), ports)
    assert listening == {it for it in expected if it.state is TcpState.LISTEN}
    assert ports <= procfs.read_listening_ports("self")


def test_the_text_tables_are_read_if_the_kernel_rejects_the_query(ports, monkeypatch):
    monkeypatch.setattr(netlink, "_BY_FAMILY", 99)
    assert len(own(procfs.read_tcp_sockets("self"), ports)) == 3 * len(ports)
    assert ports <= procfs.read_listening_ports("self")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can enter another network")
@pytest.mark.programs("unshare")
def test_one_thread_reads_another_network_and_leaves_it_again(monkeypatch):
    monkeypatch.delattr(procfs, "_tcp_lines")
    command = ["unshare", "--net", sys.executable, "-c", LISTENS]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
        other.stdout.readline()
        assert procfs.read_listening_ports(other.pid) == {8123}
        monkeypatch.delattr(threading.Thread, "start")
        assert [it.local.port for it in procfs.read_tcp_sockets(other.pid)] == [8123]
        networks = {it.readlink() for it in Path("/proc/self/task").glob("*/ns/net")}
        assert networks == {Path("/proc/self/ns/net").readlink()}
        other.communicate(b"\n")


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
@pytest.mark.programs("nft", "unshare")
def test_only_a_change_of_the_rules_raises_their_generation():
    command = ["unshare", "--net", sys.executable, "-c", GENERATIONS]
    first, listed, changed = map(int, subprocess.check_output(command).split())
    assert first == listed < changed
