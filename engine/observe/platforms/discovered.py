"""Value types for the results of service discovery."""

import re
from collections.abc import Iterable, Mapping
from enum import IntEnum, StrEnum
from typing import NamedTuple

import msgspec

from engine.core.integrations import ExtensionPoint
from engine.core.net.host_names import internal_host_label, is_address
from engine.observe.topology.model import Omission
from engine.observe.topology.proxy.model import VirtualHost


class StoreNames(NamedTuple):
    """How a program that stores data is recognised by name."""

    words: tuple[str, ...]
    kind: str
    """The ``kind`` of its services: ``http``, ``datastore`` if it serves no HTTP, or one of its own."""
    has_queues: bool = False
    """Whether it may hold jobs, so that idle workers wait for it."""


STORE_NAMES = ExtensionPoint[StoreNames]("store_names")
"""This is apart from ``store.py``, because the agents and the clients must not load collectors."""
_OTHER_STORES = (
    StoreNames(("mongod", "mongodb", "cassandra", "memcached"), "datastore"),
    StoreNames(("kafka", "nats"), "http", has_queues=True),
    StoreNames(("mongo", "elasticsearch", "opensearch", "etcd", "clickhouse", "minio"), "http"),
    StoreNames(("zookeeper", "couchdb", "influxdb", "consul", "vault"), "http"),
)
"""The stores that have no integration."""
_GENERAL_KINDS = ("http", "datastore")


UNREACHABLE = (
    "cannot connect",
    "failed to connect",
    "connection refused",
    "no such host",
    "i/o timeout",
    "unable to connect",
)
"""Error messages of tools for an unreachable server. Docker's wording changed in version 29."""

_HOST = re.compile(
    r"""(?:^|(?<=//)|(?<=[\s@,;="'(\[]))([a-z0-9_][\w.-]*)(?::(\d{1,5}))?(?=$|[/\s,;"')\]])""",
    re.MULTILINE,
)
"""Matches the host of an address, followed by a port, a path or nothing. It does not match directories."""
_IPV6 = re.compile(
    r"(?<![\w:.])\[?([0-9a-f]{0,4}(?::[0-9a-f]{0,4}){2,7})(?:\](?::(\d{1,5}))?)?(?![\w:.])"
)
_LOCAL_HOST = re.compile(r"localhost|127\.[\d.]+|0\.0\.0\.0|::1?|\d+")
"""Matches local hosts, and plain numbers, which are not hosts."""
_PORT = re.compile(r"\w*PORT=(\d{1,5})", re.IGNORECASE)
"""Matches a variable that holds only a port. Its host is in another variable or is this machine."""
_VARIABLE = re.compile(r"[A-Za-z_]\w*=")


ANY_MACHINE = ""
"""A wildcard host for any machine of the fleet. All nodes of a cluster serve the same node ports."""


class StartupSettings:
    """The environment and arguments with which a service was started.

    They may contain passwords, so they cannot be printed, encoded or retrieved. The class only
    answers whether they mention a host that the caller already knows. Each text is an argument or a
    variable with its name, such as ``STOCK_PORT=8000``.
    """

    __slots__ = ("_named", "variables")

    def __init__(
        self, texts: Iterable[str] = (), settings: Iterable[str] = (), *, of_process: bool = False
    ) -> None:
        """Index the hosts that a service's arguments, variables and config files mention.

        Args:
            texts: The arguments and environment variables.
            settings: The lines of the config files.
            of_process: True for a process, which inherits its supervisor's environment. A container does not.
        """
        texts = tuple(texts)
        variables = (hash(it) for it in texts if _VARIABLE.match(it))
        self.variables = frozenset(variables if of_process else ())
        """A hash of each variable that may be inherited. Empty if the variables cannot be read."""
        self._named: dict[tuple[str, int], set[int]] = {}
        for text in (*texts, *settings):
            alone = _PORT.fullmatch(text)
            normalized = f"localhost:{alone[1]}" if alone else text.lower()
            for host, port in (*_HOST.findall(normalized), *_IPV6.findall(normalized)):
                labels = host.split(".")
                if (
                    port
                    and (is_address(host) or internal_host_label(host))
                    and not _LOCAL_HOST.fullmatch(host)
                ):
                    self._named.setdefault((ANY_MACHINE, int(port)), set()).add(hash(text))
                # ``orders.shop.svc`` also counts as ``orders``, but ``orders.stripe.com`` is
                # external.
                for count in range(
                    1 if internal_host_label(host) else len(labels), len(labels) + 1
                ):
                    name = ".".join(labels[:count])
                    for endpoint in ((name, 0), (name, int(port or 0))):
                        self._named.setdefault(endpoint, set()).add(hash(text))

    def __repr__(self) -> str:
        return "Told(…)"

    def names(self, host: str, port: int = 0, unlike: StartupSettings | None = None) -> bool:
        """Check whether the service's startup settings mention ``host``, with ``port`` if one is given.

        Arguments and variables that also appear verbatim in a second set of settings (``unlike``)
        do not count.
        """
        alike = unlike.marks(host, port) if unlike is not None else frozenset()
        return not self.marks(host, port) <= alike

    def without(self, variables: frozenset[int]) -> StartupSettings:
        """Return a copy of these startup settings without the variables that have the given hashes."""
        rest = StartupSettings()
        rest.variables = self.variables - variables
        rest._named = {
            endpoint: left for endpoint, it in self._named.items() if (left := it - variables)
        }
        return rest

    def marks(self, host: str, port: int) -> frozenset[int]:
        """Return the hash of each argument, variable or config line that mentions ``host`` and ``port``."""
        return frozenset(self._named.get((host.lower(), port), ()))


class ExposureKind(IntEnum):
    """How a service is exposed, ordered from the strongest indication that it is user-facing."""

    INGRESS = 1
    BALANCER = 2
    NODE = 3
    """A port on all nodes of the cluster."""
    HERE = 4
    """The service listens on this machine."""
    CLUSTER_INTERNAL = 5
    """The service is reachable only inside its cluster."""


class ExposedAddress(msgspec.Struct, frozen=True):
    """An address at which users can reach a service in a cluster."""

    url: str
    exposure: ExposureKind = msgspec.field(name="way")
    host: str = ""
    """The Host header to send if ``url`` has no host name."""


class SocketUse(msgspec.Struct, frozen=True, kw_only=True):
    """How some processes use sockets."""

    ports: tuple[int, ...] = ()
    """The TCP ports on which they listen."""
    paths: tuple[str, ...] = ()
    """The Unix sockets on which they listen for other programs."""
    has_control_socket: bool = False
    """Whether they listen on a Unix socket that is private."""
    calls_store: bool = False

    @property
    def is_service(self) -> bool:
        """Whether the processes behave like a service."""
        return bool(self.ports or self.paths or self.calls_store)


class DiscoveredLog(msgspec.Struct, frozen=True):
    """A log file of a service."""

    path: str
    format: str = "plain"
    optional: bool = False
    """Whether the file does not exist yet."""


class DiscoveredService(msgspec.Struct, frozen=True, kw_only=True):
    """A discovered service, as its orchestrator describes it."""

    name: str
    """The name that the user gave the service."""
    location: str = msgspec.field(name="place")
    """Where the service runs, for display: ``supervisord``, ``compose shop``."""
    resource: Mapping[str, str | int]
    """The content of ``[resources.NAME]`` for the service. Empty if no action is possible."""
    state: str = ""
    """A description of what is wrong, or empty if the service is healthy."""
    pid: int = 0
    """The PID of the main process, if it runs on this machine."""
    program: str = ""
    """The program or image name, which is used to recognize databases."""
    hosts: tuple[str, ...] = ()
    """The names and addresses by which other services on its network reach the service."""
    ports: tuple[int, ...] = ()
    """The ports on which the service listens on this machine."""
    pages: tuple[str, ...] = ()
    """The configured health check URLs, as reachable from this machine."""
    health: str = ""
    """The health check URL that responded."""
    host: str = ""
    """The Host header that the health check needs, or empty if any works."""
    log: str = ""
    """A log file that is readable from this machine."""
    errors: str = ""
    """A second log file, if the supervisor stores standard error separately."""
    log_format: str = "plain"
    after: tuple[str, ...] = ()
    """The names of the services that are started before this one."""
    startup_settings: StartupSettings = msgspec.field(name="told", default=StartupSettings())
    sites: tuple[str, ...] = ()
    """The public host names in the service's settings."""
    aliases: tuple[str, ...] = ()
    """Other names that the service uses in its own telemetry."""
    missing: tuple[str, ...] = ()
    """What could not be discovered, with the reason."""
    has_health_check: bool = False
    """Whether its orchestrator runs a health check, and reports the result in the status."""
    job: bool = False
    """Whether the service is a job that runs to completion."""
    addresses: tuple[ExposedAddress, ...] = ()
    """The addresses at which users reach the service other than through this machine, best first."""
    leading: tuple[tuple[str, int], ...] = ()
    """The hosts and ports that lead to the service from anywhere. Port 0 means all ports."""
    listeners: Mapping[int, str] = {}
    """By port, the local IP address that accepts connections; 127.0.0.1 for a port that is not listed."""
    certificates: tuple[str, ...] = ()
    """The paths of the TLS certificates that its settings name."""
    undoable: tuple[str, ...] = ()
    """The parts whose changes can be undone, for display, such as ``release link /srv/shop/current``."""
    more_pids: tuple[int, ...] = ()
    """Further main processes, such as the other instances of a PM2 cluster."""
    more_logs: tuple[DiscoveredLog, ...] = ()
    """The log files besides ``log``."""
    inner_ports: Mapping[int, int] = {}
    """For each published port of a container, the port in the container."""
    http_ports: tuple[int, ...] | None = None
    """Those of ``ports`` that are known to speak HTTP. None if the caller vouches for all."""
    mounted_ports: tuple[int, ...] = ()
    """Those of ``ports`` that a proxy uses only below a prefix, so that ``/`` is no front page."""
    public_ports: tuple[int, ...] = ()
    """Those of ``ports`` that accept connections from other machines."""
    proxied_ports: tuple[int, ...] = ()
    """Those of ``ports`` to which a proxy on this machine has a route."""
    virtual_hosts: tuple[VirtualHost, ...] = ()
    """The sites in a proxy's configuration, once ``http_ports`` is known."""

    @property
    def web_ports(self) -> tuple[int, ...]:
        """The ports that may get a request."""
        return self.ports if self.http_ports is None else self.http_ports

    def inner_port(self, port: int) -> int:
        """Return the number that one of ``ports`` has in the service's own network."""
        return self.inner_ports.get(port, port)

    @property
    def pids(self) -> tuple[int, ...]:
        """All main processes on this machine."""
        return (self.pid, *self.more_pids) if self.pid else ()

    @property
    def logs(self) -> tuple[DiscoveredLog, ...]:
        """All log files, the most useful first."""
        return (DiscoveredLog(self.log, self.log_format), *self.more_logs) if self.log else ()

    def address_of(self, port: int) -> str:
        """Return ``host:port`` for one of the service's ports, as it is written in a URL."""
        host = self.listeners.get(port, "127.0.0.1")
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    @property
    def is_addressable(self) -> bool:
        """Whether the service has any port or address to which requests can be sent."""
        return bool(self.ports or self.addresses)


class DiscoveryResult(msgspec.Struct, frozen=True):
    """The services that one tool, such as Docker, discovered, or the reason why it found none."""

    tool: str
    answered: bool
    summary: str = msgspec.field(name="said")
    fix: str = msgspec.field(name="mend", default="")
    """A command that fixes what is missing."""
    services: tuple[DiscoveredService, ...] = ()
    omissions: tuple[Omission, ...] = ()
    """What the tool runs but is not monitored, with the reason."""
    is_absent: bool = False
    """Whether the tool did not answer because it is not installed or not running."""
    is_denied: bool = False
    """Whether the tool did not answer because this user lacks a permission."""


class CallEvidence(StrEnum):
    """The evidence that one service calls another, most reliable first.

    It is stored in the manifest's ``known_by``.
    """

    SOCKETS = "sockets"
    ENVIRONMENT = "environment"
    GUESS = "guess"

    @property
    def in_words(self) -> str:
        """A human-readable description of this evidence for a call."""
        return _EVIDENCE[self]


_EVIDENCE = {
    CallEvidence.SOCKETS: "open connection",
    CallEvidence.ENVIRONMENT: "named in its configuration",
    CallEvidence.GUESS: "guessed from the start order",
}


class DiscoveredCall(msgspec.Struct, frozen=True):
    """A discovered call from ``caller`` to ``callee``. Both are ``DiscoveredService.name`` values."""

    caller: str
    callee: str
    known_by: CallEvidence


class DiscoveredEntryPoint(msgspec.Struct, frozen=True):
    """A user-facing URL to probe, and the name of the service that serves it."""

    url: str
    service: str
    host: str = ""
    """The host name that users request, if ``url`` has only an IP address."""
    is_page: bool = True
    """Whether the response is a web page rather than API data."""
    is_reached: bool = True
    """Whether the URL responds to requests from this machine."""
    internal_url: str = msgspec.field(name="within", default="")
    """The equivalent URL inside the cluster."""
    ca_file: str = ""
    """The private certificate authority that issued its certificate."""
    verify_tls: bool = True
    """False if the certificate cannot be verified here, so that only its dates are checked."""
    warning: str = ""
    """Why the probe may not reach the application, with the fix."""


def kind_of(program: str) -> tuple[str, bool]:
    """Return the service type of ``program``, such as ``redis``, and whether it is a datastore."""
    stores = _stores_named(program)
    return next((it.kind for it in stores if it.kind not in _GENERAL_KINDS), "http"), bool(stores)


def service_kind(program: str) -> str:
    """Return the ``kind`` of a service that runs ``program``, for the settings."""
    kind = kind_of(program)[0]
    is_other_store = any(it.kind == "datastore" for it in _stores_named(program))
    return "datastore" if kind == "http" and is_other_store else kind


def may_hold_queues(name: str, kind: str) -> bool:
    """Check whether a stateful service may be a broker, by its kind or else by its name.

    A store that serves HTTP and has an unknown name counts, because most brokers are of that kind.
    """
    own = [it for it in STORE_NAMES.all.values() if it.kind == kind and kind not in _GENERAL_KINDS]
    stores = own or _stores_named(name)
    return any(it.has_queues for it in stores) if stores else kind == "http"


def known_stores() -> tuple[StoreNames, ...]:
    """Return the names of all stores, with or without an integration."""
    return (*STORE_NAMES.all.values(), *_OTHER_STORES)


def _stores_named(program: str) -> list[StoreNames]:
    words = set(re.split(r"[^a-z]+", program.lower()))
    if "exporter" in words:  # An exporter is named after its store, but serves HTTP.
        return []
    return [it for it in known_stores() if words.intersection(it.words)]


def one_line(text: str) -> str:
    """Return ``text`` as one printable line, because labels may contain newlines or colour codes."""
    return "".join(it if it.isprintable() else " " for it in text).strip()[:120]
