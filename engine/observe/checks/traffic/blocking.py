"""Decides whether a flooding client may be blocked, and writes rules for web servers. No I/O."""

import ipaddress
import re
from collections import Counter
from collections.abc import Collection, Iterable

import msgspec

from engine.core.procfs.tcp import TcpState, TcpTableRow
from engine.observe.checks.fix_readings import ClientBlock
from engine.observe.checks.traffic.clients import CDN_NETWORKS, MAX_AGENT_CHARS
from engine.observe.checks.traffic.conventions import TRAFFIC, BlockRules

STANDARD_WEB_PORTS = frozenset({80, 443})
SSH_PORT = 22
MAX_PORTS = 15
"""The most that one rule of iptables can match."""
_OPEN = frozenset({TcpState.ESTABLISHED, TcpState.CLOSE_WAIT})
_INTERNAL = (
    *("0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16"),
    *("172.16.0.0/12", "192.168.0.0/16", "224.0.0.0/3", "::/127", "fc00::/7", "fe80::/10"),
)
_UNSAFE = re.compile(r"[^A-Za-z0-9/_-]")
_VERSION = re.compile(r"(?<=/)\d+(?:\.\d+){3}")


class ProxyNetwork(msgspec.Struct, frozen=True, kw_only=True):
    """What the kernel shows about the network of a web server."""

    ports: frozenset[int]
    """The ports on which the web server listens."""
    sockets: tuple[TcpTableRow, ...]
    """All TCP sockets of its network namespace."""
    neighbours: frozenset[str] = frozenset()
    """The addresses of gateways, and those in ``/etc/hosts``."""


def parse_address(text: str) -> str:
    """Return an IP address in its canonical form, or an empty string if ``text`` is none."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return ""
    # An IPv6 zone can hold any text.
    return "" if "%" in text else str(getattr(address, "ipv4_mapped", None) or address)


def is_known_proxy(address: str, trusted_proxies: Iterable[str]) -> bool:
    """Check whether ``address`` belongs to a well-known CDN or to a configured load balancer."""
    return _is_in(address, (*CDN_NETWORKS, *trusted_proxies))


def is_internal(address: str) -> bool:
    """Check whether ``address`` is a loopback, private or link-local one."""
    return _is_in(address, _INTERNAL)


def _is_in(address: str, networks: Iterable[str]) -> bool:
    parsed = ipaddress.ip_address(address)
    return any(parsed in ipaddress.ip_network(it, strict=False) for it in networks)


def web_ports(network: ProxyNetwork, site_ports: Collection[int]) -> tuple[int, ...]:
    """Return the ports on which a web server serves sites. It may relay other protocols on others."""
    ports = network.ports & {*STANDARD_WEB_PORTS, *site_ports} - {SSH_PORT}
    return tuple(sorted(ports))[:MAX_PORTS]


def block_objection(block: ClientBlock, network: ProxyNetwork) -> str:
    """Return why the kernel's tables do not justify ``block``, or an empty string."""
    address, ports = block.address, set(block.ports)
    if not address or parse_address(address) != address or is_internal(address):
        return "a loopback or private address may be a proxy or one of your hosts"
    if not ports or SSH_PORT in ports or not ports <= network.ports:
        return "the web server's ports are not known"
    if address in network.neighbours or any(it.local.host == address for it in network.sockets):
        return "the address belongs to a gateway or to one of your hosts"
    if any(it.local_port not in ports and it.remote.host == address for it in network.sockets):
        return "the address has other connections with this host, such as an SSH session"
    peers = Counter(
        it.remote.host for it in network.sockets if it.state in _OPEN and it.local_port in ports
    )
    # A forged log line must not select a visitor, so the kernel has to show the same client.
    if not peers[address] or peers[address] < max(peers.values()):
        return "the kernel does not show it as the web server's busiest direct peer"
    return ""


def _rules_of(server: str) -> BlockRules | None:
    return found.block_rules if (found := TRAFFIC.for_program(server)) else None


def address_rule(server: str, address: str, *, is_forwarded: bool) -> str:
    """Return the rule with which ``server`` rejects a client, or "" if there is none."""
    rules, plain = _rules_of(server), parse_address(address)
    if rules is None or not plain:
        return ""
    pattern = f"(^|[ ,]){plain.replace('.', '[.]')}(,|$)"
    return rules.forwarded.format(pattern) if is_forwarded else rules.peer.format(plain)


def agent_rule(server: str, agent: str) -> str:
    """Return the rule with which ``server`` rejects a user agent, or "" if there is none.

    Each character that could have a meaning in a configuration or a shell becomes a wildcard.
    """
    rules, pattern = _rules_of(server), _UNSAFE.sub(".", agent)
    if rules is None or sum(map(str.isalnum, pattern)) < len(pattern) / 3:
        return ""  # So many wildcards would match other user agents.
    end = "$" if len(agent) < MAX_AGENT_CHARS else ""
    # A version such as 120.0.0.0 looks like an address, which reports would hide.
    pattern = _VERSION.sub("[0-9.]+", pattern[:MAX_AGENT_CHARS])
    return rules.agent.format(f"^{pattern}{end}")
