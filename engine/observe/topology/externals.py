"""What a service's settings show about the servers on other machines that it calls. No I/O."""

import re
from collections.abc import Iterable, Sequence

from engine.core.integrations import integrations
from engine.observe.topology.mentions import DEFAULT_PORTS, STORE_PORTS, mentioned_addresses
from engine.observe.topology.model import MapPart
from engine.observe.topology.proxy.model import Address

DNS, HTTP, MAIL, STORE = "dns", "http", "smtp", "store"
"""The kinds of external dependency, besides the names of integrations. "" is an unknown kind."""
DNS_PORT, MAX_AUTHORITY_FILES = 53, 4
_KINDS = {DNS_PORT: DNS, 80: HTTP, 443: HTTP, 25: MAIL, 465: MAIL, 587: MAIL}
_TITLES = {DNS: "resolver", HTTP: "HTTP service", MAIL: "mail server", STORE: "data store"}
_TLS_PORTS = frozenset({443, 465, 636, 5671})
_SCHEME = re.compile(r"\b([a-z\d]{2,12})(?:\+\w+)?://")
_AUTHORITY = r"=[\"']?(/[\w./-]{1,200})"
_OWN_AUTHORITY = re.compile(rf"(?i)(?:sslrootcert|ssl_ca_certs){_AUTHORITY}")
_ADDED_AUTHORITY = re.compile(rf"(?:_CA_BUNDLE|_EXTRA_CA_CERTS|SSL_CERT_FILE){_AUTHORITY}")
_VERIFIES = re.compile(r"(?i)sslmode=[\"']?verify-(ca|full)")
_FORWARD_PROXY = re.compile(r"(?i)(?:export )?(?:https?|all)_proxy=.")


class ServerSetting(MapPart, frozen=True):
    """How a service connects to a server."""

    address: Address
    kind: str = ""
    is_declared: bool = False
    """Whether a URL's scheme gives the kind. Otherwise only the port suggests it."""
    is_tls: bool = False
    """Whether TLS begins with the first byte."""
    verifies: str = ""
    """``ca`` or ``full``, if the settings demand a valid certificate. ``full`` includes its name."""
    own_authority: str = ""
    """The file of the only authorities that the service trusts for this server."""
    added_authorities: tuple[str, ...] = ()
    """The files of the authorities that it may trust besides those of its system."""


def kind_at(port: int) -> str:
    """Return the kind of server for which ``port`` is the standard one."""
    for name, integration in integrations().items():
        if port in integration.ports and port in STORE_PORTS:
            return integration.pools or name
    return _KINDS.get(port, STORE if port in STORE_PORTS else "")


def is_store(kind: str) -> bool:
    """Check whether a kind is that of a database, a cache or a broker."""
    return kind not in ("", DNS, HTTP, MAIL)


def title_of(kind: str) -> str:
    """Return a noun for a kind, such as ``mail server``."""
    known = integrations().get(kind)
    return f"{known.title} server" if known else _TITLES.get(kind, "external dependency")


def setting_at(address: Address) -> ServerSetting:
    """Return what the port alone suggests about a server."""
    return ServerSetting(address, kind_at(address.port), is_tls=address.port in _TLS_PORTS)


def server_settings(
    lines: Sequence[str], addresses: Iterable[Address]
) -> tuple[ServerSetting, ...]:
    """Return the protocol and the TLS options of each TCP address that a service's settings name.

    A web address is left out if the service has a forward proxy, because it does not connect there.
    """
    urls: dict[Address, tuple[str, str]] = {}
    for line in lines:
        if len(schemes := set(_SCHEME.findall(line[:1_000].lower()))) == 1:
            urls |= dict.fromkeys(mentioned_addresses([line]), (schemes.pop(), line))
    options = "\n".join(line for line in lines if "://" not in line and not line.startswith("#"))
    added = tuple(dict.fromkeys(_ADDED_AUTHORITY.findall(options)))[:MAX_AUTHORITY_FILES]
    has_proxy = any(map(_FORWARD_PROXY.match, lines))
    found: list[ServerSetting] = []
    for address in sorted(it for it in addresses if it.host):
        scheme, url = urls.get(address, ("", ""))
        is_declared = scheme in DEFAULT_PORTS
        kind = kind_at(DEFAULT_PORTS.get(scheme, address.port))
        is_tls = scheme[:-1] in DEFAULT_PORTS and scheme.endswith("s")
        is_tls = is_tls if is_declared and kind != MAIL else is_tls or address.port in _TLS_PORTS
        if kind == HTTP and has_proxy and not _FORWARD_PROXY.match(url):
            continue
        # The variables of a database's client library do not apply to a server that begins with TLS.
        text = url if is_tls else f"{url}\n{options}"
        verifies, own = _VERIFIES.search(text), _OWN_AUTHORITY.search(text)
        found.append(
            ServerSetting(
                address,
                kind,
                is_declared,
                is_tls,
                verifies[1].lower() if verifies else "",
                own[1] if own else "",
                added,
            )
        )
    return tuple(found)
