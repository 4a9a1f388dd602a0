"""What was found: services, how each is known to who runs it, and what a tool said instead (values)."""

import re
from collections.abc import Iterable, Mapping
from enum import IntEnum, StrEnum

import msgspec

from engine.host_names import is_address, own_label

__all__ = [
    "ANY_MACHINE",
    "UNREACHABLE",
    "Address",
    "Evidence",
    "Found",
    "FoundCall",
    "Looked",
    "Promised",
    "Told",
    "Way",
    "counted",
    "kind_of",
    "one_line",
]

SERVERS = {
    "postgres": ("postgres", "postgresql", "postgis", "timescaledb", "pgbouncer"),
    "redis": ("redis", "valkey", "keydb", "dragonfly"),
    "": (
        "mysql", "mysqld", "mariadb", "mariadbd", "mongo", "mongod", "mongodb", "kafka", "rabbitmq", "nats",
        "elasticsearch", "opensearch", "cassandra", "etcd", "clickhouse", "memcached", "minio",
        "zookeeper", "couchdb", "influxdb", "consul", "vault",
    ),
}  # fmt: skip
"""By kind of a manifest, programs that keep data; those of no kind are told apart from nothing else."""


UNREACHABLE = (
    "cannot connect",
    "failed to connect",
    "connection refused",
    "no such host",
    "i/o timeout",
    "unable to connect",
)
"""What tools say of servers that do not answer; Docker's own words have changed with version 29."""

_HOST = re.compile(
    r"""(?:^|(?<=//)|(?<=[\s@,;="'(\[]))([a-z0-9_][\w.-]*)(?::(\d{1,5}))?(?=$|[/\s,;"')\]])""",
    re.MULTILINE,
)
"""What stands where an address has its host: before a port, a path or nothing. No folder is one."""
_IPV6 = re.compile(
    r"(?<![\w:.])\[?([0-9a-f]{0,4}(?::[0-9a-f]{0,4}){2,7})(?:\](?::(\d{1,5}))?)?(?![\w:.])"
)
_HERE = re.compile(r"localhost|127\.[\d.]+|0\.0\.0\.0|::1?|\d+")
"""Hosts that lead to no other machine, and numbers that are none."""
_PORT = re.compile(r"\w*PORT=(\d{1,5})", re.IGNORECASE)
"""A variable that has a port alone: its host is another variable, or this machine."""
_VARIABLE = re.compile(r"[A-Za-z_]\w*=")


ANY_MACHINE = ""
"""As a host: any machine of the fleet. All nodes of a cluster answer at the same ports."""


class Told:
    """What a service was told when it started: its environment and its arguments.

    Passwords are among them. So nothing in here can be printed, encoded or asked for: the one
    question that it answers is whether a host that the asker knows already is named in it.
    A text is an argument, or a variable of the environment with its name: ``STOCK_PORT=8000``.
    """

    __slots__ = ("_named", "variables")

    def __init__(
        self, texts: Iterable[str] = (), settings: Iterable[str] = (), *, of_process: bool = False
    ) -> None:
        """``settings`` are lines of its files.

        A process has also what its supervisor was told; a container has nothing but its own.
        """
        texts = tuple(texts)
        variables = (hash(it) for it in texts if _VARIABLE.match(it))
        self.variables = frozenset(variables if of_process else ())
        """One number for each variable that may be inherited; none where nobody can read them."""
        self._named: dict[tuple[str, int], set[int]] = {}
        for text in (*texts, *settings):
            alone = _PORT.fullmatch(text)
            told = f"localhost:{alone[1]}" if alone else text.lower()
            for host, port in (*_HOST.findall(told), *_IPV6.findall(told)):
                labels = host.split(".")
                if port and (is_address(host) or own_label(host)) and not _HERE.fullmatch(host):
                    self._named.setdefault((ANY_MACHINE, int(port)), set()).add(hash(text))
                # ``orders.shop.svc`` is ``orders`` too; ``orders.stripe.com`` is nobody of ours.
                for count in range(1 if own_label(host) else len(labels), len(labels) + 1):
                    name = ".".join(labels[:count])
                    for place in ((name, 0), (name, int(port or 0))):
                        self._named.setdefault(place, set()).add(hash(text))

    def __repr__(self) -> str:
        return "Told(…)"

    def names(self, host: str, port: int = 0, unlike: "Told | None" = None) -> bool:
        """Whether ``host`` is named as an address; with a ``port`` only before that one.

        What ``unlike`` was told in the very same words does not count.
        """
        alike = unlike.marks(host, port) if unlike is not None else frozenset()
        return not self.marks(host, port) <= alike

    def without(self, variables: frozenset[int]) -> "Told":
        """The same without what these ``variables`` say."""
        rest = Told()
        rest.variables = self.variables - variables
        rest._named = {place: left for place, it in self._named.items() if (left := it - variables)}
        return rest

    def marks(self, host: str, port: int) -> frozenset[int]:
        """One number for each text that names ``host`` so: the same for the same text."""
        return frozenset(self._named.get((host.lower(), port), ()))


class Way(IntEnum):
    """How people come to a service, the surest sign of people first."""

    INGRESS = 1
    BALANCER = 2
    NODE = 3
    """A port of all nodes of its cluster."""
    HERE = 4
    """It listens on this machine."""
    WITHIN = 5
    """Only who runs in its cluster reaches it."""


class Address(msgspec.Struct, frozen=True):
    """Where a service of a cluster answers people."""

    url: str
    way: Way
    host: str = ""
    """The name to be given, where ``url`` has none."""


class Found(msgspec.Struct, frozen=True, kw_only=True):
    """One service, as who runs it tells of it."""

    name: str
    """As its owner calls it."""
    place: str
    """Where it runs, in words: ``supervisord``, ``compose shop``."""
    resource: Mapping[str, str | int]
    """What ``[resources.NAME]`` has of it; empty where nothing can be done to it."""
    state: str = ""
    """Empty while it runs well; else what is wrong with it, in words."""
    pid: int = 0
    """Its first process, where it is one of this machine."""
    program: str = ""
    """Its program or image, by which databases are known."""
    hosts: tuple[str, ...] = ()
    """Names and addresses by which others reach it, on its network."""
    ports: tuple[int, ...] = ()
    """Where it listens on this machine."""
    pages: tuple[str, ...] = ()
    """Health pages that its owner has written down, as this machine reaches them."""
    health: str = ""
    """The page that answered."""
    host: str = ""
    """The name that had to be given for that; empty where any does."""
    log: str = ""
    """A file that can be read from here."""
    errors: str = ""
    """Another file, where its supervisor keeps apart what it complains of."""
    log_format: str = "plain"
    after: tuple[str, ...] = ()
    """Names of services that are started before it."""
    told: Told = Told()
    sites: tuple[str, ...] = ()
    """Hosts as which its settings have it answer people."""
    aliases: tuple[str, ...] = ()
    """What it is called in its own telemetry, where that is another name."""
    missing: tuple[str, ...] = ()
    """What cannot be seen, with the reason."""
    has_health_check: bool = False
    """Whether its orchestrator runs a health check, and reports the result in the status."""
    job: bool = False
    """Whether it is there to do its work and end."""
    addresses: tuple[Address, ...] = ()
    """Where it answers people who do not come by this machine, the best first."""
    leading: tuple[tuple[str, int], ...] = ()
    """Hosts with ports that lead to it from any place; port 0 where all of the host's do."""
    listeners: Mapping[int, str] = {}
    """By port, the local IP address that accepts connections; 127.0.0.1 for a port that is not listed."""
    certificates: tuple[str, ...] = ()
    """The paths of the TLS certificates that its settings name."""

    def address_of(self, port: int) -> str:
        """Return ``host:port`` for one of its ports, as it is written in a URL."""
        host = self.listeners.get(port, "127.0.0.1")
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    @property
    def is_asked(self) -> bool:
        """Whether anybody could ask it anything."""
        return bool(self.ports or self.addresses)


class Looked(msgspec.Struct, frozen=True):
    """What came of asking one tool."""

    tool: str
    answered: bool
    said: str
    mend: str = ""
    """The command that gives what is missing."""
    services: tuple[Found, ...] = ()


class Evidence(StrEnum):
    """How a call is known, the surest first; as a manifest has it in ``known_by``."""

    SOCKETS = "sockets"
    ENVIRONMENT = "environment"
    GUESS = "guess"

    @property
    def in_words(self) -> str:
        """For people."""
        return _EVIDENCE[self]


_EVIDENCE = {
    Evidence.SOCKETS: "an open connection",
    Evidence.ENVIRONMENT: "named in its settings",
    Evidence.GUESS: "a guess: it starts after it",
}


class FoundCall(msgspec.Struct, frozen=True):
    """``caller`` asks ``callee``, both as ``Found.name`` has them."""

    caller: str
    callee: str
    known_by: Evidence


class Promised(msgspec.Struct, frozen=True):
    """What people use: an address, and the name of the service that answers there."""

    url: str
    service: str
    host: str = ""
    """The name by which they come, where ``url`` has only an address."""
    is_page: bool = True
    """Whether people read what it answers, and not their programs."""
    is_reached: bool = True
    """Whether it answers whoever asks from this machine."""
    within: str = ""
    """Where whoever runs in its cluster reaches the same."""
    ca_file: str = ""
    """The private certificate authority that issued its certificate."""
    verify_tls: bool = True
    """False if the certificate cannot be verified here, so that only its dates are checked."""
    warning: str = ""
    """Why the probe may not reach the application, with the fix."""


def kind_of(program: str) -> tuple[str, bool]:
    """The manifest's kind of what runs ``program``, and whether it keeps data that a restart delays."""
    words = set(re.split(r"[^a-z]+", program.lower()))
    for kind, programs in SERVERS.items():
        if words & set(programs):
            return kind or "http", True
    return "http", False


def one_line(text: str) -> str:
    """``text`` as it may stand on a screen and in a comment: labels can hold line ends and colours."""
    return "".join(it if it.isprintable() else " " for it in text).strip()[:120]


def counted(number: int, word: str) -> str:
    """``1 service``, ``3 services``."""
    return f"{number} {word}{'' if number == 1 else 's'}"
