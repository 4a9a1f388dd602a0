"""Read-only access to the firewall rules of a network namespace."""

import re
import shlex
from collections.abc import Collection
from contextlib import suppress
from ipaddress import IPv6Address, ip_address

from engine.core.procfs.tcp import TcpState
from engine.observe.changes.read.machine.firewall import (
    has_legacy_tables,
    has_program,
    iptables_program,
    program_output,
    would_load_nftables,
)
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS
from engine.observe.host.files import is_same_file
from engine.observe.host.identity import own_pid, own_uid
from engine.observe.host.processes import local_addresses, network_of, proc_path
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.host.users import process_user
from engine.observe.walk.firewall import (
    Address,
    BlockingRule,
    Packet,
    Table,
    find_blocking_rule,
    find_redirect,
    parse_iptables,
    parse_nftables,
)
from engine.observe.walk.inbound import InboundResult, Passage, Receivers, judge_inbound

TableCache = dict[tuple[int, int], list[Table]]
"""The rules that have been read, by network namespace and IP version."""


def blocking_rule(
    network_pid: int,
    host: str,
    port: int,
    *,
    uid: int | None,
    is_inbound: bool = False,
    known: TableCache | None = None,
) -> BlockingRule | None:
    """Return the rule that blocks a new TCP connection, or None if there is none or it is unknown.

    The connection goes from the network namespace of ``network_pid`` (0 for this process's) to
    the IP address ``host``. With ``is_inbound``, it comes from an arbitrary public client instead.
    The commands for another namespace start with ``nsenter``.
    """
    try:
        address = ip_address(host.partition("%")[0])
        if isinstance(address, IPv6Address) and address.ipv4_mapped:
            address = address.ipv4_mapped
        pid = 0 if _is_own_namespace(network_pid) else network_pid
        if not (tables := _tables(pid, address.version, {} if known is None else known)):
            return None
        packet = _inbound(pid, address, port) if is_inbound else _outbound(pid, address, port, uid)
    except OSError, ValueError:
        return None
    redirect = find_redirect(tables, packet)
    if (
        redirect
        and redirect.port
        and not redirect.host
        and redirect.port not in _ports(pid, with_loopback=True)
    ):
        return _printed(pid, redirect.rule)
    rule = find_blocking_rule(tables, packet)
    return rule and _printed(pid, rule)


def outbound_rule(pid: int, host: str, port: int) -> tuple[str, str] | None:
    """Return the rule that blocks a connection of process ``pid``, and the command that lists it."""
    user = process_user(pid)
    rule = blocking_rule(pid, host, port, uid=user.uid if user else None)
    return (rule.text, rule.list_command) if rule else None


def inbound_passage(
    proxy_pid: int,
    host: str,
    port: int,
    proxy_ports: Collection[int],
    known: TableCache,
    *,
    is_direct: bool = True,
) -> InboundResult:
    """Return what happens to a visitor's connection to ``host``, in the network of a proxy.

    If the machine forwards the same port to the proxy's container, its rules count too.
    Without ``is_direct``, visitors may also come from a private network or through a tunnel.

    Raises:
        OSError: The rules cannot be listed.
        ValueError: They are malformed, or exceed a limit.
    """
    address, pid = ip_address(host), 0 if _is_own_namespace(proxy_pid) else proxy_pid

    def judged(at: int, container: Collection[str]) -> InboundResult:
        tables = _tables(at, address.version, known)
        if not tables:
            return InboundResult(Passage.OPEN)
        has_nat = any(it.is_nat and it.rules for table in tables for it in table.chains.values())
        receivers = Receivers(
            own := local_addresses(at or "self"),
            _ports(at, with_loopback=False) if has_nat else (),
            proxy_ports,
            container,
            lambda it: _route_field(_output(at, "ip", "route", "get", str(it)), "dev"),
        )
        same = (it for it in map(ip_address, own) if container and it.version == address.version)
        packet = _inbound(at, next(same, address), port)
        found = judge_inbound(tables, packet, receivers)
        if found.passage is Passage.BLOCKED and not is_direct:
            for interface in (packet.interface, *_tunnels(at)):
                other = packet._replace(interface=interface, may_be_private=True)
                if judge_inbound(tables, other, receivers).passage is not Passage.BLOCKED:
                    found = found._replace(passage=Passage.LIMITED)
        if found.passage is Passage.OPEN and (
            unread := [it.name for it in tables if not it.family]
        ):
            raise OSError(f"{unread[0]} cannot list the rules{' without root' * bool(own_uid())}")
        return found._replace(rule=found.rule and _printed(at, found.rule))

    inner = judged(pid, ())
    if (
        pid
        and inner.passage is Passage.OPEN
        and (outer := judged(0, local_addresses(pid))).is_forwarded
    ):
        return outer
    return inner


def _tunnels(pid: int) -> list[str]:
    """Return the interfaces without a link layer, which are those of a VPN."""
    with suppress(NotRecordedError):
        return _read_tunnels(pid)
    return []


@reading("walk.tunnels", is_optional=True)
def _read_tunnels(pid: int) -> list[str]:
    return re.findall(r"(?m)^\d+: ([^:@\s]+).* link/none", _output(pid, "ip", "-o", "link", "show"))


def _printed(pid: int, rule: BlockingRule) -> BlockingRule:
    prefix = f"nsenter -n -t {pid} " if pid else ""
    return BlockingRule(_printed_text(pid, rule), prefix + rule.list_command)


def _ports(pid: int, *, with_loopback: bool) -> set[int]:
    rows = read_tcp_sockets(
        pid or own_pid(), states=frozenset({TcpState.LISTEN}), max_rows=MAX_TCP_ROWS
    )
    return {
        it.local_port for it in rows if with_loopback or not ip_address(it.local.host).is_loopback
    }


def _tables(pid: int, version: int, known: TableCache) -> list[Table]:
    if (key := (network_of(pid or "self"), version)) not in known:
        known[key] = _read_tables(pid, version)
    return known[key]


def _is_own_namespace(pid: int) -> bool:
    return not pid or is_same_file(proc_path(pid, "ns/net"), proc_path("self", "ns/net"))


def _output(pid: int, *argv: str) -> str:
    return program_output(pid, *argv) or ""


def _read_tables(pid: int, version: int) -> list[Table]:
    """Return all tables. A listing that fails becomes a table without a family, named after its program."""
    tables: list[Table] = []
    if not would_load_nftables():
        program = iptables_program(version, "nft")
        dump = program_output(pid, f"{program}-save")
        tables += parse_iptables(dump or "", program)
        if ruleset := program_output(pid, "nft", "-j", "list", "ruleset"):
            tables += parse_nftables(ruleset, tables)
        elif has_program("nft"):
            tables.append(Table("", "nft"))
        elif has_program(f"{program}-save") and (dump is None or "is incompatible" in dump):
            tables.append(Table("", f"{program}-save"))
    if has_legacy_tables(pid, version):
        program = iptables_program(version, "legacy")
        dump = program_output(pid, f"{program}-save")
        tables += [Table("", f"{program}-save")] if dump is None else parse_iptables(dump, program)
    return tables


def _is_local(pid: int, address: Address) -> bool:
    return str(address) in local_addresses(pid or "self")


def _outbound(pid: int, address: Address, port: int, uid: int | None) -> Packet:
    if address.is_loopback or address.is_unspecified:
        source = ip_address("127.0.0.1" if address.version == 4 else "::1")
        destination = source if address.is_unspecified else address
        return Packet(address.version, source, destination, port, uid, "lo")
    if _is_local(pid, address):
        return Packet(address.version, address, address, port, uid, "lo")
    # This asks the kernel for its routing decision and sends no packet.
    user = () if uid is None else ("uid", str(uid))
    route = _output(pid, "ip", "route", "get", str(address), *user)
    sender, interface = _route_field(route, "src"), _route_field(route, "dev")
    return Packet(
        address.version, ip_address(sender) if sender else None, address, port, uid, interface
    )


def _inbound(pid: int, address: Address, port: int) -> Packet:
    route = _output(pid, "ip", f"-{address.version}", "route", "show", "default")
    # Behind a cloud provider's NAT, the packet does not arrive with the public address.
    destination = address if _is_local(pid, address) else None
    interface = _route_field(route, "dev")
    return Packet(address.version, None, destination, port, None, interface, is_inbound=True)


def _route_field(route: str, name: str) -> str | None:
    found = re.search(rf"\b{name} (\S+)", route)
    return found[1] if found else None


def _printed_text(pid: int, rule: BlockingRule) -> str:
    """Return a rule's text. For nftables this takes a listing, because the JSON has no text."""
    if rule.handle:
        program, *arguments = shlex.split(rule.list_command)
        # The text identifies a finding, so it must not have the counters' values.
        listing = _output(pid, program, "--stateless", *arguments)
        if found := re.search(rf"(?m)^\t\t(.*) # handle {rule.handle}$", listing):
            return f"{found[1]} (chain {' '.join(arguments[-3:])})"
    return rule.text
