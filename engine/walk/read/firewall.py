"""Read-only access to the firewall rules of a network namespace."""

import re
import shlex
from ipaddress import IPv6Address, ip_address
from pathlib import Path

from engine.changes.read.machine.firewall import (
    has_legacy_tables,
    iptables_program,
    program_output,
    would_load_nftables,
)
from engine.host.processes import local_addresses, network_of
from engine.walk.firewall import (
    Address,
    BlockingRule,
    Packet,
    Table,
    find_blocking_rule,
    parse_iptables,
    parse_nftables,
)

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
        known, key = {} if known is None else known, (network_of(pid or "self"), address.version)
        if key not in known:
            known[key] = _read_tables(pid, address.version)
        if not (tables := known[key]):
            return None
        packet = _inbound(pid, address, port) if is_inbound else _outbound(pid, address, port, uid)
    except (OSError, ValueError):
        return None
    if (rule := find_blocking_rule(tables, packet)) is None:
        return None
    prefix = f"nsenter -n -t {pid} " if pid else ""
    return BlockingRule(_printed_text(pid, rule), prefix + rule.list_command)


def _is_own_namespace(pid: int) -> bool:
    return not pid or Path(f"/proc/{pid}/ns/net").samefile("/proc/self/ns/net")


def _output(pid: int, *argv: str) -> str:
    return program_output(pid, *argv) or ""


def _read_tables(pid: int, version: int) -> list[Table]:
    tables: list[Table] = []
    if not would_load_nftables():
        tables += _read_iptables(pid, iptables_program(version, "nft"))
        if dump := _output(pid, "nft", "-j", "list", "ruleset"):
            tables += parse_nftables(dump, tables)
    if has_legacy_tables(pid, version):
        tables += _read_iptables(pid, iptables_program(version, "legacy"))
    return tables


def _read_iptables(pid: int, program: str) -> list[Table]:
    return parse_iptables(_output(pid, f"{program}-save"), program)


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
