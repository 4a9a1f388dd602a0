"""Reads from the kernel which peers a web server has, before one of them is blocked."""

from collections.abc import Collection, Iterator

from engine.core.procfs.tcp import decode_address, parse_tcp_rows
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic.blocking import (
    ProxyNetwork,
    block_objection,
    parse_address,
    web_ports,
)
from engine.observe.checks.traffic.read.processes import read_listeners
from engine.observe.host import files, identity
from engine.observe.host.processes import proc_path, proc_text
from engine.observe.host.procfs import MAX_TCP_ROWS, read_tcp_lines

_CAP_NET_ADMIN = 12


def firewall_tool() -> str:
    """Return the path of nft or else of iptables, or "" if this process cannot use either."""
    effective = proc_text("self", "status").partition("CapEff:")[2].split()[:1]
    if not effective or not int(effective[0], 16) >> _CAP_NET_ADMIN & 1:
        return ""
    found = (files.which(it, "/usr/sbin:/sbin:/usr/bin") for it in ("nft", "iptables"))
    return next(filter(None, found), "")


def find_block(
    proxy: ServiceTarget, site_ports: Collection[int], address: str
) -> ClientBlock | str:
    """Return the block of ``address`` on the web ports of ``proxy``, or why there can be none."""
    listeners = read_listeners(proxy)
    try:
        own = files.read_link(proc_path("self", "ns/net"))
        sockets = tuple(parse_tcp_rows(read_tcp_lines(identity.own_pid(), strict=True)))
    except OSError:
        return "the kernel's socket table cannot be read"
    if len(sockets) >= MAX_TCP_ROWS - 2:
        return "the host has too many connections to rule out an SSH session"
    if any(it.network != own for it in listeners):
        return "the web server runs in a container's network"
    network = ProxyNetwork(
        ports=frozenset(port for it in listeners for port in it.ports),
        sockets=sockets,
        neighbours=frozenset(_neighbours()),
    )
    block = ClientBlock(proxy=proxy.name, address=address, ports=web_ports(network, site_ports))
    if objection := block_objection(block, network):
        return objection
    return block if firewall_tool() else "that needs root, and nftables or iptables"


def _neighbours() -> Iterator[str]:
    for row in map(str.split, _text(proc_path("self", "net/route")).splitlines()[1:]):
        yield from map(decode_address, row[2:3])
    for row in map(str.split, _text(proc_path("self", "net/ipv6_route")).splitlines()):
        for gateway in row[4:5]:
            yield parse_address(":".join(gateway[at : at + 4] for at in range(0, 32, 4)))
    for row in map(str.split, _text("/etc/hosts").splitlines()):
        yield from map(parse_address, row[:1])


def _text(path: str) -> str:
    return files.read_text(path).rpartition("\n")[0]
