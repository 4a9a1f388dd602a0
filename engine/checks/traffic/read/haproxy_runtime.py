"""Reads and changes the servers of a running HAProxy through its runtime socket."""

import socket
from collections.abc import Iterator, Sequence
from contextlib import suppress

from engine.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.checks.traffic.read.processes import process_tree, web_server_of
from engine.checks.traffic_readings import ProxyServer
from engine.topology.proxy.read import config_of_processes

TIMEOUT_S = 2.0
MAX_REPLY_BYTES = 1 << 20
_RUNNING = "2"
_UNAVAILABLE = 0x7F & ~0x04
"""The bits of ``srv_admin_state`` for maintenance and drain. 0x04 only repeats the configuration."""


def admin_socket(pids: Sequence[int]) -> str:
    """Return the path of the admin socket of the HAProxy with these main processes, or ""."""
    tree = process_tree(pids[0]) if len(pids) == 1 else []
    path = config_of_processes(tree).admin_socket if web_server_of(tree) == "haproxy" else ""
    return path and f"/proc/{pids[0]}/root{path}"


def send_command(path: str, command: str) -> str:
    """Send one command to the runtime socket, and return the reply. Raise ``OSError`` on failure."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(TIMEOUT_S)
        connection.connect(path)
        connection.sendall(f"{command}\n".encode())
        with connection.makefile("rb") as reply:
            return reply.read(MAX_REPLY_BYTES).decode(errors="replace")


def read_servers(proxy: str, path: str) -> list[ProxyServer]:
    """Return the servers of all backends. Raise ``OSError`` if HAProxy does not respond."""
    return list(_parse(proxy, send_command(path, "show servers state")))


def _parse(proxy: str, reply: str) -> Iterator[ProxyServer]:
    columns: list[str] = []
    for line in reply.splitlines():
        if line.startswith("#"):
            columns = line[1:].split()
            continue
        row = dict(zip(columns, line.split(), strict=False))
        with suppress(KeyError, ValueError):
            yield ProxyServer(
                proxy=proxy,
                name=f"{row['be_name']}/{row['srv_name']}",
                address=row["srv_addr"],
                port=int(row["srv_port"]),
                weight=int(row["srv_uweight"]),
                is_ready=row["srv_op_state"] == _RUNNING
                and not int(row["srv_admin_state"]) & _UNAVAILABLE,
            )


class ProxyServerCollector(Collector):
    """Reports the servers of one HAProxy. It reports none while the socket cannot be used."""

    checks = ()
    interval_s = 5.0

    def __init__(self, service: str) -> None:
        self.name, self.service = f"servers of {service}", service

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the state of each server."""
        target = context.service(self.service)
        with suppress(OSError):
            if target is not None and (path := admin_socket(target.pids)):
                return CollectorResult(servers=tuple(read_servers(self.service, path)))
        return CollectorResult()


def server_collectors(services: Sequence[ServiceTarget]) -> Iterator[Collector]:
    """Yield a collector for each service that runs HAProxy."""
    for it in services:
        if it.pids and web_server_of(process_tree(it.pids[0])) == "haproxy":
            yield ProxyServerCollector(it.name)
