"""The interface of a collector, which reads one subject and returns its findings. No I/O."""

from abc import ABC, abstractmethod
from collections.abc import Callable

import msgspec

from engine.core.limitation import Limitation
from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.checks.model import (
    CheckFinding,
    CollectorStatus,
    HostUsage,
    RequestTotals,
    RequestWalk,
    RouteReading,
)
from engine.observe.checks.reachability import PathProbe
from engine.observe.checks.store_roles import StoreRole
from engine.observe.checks.traffic_readings import FailedRequests, ProxyServer, ServiceSockets
from engine.observe.topology.health import ExternalHealth, SiteHealth, WorkHealth
from engine.observe.topology.model import SystemMap
from engine.observe.topology.peers import Peers


class CheckUnavailableError(Exception):
    """A collector cannot read its subject."""

    def __init__(self, reason: str, permission: str = "", *, remedy: str = "") -> None:
        """Give the reason, any known remedy and, if access was denied, the permission that is needed."""
        self.limitation = Limitation(reason, remedy)
        self.reason = self.limitation.text
        super().__init__(self.reason)
        self.permission = permission


class ServiceTarget(msgspec.Struct, frozen=True, kw_only=True):
    """What collectors know about one service on this machine."""

    name: str
    kind: str = "http"
    """The kind from the settings or from discovery, such as ``http``, ``postgres`` or ``redis``."""
    pids: tuple[int, ...] = ()
    """The main process of each running replica, as numbered on this machine."""
    containers: tuple[str, ...] = ()
    """The Docker container of each entry of ``pids``, if the service runs in containers."""
    health_url: str = ""
    """The service's health check, such as ``tcp://127.0.0.1:5432``, if it has one."""
    calls: tuple[str, ...] = ()
    """The services that this service depends on."""
    is_job: bool = False
    configured_name: str = ""
    """The service's name in the settings, if ``name`` is the orchestrator's spelling of it."""
    is_monitored_only: bool = False
    container_key: str = ""
    """Identifies the records of its containers, also while none of them runs."""


class ServiceFiles(msgspec.Struct, frozen=True, kw_only=True):
    """What the change log knows about the configuration of one service."""

    certificates: tuple[str, ...] = ()
    """The paths of certificates and keys, as the service's processes see them."""
    unloaded: tuple[str, ...] = ()
    """The changed files, other than certificates, that a reload would activate."""
    loaded: tuple[tuple[str, bytes], ...] = ()
    """The path and content of each configuration file that the service runs with."""
    validate: tuple[str, ...] = ()
    """The command that tests the configuration of a service on the host."""
    revision: int = 0
    """A number that differs after a file has changed or was loaded."""
    validated: tuple[str, ...] = ()
    """The files that ``validate`` reads."""
    chosen_by: tuple[tuple[str, str], ...] = ()
    """The certificates whose path a user other than root chose, each with that user's ids."""


class CheckContext(msgspec.Struct, frozen=True, kw_only=True):
    """The input of one run of a collector."""

    now_ms: int
    services: tuple[ServiceTarget, ...] = ()
    """The monitored services on this machine, with their current processes."""
    deep: bool = False
    """Whether something is wrong, so that expensive readings are worth their cost."""
    once: bool = False
    """Whether no further run follows. A collector that needs two readings then takes both now."""
    files_of: Callable[[str], ServiceFiles | None] = lambda _: None
    """Returns the files of a service, or None if its changes are not recorded."""
    system_map: SystemMap = SystemMap()
    event_marker: int = 0
    """A number that differs after a change, a new exception or the start of an incident."""
    peers: Peers = Peers()
    accepted: frozenset[Acceptance] = frozenset()
    """What people have accepted as normal in the last minutes."""

    def service(self, name: str) -> ServiceTarget | None:
        """Return the service with this name, or None if it does not run on this machine."""
        return next((it for it in self.services if it.name == name), None)


class RequestChain(msgspec.Struct, frozen=True):
    """The printed result of a walk, which is added to the findings about its site or service."""

    site: str
    services: tuple[str, ...]
    lines: tuple[str, ...]
    cause_sites: tuple[str, ...] = ()
    """The sites whose walks have met the same finding as this one."""
    routes: tuple[tuple[str, str], ...] = ()
    """The failing routes, each with its proxy, that the walk has tied to the site in a shared log."""
    walk: RequestWalk | None = None


class CollectorResult(msgspec.Struct, frozen=True):
    """The output of one run of a collector."""

    findings: tuple[CheckFinding, ...] = ()
    traffic: tuple[RequestTotals, ...] = ()
    unavailable: tuple[CollectorStatus, ...] = ()
    """The checks that could not run, although the collector's other checks did."""
    routes: tuple[RouteReading, ...] = ()
    usage: HostUsage | None = None
    """The part of the machine's usage that this collector measures."""
    role: StoreRole | None = None
    failed: tuple[FailedRequests, ...] = ()
    sockets: tuple[ServiceSockets, ...] = ()
    system_map: SystemMap | None = None
    sites: tuple[SiteHealth, ...] = ()
    externals: tuple[ExternalHealth, ...] = ()
    chains: tuple[RequestChain, ...] = ()
    walked_ms: int | None = None
    paths: tuple[PathProbe, ...] = ()
    servers: tuple[ProxyServer, ...] = ()
    empty_reason: str = ""
    """Why there was nothing to check, in a few words."""
    tested: tuple[str, ...] = ()
    """The services that the run has covered, if it cannot cover all."""
    delayed: tuple[DelayedTraffic, ...] = ()
    work: tuple[WorkHealth, ...] = ()


class Collector(ABC):
    """A reader of one subject, such as the disks or one database.

    The runner calls ``collect`` in a thread of its own, and never twice at the same time. A
    collector may keep connections and earlier readings between runs.
    """

    name: str
    """A unique name for people, such as ``disks`` or ``PostgreSQL db``."""
    checks: tuple[str, ...]
    """The ids of the checks that this collector runs."""
    service: str = ""
    """The only service that this collector reads, if there is one."""
    subject: str = ""
    """The name of the only object that this collector checks, if there is one."""
    interval_s: float = 10.0
    """Time between runs while everything is healthy."""
    idle_interval_s: float = 0.0
    """Time between runs while the whole process is idle, if that may be longer."""
    can_idle: bool = True
    """False while the collector needs its normal interval to keep up with its input."""
    deep_interval_s: float = 2.0
    """Time between runs while something is wrong."""
    timeout_s: float = 10.0
    """A run that takes longer is reported as unavailable until it returns."""
    runs_first: bool = False
    """Whether the other collectors wait for this one's first result."""
    runs_last: bool = False
    """Whether a single run of all collectors gives this one the results of the others."""
    is_expensive: bool = False
    """Whether a scheduled run has the services' priority instead of the monitor's raised one."""
    is_of_cloud: bool = False
    """Whether its map is added to that of the machine, whose collectors do not probe it."""

    def prepare(self) -> None:  # noqa: B027 - Most collectors need only their context.
        """Take what the next run needs from the event loop, in which the runner calls this method."""

    @abstractmethod
    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the subject and return its current findings. This call may block.

        Raises:
            CheckUnavailableError: The subject cannot be read.
        """

    @property
    def covered(self) -> tuple[str, ...]:
        """The ids of the checks that do not count as healthy while this collector cannot run."""
        return self.checks

    def close(self) -> None:  # noqa: B027 - Most collectors hold nothing.
        """Release the collector's connections and files."""
