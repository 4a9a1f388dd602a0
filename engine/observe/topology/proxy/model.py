"""The configuration of a reverse proxy, independent of its syntax. No I/O."""

import posixpath
import re
from collections.abc import Iterable
from enum import StrEnum

import msgspec
from msgspec.structs import replace

from engine.observe.topology.proxy.audience import Audience

MAX_LOCATIONS = 256
"""The limit for the rules that are read for one virtual host."""
CERTIFICATE_SUFFIXES = (".crt", ".pem", ".cer", ".cert", ".key")
_AUTHORITY = re.compile(r"(?:\[([\da-f:.]+)\]|([\w.-]*))(?::(\d{1,5}))?", re.ASCII)
_PORTS = {
    "": 80, "http": 80, "ws": 80, "h2c": 80, "grpc": 80, "https": 443, "wss": 443, "h2": 443,
    "grpcs": 443, "ajp": 8009, "fcgi": 8000, "scgi": 4000, "uwsgi": 3031,
}  # fmt: skip
_HOST_NAME = re.compile(r"(?:[a-z\d][a-z\d-]{0,62}\.){1,8}[a-z][a-z\d-]{0,62}")
_SITE_NAME = re.compile(r"(?:[\w-]{1,63}\.){0,16}(?!\d+$)[a-z\d][\w-]{0,62}", re.ASCII)
_CATCH_ALL_NAMES = ("localhost", "default", "default_server")
_PROTOCOLS = {"ws": "http", "wss": "https", "h2": "https", "fcgi": "fastcgi"}
ALL_CLIENTS = ("all", "0.0.0.0/0")


class Address(msgspec.Struct, frozen=True, omit_defaults=True, order=True):
    """A TCP address, or the path of a Unix socket."""

    host: str = ""
    """A host name in lower case, or an IP address without brackets."""
    port: int = 0
    path: str = ""

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"unix:{self.path}" if self.path else f"{host}:{self.port}"


class RouteKind(StrEnum):
    """What a proxy does with a request."""

    UPSTREAM = "upstream"
    """It passes the request on, with HTTP, FastCGI, uwsgi, SCGI, AJP or gRPC."""
    FILES = "files"
    REDIRECT = "redirect"
    RESPONSE = "response"
    """It answers by itself, with a fixed response, a refusal or an embedded application."""


class Location(msgspec.Struct, frozen=True):
    """A rule for some paths of a virtual host."""

    path: str
    """A literal prefix starts with a slash. Anything else, such as ``~ .php$``, is for display."""
    kind: RouteKind
    upstreams: tuple[Address, ...] = ()
    """The servers, with named groups resolved. Empty if only a request determines them."""
    directory: str = ""
    """The directory of the files or scripts. A ``RESPONSE`` has one if an application gives it."""
    is_restricted: bool = False
    """Whether only some client addresses, or no clients at all, may request it."""
    needs_login: bool = False
    """Whether the proxy itself authenticates the client."""
    is_cached: bool = False
    """Whether the proxy may answer with a stored copy."""
    protocol: str = ""
    """What the upstreams speak: http, https, h2c, grpc, grpcs, fastcgi, uwsgi, scgi or ajp."""
    upstream_path: str = ""
    """The path that the target or a rewrite substitutes for ``path``. It may contain variables."""
    health_path: str = ""
    """The upstreams' own path for a health check with GET or HEAD that the proxy declares."""
    pattern: str = ""
    """The regular expression for its paths, if ``path`` only describes them."""
    skips_patterns: bool = False
    """Whether this prefix takes precedence over patterns, as with nginx's ``^~``."""
    audience: Audience = Audience.LISTED
    """The clients that it admits, if it is restricted."""
    login_servers: tuple[Address, ...] = ()
    """The servers that the proxy asks whether to admit each request."""


UNREAD_PATHS = Location("other paths", RouteKind.RESPONSE, is_restricted=True, pattern="^/.")
"""Stands for the rules beyond the limit, any of which may be a restriction."""


class Binding(msgspec.Struct, frozen=True):
    """An address on which a virtual host accepts connections."""

    host: str
    """Empty for all addresses of the machine."""
    port: int
    is_tls: bool = False
    has_proxy_protocol: bool = False
    """Whether a client must begin with a header of the PROXY protocol."""
    needs_client_certificate: bool = False
    is_http2_only: bool = False
    """Whether the port is configured for HTTP/2 alone, so that it may reject HTTP/1.1."""


class AccessLog(msgspec.Struct, frozen=True):
    """A file to which a proxy logs requests."""

    path: str
    """As the configuration gives it. It may be relative."""
    format: str
    """The layout of a line, with nginx's variables for all proxies. Empty if it is unknown."""


class VirtualHost(msgspec.Struct, frozen=True, kw_only=True):
    """One ``server`` or ``VirtualHost`` block, with the settings that it inherits."""

    names: tuple[str, ...] = ()
    """Its literal host names, the main one first. A catch-all has none."""
    bindings: tuple[Binding, ...] = ()
    access_logs: tuple[AccessLog, ...] = ()
    locations: tuple[Location, ...] = ()
    error_logs: tuple[str, ...] = ()
    certificates: tuple[str, ...] = ()
    name_patterns: tuple[str, ...] = ()
    """Its wildcard names, such as ``*.example.org``, and its regular expressions, which start with ``~``."""
    address_names: tuple[str, ...] = ()
    """The IP addresses that it has as names."""


class LabelProblem(msgspec.Struct, frozen=True):
    """A label that keeps a container's route from its visitors, without an error in the proxy's log."""

    label: str
    text: str
    """The rest of a sentence that starts with the label."""
    may_be_intended: bool = False


class LabelledRoute(msgspec.Struct, frozen=True, kw_only=True):
    """A route that a container's labels ask for. The proxy has it only while that container is healthy."""

    hosts: tuple[str, ...]
    path: str
    ports: frozenset[int]
    container: str
    upstreams: tuple[Address, ...] = ()
    problem: LabelProblem | None = None
    port_label: str = ""
    network_label: str = ""
    tls_label: str = ""
    """The label that makes the proxy speak TLS to the container, if it has one."""


class Router(msgspec.Struct, frozen=True, kw_only=True):
    """A route under the name that its proxy's log gives it."""

    name: str
    provider: str
    """The kind of source from which the proxy reads it."""
    hosts: tuple[str, ...]
    path: str
    container: str = ""
    labels: tuple[str, ...] = ()
    """The keys of that container's labels for the proxy."""
    inactive_parts: tuple[tuple[str, str], ...] = ()
    """The names that it refers to and that an inactive container defines, each with that container."""
    may_be_foreign: bool = False
    """Whether it may be meant for another instance of the proxy."""


class DroppedRoute(msgspec.Struct, frozen=True):
    """A host name for which only the predecessor of a container has asked."""

    host: str
    container: str
    change: LabelProblem
    successors: tuple[str, ...] = ()
    """The host names for which the container asks now."""


class ProxyConfig(msgspec.Struct, frozen=True, kw_only=True):
    """What the files of one proxy state. The proxy may not have loaded their latest edits."""

    hosts: tuple[VirtualHost, ...] = ()
    tcp_upstreams: tuple[Address, ...] = ()
    """The servers to which the proxy passes plain TCP connections."""
    files: tuple[str, ...] = ()
    """The main file and all that it includes."""
    problems: tuple[str, ...] = ()
    """A sentence for each part that was not read."""
    tls_files: tuple[str, ...] = ()
    """All certificates, keys and authorities that it names. The proxy does not renew them itself."""
    document_roots: tuple[str, ...] = ()
    """The main directory of each site or location, without those of aliases."""
    named_servers: tuple[tuple[str, Address], ...] = ()
    """The servers that the proxy's log names instead of their addresses, as ``BACKEND/SERVER``."""
    admin_socket: str = ""
    """The path of HAProxy's runtime socket with the level admin."""
    unsupported_program: str = ""
    """The name of a web server for whose configuration there is no parser."""
    program: str = ""
    labelled_routes: tuple[LabelledRoute, ...] = ()
    routers: tuple[Router, ...] = ()
    dropped_routes: tuple[DroppedRoute, ...] = ()
    label_socket: str = ""
    """The Unix socket through which it reads the labels of containers."""


def tls_paths(base: str, words: Iterable[str], certificates: Iterable[str] = ()) -> tuple[str, ...]:
    """Return ``certificates``, and the words that name a certificate or a key, as seen from ``base``."""
    named = (posixpath.join(base, it) for it in words if it.endswith(CERTIFICATE_SUFFIXES))
    return tuple(dict.fromkeys((*certificates, *named)))


def root_paths(base: str, words: Iterable[str]) -> tuple[str, ...]:
    """Return the directories that ``words`` name as seen from ``base``, each up to its first variable."""
    fixed = filter(None, (it.partition("$")[0] for it in words))
    return tuple(dict.fromkeys(posixpath.join(base, it) for it in fixed))


def scoped_pattern(pattern: str, prefix: str) -> str:
    """Return the path of a location whose ``pattern`` applies only below ``prefix``."""
    return f"{pattern} in {prefix}"


def pattern_scope(path: str) -> str:
    """Return the prefix to which ``scoped_pattern`` has confined a pattern, or else ``/``."""
    return "/" + path.partition(" in /")[2]


def host_names(words: Iterable[str]) -> tuple[str, ...]:
    """Return the words that are full host names, and not addresses, wildcards or patterns."""
    return tuple(dict.fromkeys(filter(_HOST_NAME.fullmatch, map(str.lower, words))))


def with_names(host: VirtualHost, words: Iterable[str]) -> VirtualHost:
    """Return ``host`` with the names, patterns and addresses among ``words``. Full names come first."""
    given = dict.fromkeys(
        it if it.startswith("~") else it.lower().removesuffix(".") for it in words
    )
    others = (it for it in given if _SITE_NAME.fullmatch(it) and it not in _CATCH_ALL_NAMES)
    return replace(
        host,
        names=tuple(dict.fromkeys((*host_names(given), *others))),
        name_patterns=tuple(it for it in given if it[1:] and (it[0] == "~" or "*" in it)),
        address_names=tuple(it for it in given if re.fullmatch(r"\d+(?:\.\d+){3}", it)),
    )


def protocol_of(target: str, default: str = "http") -> str:
    """Return the protocol of an upstream's URL, or ``default`` if it has no scheme."""
    scheme, separator, _ = target.rpartition("|")[2].lower().partition("://")
    if not separator:
        return default
    return _PROTOCOLS.get(scheme, scheme) if scheme in _PORTS else ""


def target_path(target: str) -> str:
    """Return the path in an upstream's URL, without its query."""
    found = re.match(r"(?:\w+://(?>unix:[^:]*+:?|[^/]*+))?(/[^?]*)", target.rpartition("|")[2])
    return found[1] if found else ""


def binding_of(address: str, *, is_tls: bool, has_proxy_protocol: bool = False) -> Binding | None:
    """Parse ``PORT``, ``HOST`` or ``HOST:PORT``. Return None for a Unix socket or an unknown port."""
    host, _, port = address.rpartition(":")
    if address.endswith("]") or not (host or port.isdecimal()):
        host, port = address, "80"
    if not port.isdecimal() or len(port) > 5 or int(port) > 65_535:
        return None
    is_wildcard = host in ("*", "0.0.0.0", "[::]", "_default_")  # noqa: S104 -- compared, not bound
    return Binding("" if is_wildcard else host.strip("[]"), int(port), is_tls, has_proxy_protocol)


def addresses_of(targets: Iterable[str]) -> tuple[Address, ...]:
    """Parse URLs, ``HOST:PORT`` and ``unix:PATH``. Leave out the targets that have variables."""
    return tuple(dict.fromkeys(filter(None, map(_address_of, targets))))


def _address_of(target: str) -> Address | None:
    if socket := re.match(r"(?:\w+://)?unix:([^:|]+)", target):
        path = re.sub("/+", "/", socket[1])
        return None if "$" in path or "{" in path else Address(path=path)
    scheme, rest = target.lower().split("://", 1) if "://" in target else ("", target.lower())
    found = _AUTHORITY.fullmatch(rest.partition("/")[0].rpartition("@")[2])
    if not found or not found[0]:
        return None
    port = int(found[3] or _PORTS.get(scheme, 0))
    return Address(found[1] or found[2] or "localhost", port) if 0 < port < 65_536 else None
