"""The map of a system: its sites, services, hosts and external dependencies. No I/O.

Each machine builds the map of what it runs. ``node`` is empty for the engine's own machine.
All names, paths and addresses come from monitored systems, and are untrusted text.
"""

from enum import StrEnum

import msgspec

from engine.core.limitation import Limitation
from engine.observe.topology.proxy.audience import Audience
from engine.observe.topology.proxy.model import Address, RouteKind


class Provenance(StrEnum):
    """How a connection is known."""

    CONFIGURED = "configured"
    """The caller's own configuration names the callee's address."""
    OBSERVED = "observed"
    """The kernel or a trace has shown the connection."""
    DECLARED = "declared"
    """The user's settings list it."""


class PortState(StrEnum):
    """Whether the machine's port 80 or 443 leads to a site whose proxy runs in a container."""

    UNUSED = "unused"
    OPEN = "open"
    DEAD_END = "dead_end"
    """The port is published, but the container does not listen where it leads."""
    WITHDRAWN = "withdrawn"
    """A new container does not publish the port that visitors probably use, which may be intended."""


class MapPart(msgspec.Struct, frozen=True, omit_defaults=True):
    """The base of the map's types. Readers ignore the fields that a later release adds."""


class Listener(MapPart, frozen=True):
    """A socket on which a service accepts connections."""

    address: Address
    pool: str = ""
    """The PHP-FPM pool whose workers serve it."""
    is_shared: bool = False
    """Whether a manager holds the socket, and passes its connections to the service."""


class Instance(MapPart, frozen=True):
    """One running replica of a service."""

    pid: int
    """0 for a pod."""
    container: str = ""
    node: str = ""
    """For a pod, its Kubernetes node."""
    pod: str = ""


class Service(MapPart, frozen=True):
    """A monitored service, under its name in the fleet."""

    name: str
    kind: str = "http"
    is_job: bool = False
    instances: tuple[Instance, ...] = ()
    listeners: tuple[Listener, ...] = ()
    """While the service is down, these are the listeners that it had last."""
    node: str = ""
    is_monitored_only: bool = False
    """Whether no manager owns its process, so that nothing can restart it."""
    resource: str = ""
    """For a service in a cloud, the kind and the name of its resource."""


class Route(MapPart, frozen=True):
    """What serves the requests for some paths of a site."""

    path: str
    kind: RouteKind
    upstreams: tuple[Address, ...] = ()
    callees: tuple[str, ...] = ()
    """The services and external dependencies at ``upstreams``. Empty if nothing is known there."""
    directory: str = ""
    has_endpoint: bool | None = None
    """Whether the Kubernetes Service at ``upstreams`` has a ready pod. None if that is not known."""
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
    inner_proxy: str = ""
    """The container behind the site's proxy that has this route. Only there are ``upstreams`` valid."""

    @property
    def is_embedded(self) -> bool:
        """Whether an application runs inside the proxy, as with Passenger, mod_wsgi or mod_php."""
        return self.kind is RouteKind.RESPONSE and bool(self.directory)


class Site(MapPart, frozen=True):
    """A web site that a proxy serves."""

    name: str
    """Its main host name. A site that has none is named ``PROXY:PORT``."""
    proxy: str
    host_names: tuple[str, ...] = ()
    address: Address | None = None
    """Where the proxy serves the site, in the proxy's network. None if it does not listen there."""
    is_tls: bool = False
    has_proxy_protocol: bool = False
    routes: tuple[Route, ...] = ()
    access_logs: tuple[str, ...] = ()
    error_logs: tuple[str, ...] = ()
    certificates: tuple[str, ...] = ()
    node: str = ""
    is_ingress: bool = False
    """Whether ``proxy`` names a Kubernetes Ingress and no service. ``address`` is its load balancer."""
    needs_client_certificate: bool = False
    is_http2_only: bool = False
    """Whether the port is configured for HTTP/2 alone, so that it may reject HTTP/1.1."""
    name_patterns: tuple[str, ...] = ()
    """Its wildcard names, such as ``*.example.org``, and its regular expressions, which start with ``~``."""
    port_state: PortState = PortState.UNUSED
    redirected_names: tuple[str, ...] = ()
    """Its names with or without ``www`` that another virtual host on the same port only redirects."""

    @property
    def web_port(self) -> int:
        """The port to which browsers connect by default."""
        return 443 if self.is_tls else 80

    @property
    def port_problem(self) -> str:
        """Why that port does not lead to the proxy's container, or ""."""
        return {
            PortState.DEAD_END: f"the published port {self.web_port} leads to no listener",
            PortState.WITHDRAWN: f"port {self.web_port} is not published",
        }.get(self.port_state, "")

    @property
    def callees(self) -> tuple[str, ...]:
        """The services and external dependencies to which the proxy passes the site's requests."""
        return tuple(dict.fromkeys(name for it in self.routes for name in it.callees))


class ExternalDependency(MapPart, frozen=True):
    """Something that services call and that is not managed. It is never the target of an action."""

    name: str
    """``HOST:PORT``, with the host name if that is known. No service's name has a colon."""
    addresses: tuple[Address, ...] = ()
    """Where connections to it were seen, or where a proxy's configuration has it."""
    kind: str = ""
    """The name of an integration, a kind in ``externals.py``, or "" if it is not known."""


class Connection(MapPart, frozen=True):
    """A service's dependency on another service or on an external dependency."""

    caller: str
    callee: str
    known_by: tuple[Provenance, ...]


class Host(MapPart, frozen=True):
    """A machine on which services run."""

    name: str
    node: str = ""
    addresses: tuple[str, ...] = ()
    """The IP addresses at which other machines may reach it."""


class RemoteUpstream(MapPart, frozen=True):
    """A name in a proxy's log that stands for a service on another machine."""

    proxy: str
    name: str
    """``IP:PORT``, ``HOST:PORT``, or HAProxy's ``BACKEND/SERVER``."""
    service: str


DISCOVERY_SUBJECT = "discovery of services"
"""The subject of the omission that says that the whole scan has failed."""


class Omission(MapPart, frozen=True):
    """Something that was left out of the map, or could not be read."""

    subject: str
    reason: str
    """A full sentence, with the remedy if there is one."""
    hides_sites: bool = False
    """Whether sites or their backends may therefore go unchecked."""
    limitation: Limitation | None = None
    """The parts of ``reason``, if it has a remedy."""


class SystemMap(MapPart, frozen=True):
    """Everything that is known about the structure of a system."""

    hosts: tuple[Host, ...] = ()
    sites: tuple[Site, ...] = ()
    services: tuple[Service, ...] = ()
    externals: tuple[ExternalDependency, ...] = ()
    connections: tuple[Connection, ...] = ()
    omissions: tuple[Omission, ...] = ()
    upstreams: tuple[RemoteUpstream, ...] = ()
    is_partial: bool = False
    """Whether sites may be missing because a namespace's Ingresses cannot be read."""
