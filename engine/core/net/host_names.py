"""Classification of DNS names as internal to the fleet or external. No I/O.

In ``orders.shop.svc.cluster.local`` the first label is a fleet service. In ``api.stripe.com`` it is
not, and matching on that label alone would blame the fleet's own ``api``. A name is internal if it
cannot exist in public DNS, or if it is in a domain that the fleet's services are known to use.
"""

from collections.abc import Container
from functools import lru_cache
from ipaddress import ip_address, ip_network

MAX_HOST_LENGTH = 253
"""Maximum length of a host name (RFC 1035)."""
_PRIVATE_LABELS = frozenset(["svc", "internal"])
"""Labels that mark a name as internal at any position, as in Kubernetes, cloud and corporate DNS."""
_PRIVATE_TLDS = frozenset(
    # From RFC 6761, 6762 and 8375, ICANN's list of names that it will never delegate, and Consul,
    # Nomad and Docker.
    [
        *("local", "localhost", "localdomain", "test", "arpa", "lan", "home"),
        *("corp", "mail", "intranet", "private", "consul", "docker", "cluster", "nomad"),
    ]
)
_PUBLIC_TLDS = frozenset(
    ["com", "net", "org", "edu", "gov", "mil", "int", "info", "biz", "example"]
)
_NOT_COUNTRY_CODES = frozenset(["qa", "ci", "db", "go", "js", "py", "rb"])
"""Two-letter labels that are more likely a namespace or a file extension than a country code."""
_PUBLIC_SECOND_LEVELS = frozenset(["co", "com", "net", "org", "gov", "edu", "ac", "or", "ne", "go"])
"""Second-level labels that are public suffixes before a country code, as in ``co.uk``."""
_MANAGED_SERVICE_DOMAINS = (
    *(".rds.amazonaws.com", ".cache.amazonaws.com", ".docdb.amazonaws.com"),
    *(".database.azure.com", ".database.windows.net", ".cache.windows.net", ".mongodb.net"),
    ".ts.net",
)
"""Domains of managed services in which the customer names the hosts and is their only user."""
_INSIDE = tuple(
    ip_network(it)
    for it in ("10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7")
)
_OCTETS = {str(it): it for it in range(256)}
_INSIDE_PREFIXES = frozenset(
    divmod(prefix, 256)
    for it in (*_INSIDE, ip_network("127.0.0.0/8"), ip_network("169.254.0.0/16"))
    if it.version == 4
    for prefix in range(int(it[0]) >> 16, (int(it[-1]) >> 16) + 1)
)
"""The first two octets of the local IPv4 addresses. No such network is smaller than a /16."""


def public_network(address: str) -> bytes:
    """Return a public IPv4 address or IPv6 /64 network in packed form, and nothing for other text."""
    # A busy log has more clients than a cache can hold, and ``ip_address`` is slow.
    try:
        a, b, c, d = address.split(".")
        octets = (_OCTETS[a], _OCTETS[b], _OCTETS[c], _OCTETS[d])
    except KeyError, ValueError:
        return _parse_public_network(address)
    return b"" if octets[:2] in _INSIDE_PREFIXES or not any(octets) else bytes(octets)


@lru_cache(maxsize=4_096)
def _parse_public_network(address: str) -> bytes:
    try:
        parsed = ip_address(address)
    except ValueError:
        return b""
    parsed = getattr(parsed, "ipv4_mapped", None) or parsed
    is_local = parsed.is_loopback or parsed.is_link_local or parsed.is_unspecified
    return b"" if is_local or any(parsed in it for it in _INSIDE) else parsed.packed[:8]


def is_address(host: str) -> bool:
    """Check whether ``host`` is an IP address rather than a name."""
    first, _, rest = host.partition(".")
    return ":" in host or (first.isdigit() and rest[:1].isdigit())


def host_in(url: str) -> str:
    """Return the host in ``url``, without credentials, port or path."""
    return url.partition("://")[2].partition("/")[0].rpartition("@")[2].partition(":")[0]


def internal_host_label(host: str, domains: Container[str] = ()) -> str:
    """Return the first label of ``host`` if the host is internal, or else an empty string.

    ``domains`` are the domains that the fleet's services are known to use.
    """
    first, _, rest = host.removesuffix(".").partition(".")
    if not rest:
        return first
    if len(host) > MAX_HOST_LENGTH or is_address(host):
        return ""
    return first if _is_own(first.lower(), rest.lower(), domains) else ""


def _is_own(first: str, rest: str, domains: Container[str]) -> bool:
    labels = rest.split(".")
    last = labels[-1]
    if last in _PRIVATE_TLDS or not _PRIVATE_LABELS.isdisjoint(labels):
        return True
    if "_" in rest:
        return True  # A Docker network name, as in ``orders.shop_default``.
    is_short = len(labels) == 1 or first.startswith(f"{labels[0]}-")
    if is_short and not _is_public_tld(last):
        # A service with its namespace, or a pod behind its service, as in ``orders-0.orders.shop``.
        return True
    if f".{rest}".endswith(_MANAGED_SERVICE_DOMAINS):
        return True
    return any(".".join(labels[start:]) in domains for start in range(len(labels) - 1))


def _is_public_tld(label: str) -> bool:
    """Check whether ``label`` is a public top-level domain, as in ``stripe.com`` or ``fly.io``."""
    is_country = (
        len(label) == 2 and label.isascii() and label.isalpha() and label not in _NOT_COUNTRY_CODES
    )
    return is_country or label in _PUBLIC_TLDS


def domain_of(host: str) -> str:
    """Return the parent domain of ``host``, or ``host`` itself if the parent is a public suffix."""
    labels = host.removesuffix(".").lower().split(".")
    if len(labels) < 2 or is_address(host):
        return ""
    beside = labels[1:]
    is_shared = len(beside) == 2 and len(beside[1]) == 2 and beside[0] in _PUBLIC_SECOND_LEVELS
    return ".".join(labels if is_shared or len(beside) == 1 else beside)
