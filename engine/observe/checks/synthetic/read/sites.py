"""Finds the TLS sites in the configuration of a local proxy."""

from collections.abc import Sequence

from engine.core.net.host_names import is_address
from engine.core.procfs.tcp import TcpState
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.datastores.read.processes import MAX_TCP_ROWS
from engine.observe.checks.synthetic.certificates import TlsEndpoint
from engine.observe.checks.synthetic.read.tls import LOOPBACK_OF_WILDCARD, is_local
from engine.observe.checks.traffic.read.processes import process_tree
from engine.observe.host.processes import network_of, socket_inodes
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.topology.proxy.model import Binding, ProxyConfig
from engine.observe.topology.proxy.read import config_of_processes


def proxy_config(service: ServiceTarget) -> ProxyConfig:
    """Return the configuration of the proxy that a running service has, or an empty one."""
    return config_of_processes(process_tree(service.pids[0]))


def tls_sites(service: ServiceTarget) -> tuple[list[TlsEndpoint], tuple[str, ...]]:
    """Return an endpoint for each TLS host name of ``service``, and what was not read.

    Only an address on which the service listens is used, whatever its files state.
    """
    pids = process_tree(main := service.pids[0])
    config = config_of_processes(pids)
    bound = [(host, it) for host in config.hosts for it in host.bindings if it.is_tls]
    if not bound:
        return [], config.problems
    inodes = {inode for pid in pids for inode in socket_inodes(pid)}
    table = read_tcp_sockets(main, states={TcpState.LISTEN}, max_rows=MAX_TCP_ROWS)
    sockets = [it.local for it in table if it.inode in inodes]
    network_pid = 0 if network_of(main) == network_of("self") else main
    found = {
        (name, binding.port): TlsEndpoint(
            host=address,
            port=binding.port,
            server_name=name,
            service=service.name,
            network_pid=network_pid,
            is_discovered=True,
            is_site=True,
            has_proxy_protocol=binding.has_proxy_protocol,
        )
        for host, binding in bound
        if (address := _address_of(binding, sockets, is_own_network=not network_pid))
        for name in host.names
    }
    return list(found.values()), config.problems


def _address_of(
    binding: Binding, sockets: Sequence[tuple[str, int]], *, is_own_network: bool
) -> str:
    """Return the address at which one of ``sockets`` serves ``binding``, or ""."""
    for host in (host for host, port in sockets if port == binding.port):
        if binding.host in ("", host):
            return LOOPBACK_OF_WILDCARD.get(host, host)
        is_shared = host in LOOPBACK_OF_WILDCARD and is_own_network
        if is_shared and is_address(binding.host) and is_local(binding.host):
            return binding.host
    return ""
