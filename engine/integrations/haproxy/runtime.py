"""Reads and changes the servers of a running HAProxy through its runtime socket."""

import csv
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.traffic.read.processes import process_tree, web_server_of
from engine.observe.checks.traffic_readings import ProxyServer
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import path_in_root, proc_link, status_numbers
from engine.observe.host.readings import reading
from engine.observe.topology.proxy.read import config_of_processes

TIMEOUT_S = 2.0
MAX_REPLY_BYTES = 1 << 20
_STOPPED, _RUNNING = "0", "2"
_CONFIGURED, _ENABLED = 0x02, 0x04
"""The bits of ``srv_check_state`` and ``srv_agent_state``."""
_UNAVAILABLE = 0x7F & ~0x04
"""The bits of ``srv_admin_state`` for maintenance and drain. 0x04 only repeats the configuration."""


class ServerUse(NamedTuple):
    """What decides, besides its weight, whether a server gets requests."""

    requests: int
    """The running total."""
    is_sticky: bool
    """Whether a cookie or a stick table can bind clients to the server."""
    is_tracking: bool
    """Whether the server takes its health from another one."""
    checks: tuple[str, ...]
    """Which of the checks ``health`` and ``agent`` are configured."""
    is_held_down: bool
    """Whether the server is down, and no check runs that would bring it up."""


def admin_socket(pids: Sequence[int]) -> str:
    """Return the path of the admin socket of the HAProxy with these main processes, or ""."""
    tree = process_tree(pids[0]) if len(pids) == 1 else []
    path = config_of_processes(tree).admin_socket if web_server_of(tree) == "haproxy" else ""
    if not path:
        return ""
    # HAProxy opens the socket before it enters its chroot.
    is_on_host = proc_link(pids[0], "ns/mnt") == proc_link("self", "ns/mnt")
    candidates = (path_in_root(pids[0], path), *([path] if is_on_host else []))
    return next((it for it in candidates if _is_answered_by(it, tree)), "")


def _is_answered_by(path: str, pids: Sequence[int]) -> bool:
    """Check which HAProxy has a socket. One that starts later takes over a path that both name."""
    own = {str(it) for pid in pids for it in status_numbers(pid, "NSpid")[-1:] or (pid,)}
    with suppress(OSError):
        return not own.isdisjoint(re.findall(r"(?m)^Pid: (\d+)", send_command(path, "show info")))
    return False


@reading("haproxy.command")
def send_command(path: str, command: str) -> str:
    """Send one command to the runtime socket, and return the reply. Raise ``OSError`` on failure."""
    with HOST.connect(ConnectionTest.STATUS_SOCKET, Endpoint(path=path), TIMEOUT_S) as connection:
        connection.sendall(f"{command}\n".encode())
        with connection.makefile("rb") as reply:
            return reply.read(MAX_REPLY_BYTES).decode(errors="replace")


def read_servers(proxy: str, path: str) -> list[ProxyServer]:
    """Return the servers of all backends. Raise ``OSError`` if HAProxy does not respond."""
    return list(_parse(proxy, send_command(path, "show servers state")))


def read_use(path: str, name: str) -> ServerUse:
    """Return the use of ``BACKEND/SERVER``. Raise ``OSError`` if HAProxy does not respond."""
    backend, _, server = name.partition("/")
    statistics = csv.DictReader(send_command(path, f"show stat {backend} -1 -1").splitlines())
    rows = {it.get("svname"): it for it in statistics}
    own = rows.get(server, {})
    states = _rows(send_command(path, f"show servers state {backend}"))
    state = next((it for it in states if it.get("srv_name") == server), dict[str, str]())
    health, agent = (int(state.get(f"srv_{it}_state", 0)) for it in ("check", "agent"))
    return ServerUse(
        requests=int(own.get("stot") or 0),
        is_sticky=any(it.get("cookie") for it in rows.values())
        or "# table:" in send_command(path, "show table"),
        is_tracking=bool(own.get("tracked")),
        checks=tuple(
            it for it, bits in (("health", health), ("agent", agent)) if bits & _CONFIGURED
        ),
        is_held_down=state.get("srv_op_state") == _STOPPED and not (health | agent) & _ENABLED,
    )


def _rows(reply: str) -> Iterator[dict[str, str]]:
    columns: list[str] = []
    for line in reply.splitlines():
        if line.startswith("#"):
            columns = line[1:].split()
        else:
            yield dict(zip(columns, line.split(), strict=False))


def _parse(proxy: str, reply: str) -> Iterator[ProxyServer]:
    for row in _rows(reply):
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
