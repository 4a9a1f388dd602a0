"""Separates users from crawlers, monitors and scanners, and tells clients apart. No I/O."""

import ipaddress
import re
from collections.abc import Iterable
from functools import lru_cache

from engine.observe.checks.traffic.log_fields import Request

OWN_AGENT = "incident-commander"
MAX_AGENT_CHARS = 256
MAX_CLIENTS = 100
"""Distinct clients are counted up to this number."""
MAX_FORWARDED_CLIENTS = 1_024
"""The number of recent clients that are recognized when they arrive through another proxy."""
_NUMBERS = 1 << 48
_NO_PEER = ("", "-")

_PRIVATE = tuple(
    ipaddress.ip_network(it)
    for it in ("127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1", "fc00::/7")
)
CDN_NETWORKS = (
    # Cloudflare: https://www.cloudflare.com/ips/
    *("173.245.48.0/20", "103.21.244.0/22", "103.22.200.0/22", "103.31.4.0/22", "141.101.64.0/18"),
    *("108.162.192.0/18", "190.93.240.0/20", "188.114.96.0/20", "197.234.240.0/22"),
    *("198.41.128.0/17", "162.158.0.0/15", "104.16.0.0/13", "104.24.0.0/14", "172.64.0.0/13"),
    *("131.0.72.0/22", "2400:cb00::/32", "2606:4700::/32", "2803:f800::/32", "2405:b500::/32"),
    *("2405:8100::/32", "2a06:98c0::/29", "2c0f:f248::/32"),
    # Fastly: https://api.fastly.com/public-ip-list
    *("23.235.32.0/20", "43.249.72.0/22", "103.244.50.0/24", "103.245.222.0/23"),
    *("103.245.224.0/24", "104.156.80.0/20", "140.248.64.0/18", "140.248.128.0/17"),
    *("146.75.0.0/17", "151.101.0.0/16", "157.52.64.0/18", "167.82.0.0/17", "167.82.128.0/20"),
    *("167.82.160.0/20", "167.82.224.0/20", "172.111.64.0/18", "185.31.16.0/22"),
    *("199.27.72.0/21", "199.232.0.0/16", "2a04:4e40::/32", "2a04:4e42::/32"),
    # Google Cloud's load balancers: https://cloud.google.com/load-balancing/docs/firewall-rules
    *("35.191.0.0/16", "130.211.0.0/22", "34.96.0.0/20", "34.127.192.0/18"),
    *("2600:2d00:1:1::/64", "2600:2d00:1:b029::/64"),
)
_CDNS = tuple(map(ipaddress.ip_network, CDN_NETWORKS))
_ROBOT = re.compile(
    # Our own probes, then crawlers, link previews, health checks, uptime monitors and scanners.
    # HTTP libraries and curl are missing on purpose: they are the users of an API.
    r"incident-commander"
    r"|(?<!cu)bot(?:[/;)\-]|$| \d)|crawl|spider|slurp|\+https?://|facebookexternalhit|ia_archiver"
    r"|mediapartners|feedfetcher|googleother|lighthouse|bingpreview"
    r"|kube-probe|health.?check|googlehc|envoy/hc|internal dummy connection|load balancer agent"
    r"|uptime|pingdom|statuscake|site24x7|gatus|blackbox.exporter|prometheus/|zabbix|nagios"
    r"|check_http|monitoring-plugins|icinga|monit/|netdata|datadog|synthetics|newrelicpinger"
    r"|checkly|stackdriver|traffic-manager|telegraf"
    r"|zgrab|masscan|nmap|nikto|sqlmap|nuclei|wpscan|censys|shodan|expanse|nessus|openvas"
    r"|acunetix|gobuster|dirbuster|fuzz faster|l9explore|l9tcpid|internetmeasurement"
)
_HEALTH_PATH = re.compile(
    r"(?:/api(?:/v\d)?|/actuator|/-)?/_{0,2}"
    r"(?:health(?:z|y|[-_]?check)?(?:/(?:live|ready|liveness|readiness|startup))?|livez|liveness|readyz?|readiness|ping|up|metrics"
    r"|(?:nginx|stub|server|fpm)[-_]status|robots\.txt|heartbeat)_{0,2}/?"
)


@lru_cache(maxsize=2_048)
def _is_robot_prefix(agent: str) -> bool:
    return _ROBOT.search(agent.lower()) is not None


def is_robot(agent: str) -> bool:
    """Check whether the User-Agent ``agent`` belongs to a crawler, a monitor or a scanner."""
    return _is_robot_prefix(agent[:MAX_AGENT_CHARS])


def is_own_probe(agent: str) -> bool:
    """Check whether the User-Agent ``agent`` is that of this product."""
    return OWN_AGENT in agent


def is_health_path(path: str) -> bool:
    """Check whether ``path`` is a conventional address for health checks or metrics."""
    return _HEALTH_PATH.fullmatch(path) is not None


@lru_cache(maxsize=4_096)
def _parse_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


@lru_cache(maxsize=256)
def is_private(peer: str) -> bool:
    """Check whether ``peer`` is this machine or an address of a private network."""
    address = _parse_address(peer)
    return peer == "unix" or (address is not None and any(address in it for it in _PRIVATE))


@lru_cache(maxsize=4_096)
def is_cdn(peer: str) -> bool:
    """Check whether the address ``peer`` belongs to a well-known CDN."""
    address = _parse_address(peer)
    return address is not None and any(address in it for it in _CDNS)


def _number_of(client: str) -> int:
    if ":" in client and (address := _parse_address(client)) is not None:
        client = address.packed[:8].hex() if address.version == 6 else str(address)
    return hash(client) % _NUMBERS


def is_from(request: Request, address: str) -> bool:
    """Check whether the client at ``address`` sent ``request``, directly or through a proxy."""
    senders = (request.client, request.forwarded_for.rpartition(",")[2].strip())
    return _number_of(address) in (_number_of(it[:64]) for it in senders)


def verified_count(clients: Iterable[int]) -> int:
    """Count the clients that can justify an action. All those that one peer claims count as one."""
    distinct = set(clients)
    claims = [divmod(~it, _NUMBERS) for it in distinct if it < 0]
    behind_peers = min(len({name for name, _ in claims}), len({peer for _, peer in claims}))
    return max(len(distinct) - len(claims), behind_peers)


class ClientResolver:
    """Maps a request to a number that stands for its client."""

    def __init__(self, trusted_proxies: Iterable[str] = ()) -> None:
        self._trusted = [ipaddress.ip_network(it, strict=False) for it in trusted_proxies]
        self._first_peers: dict[int, str] = {}

    def client_of(self, request: Request) -> int:
        """Return the client's number. All addresses of one IPv6 /64 network are one client."""
        return _number_of(self._verified_address_of(request))

    def address_of(self, request: Request) -> str:
        """Return the client's address, or the one that a proxy claims for it. The text is untrusted."""
        if request.forwarded_for in ("", "-"):
            return request.client[:64]
        if self._trusted or not is_private(request.client[:64]):
            return self._verified_address_of(request)
        return request.forwarded_for.rpartition(",")[2].strip()[:64]

    def _verified_address_of(self, request: Request) -> str:
        client = request.client[:64]
        if self._trusted and request.forwarded_for:
            # Each proxy appends its peer, so entries left of the first untrusted one may be forged.
            hops = request.forwarded_for.split(",")
            while hops and self._is_trusted(client):
                client = hops.pop().strip()[:64]
        return client

    def claimed_client_of(self, request: Request) -> int:
        """Like ``client_of``, but negative for a client that an unlogged or unlisted private peer names."""
        peer = request.client[:64]
        if not request.forwarded_for:
            return _number_of(peer)
        if request.forwarded_for == "-" or (self._trusted and self._is_trusted(peer)):
            return self.client_of(request)
        before, _, last = request.forwarded_for.rpartition(",")
        hops = before if before and is_cdn(last.strip()[:64]) else request.forwarded_for
        if peer not in _NO_PEER and (self._trusted or not is_private(peer)):
            # Many direct visitors have a company's proxy, which names the same private addresses.
            client = hops.partition(",")[0].strip()[:64]
            is_unique = _parse_address(client) is not None and not is_private(client)
            return _number_of(self._first_peer(hash(hops), peer) if is_unique else peer)
        claimed = _number_of(hops.rpartition(",")[2].strip()[:64])
        return ~(claimed * _NUMBERS + _number_of(self._first_peer(claimed, peer)))

    def _first_peer(self, client: int, peer: str) -> str:
        """Return the first peer that has named ``client``. A CDN spreads one client over many peers."""
        first = self._first_peers[client] = self._first_peers.pop(client, peer)
        if len(self._first_peers) > MAX_FORWARDED_CLIENTS:
            del self._first_peers[next(iter(self._first_peers))]
        return first

    def _is_trusted(self, client: str) -> bool:
        address = _parse_address(client)
        return address is not None and any(address in it for it in self._trusted)
