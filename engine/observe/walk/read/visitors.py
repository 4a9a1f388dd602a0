"""Tests the firewall between the visitors and a site, for each IP version that they use."""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from ipaddress import ip_address

from engine.observe.changes.read.machine.firewall import has_program, would_load_nftables
from engine.observe.checks.mapping.read.settings import read_hosts_file
from engine.observe.host.identity import own_pid
from engine.observe.host.processes import all_pids, local_addresses, name_of
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.topology.model import Site
from engine.observe.walk.addresses import WEB_PORTS
from engine.observe.walk.firewall import is_public_address
from engine.observe.walk.inbound import bypassed, describe_inbound, unread_firewall
from engine.observe.walk.model import FirewallTest
from engine.observe.walk.read.firewall import TableCache, inbound_passage
from engine.observe.walk.read.holders import listeners_in, local_client

_TUNNELS = re.compile(r"cloudflared|ngrok|tailscaled|tor|frpc|rathole|(?:auto)?ssh|socat|stunnel4?")
"""An idle tunnel has no connection to the proxy."""


def check_visitor_firewall(
    site: Site,
    pid: int,
    named: Sequence[str],
    proxy_ports: Collection[int],
    known: TableCache,
    *,
    is_visited: bool = False,
) -> FirewallTest:
    """Test the rules before the proxy ``pid``. ``named`` has the addresses of the site's host name.

    ``is_visited`` is whether the access log shows that visitors are still served.
    """
    own = [it for it in local_addresses(pid) if not ip_address(it).is_link_local]
    if site.address is None or not own:
        return FirewallTest()
    if not (would_load_nftables() or has_program("nft") or has_program("iptables-save")):
        # Such a machine hardly has rules, so the site's state does not depend on this.
        return unread_firewall("neither nft nor iptables is installed")._replace(summary="")
    direct = sorted((it for it in named if it in own), key=lambda it: ip_address(it).is_global)
    hosts = {
        ":" in it: it
        for it in direct or [site.address.host if site.address.host in own else own[0]]
    }
    reached = [it for it in named if it in own or it in local_addresses("self")]
    # Visitors do not read this machine's hosts file.
    is_direct = any(map(is_public_address, reached)) and not _is_listed(site)
    try:
        results = {
            it: inbound_passage(pid, it, site.address.port, proxy_ports, known, is_direct=is_direct)
            for it in hosts.values()
        }
    except (OSError, ValueError) as error:
        return unread_firewall(str(error))
    is_elsewhere = not reached and not all(ip_address(it).is_loopback for it in named)
    found = describe_inbound(site, results, reached, is_elsewhere=is_elsewhere)
    if is_visited:
        return bypassed(found, "Visitors' requests still succeed")
    if found.cause and found.cause.is_confirmed and not is_direct:
        with suppress(NotRecordedError):
            if client := local_client(pid, site.address.port):
                return bypassed(found, f"{client.name} is connected to the port from this server")
            if tunnel := _running_tunnel():
                return bypassed(found, f"{tunnel} runs on this server")
    return found


@reading("walk.loopback_only", key=lambda site, *_: site.name, is_optional=True)
def is_loopback_only(site: Site, pid: int, named: Sequence[str], /) -> bool:
    """Check whether a site's name leads to this machine, where only loopback has a web port open."""
    if site.address is None or set(named).isdisjoint(local_addresses(pid)):
        return False
    ports = {*WEB_PORTS, site.address.port}
    web = [it for it in listeners_in(pid) or () if it.port in ports]
    has_web_port = any(it.port in WEB_PORTS for it in web)
    if not has_web_port or not all(ip_address(it.host).is_loopback for it in web):
        return False
    return not (_running_tunnel() or local_client(pid, site.address.port))


@reading("walk.tunnel", is_optional=True)
def _running_tunnel() -> str:
    return next(filter(_TUNNELS.fullmatch, map(name_of, all_pids())), "")


def _is_listed(site: Site) -> bool:
    return "".join(site.host_names[:1]) in read_hosts_file(own_pid())
