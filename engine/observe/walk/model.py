"""The result of a walk, and what a walk may ask about a system. No I/O."""

import math
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple, Protocol

import msgspec
from msgspec.structs import replace

from engine.observe.checks.evidence.model import ProcessState
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites.browsing import ReplicaReply, RouteTest
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.topology.health import Availability
from engine.observe.topology.model import Site
from engine.observe.topology.proxy.container_records import ContainerRecord
from engine.observe.topology.proxy.model import Address, ProxyConfig
from engine.observe.walk.repairs import Repair

NEW_S = 3_600
"""A path that has changed within this time counts as a new problem."""


class StepResult(StrEnum):
    """The outcome of one test."""

    PASSED = "passed"
    FAILED = "failed"
    UNKNOWN = "unknown"


class Step(msgspec.Struct, frozen=True):
    """One test on the path of a request."""

    name: str
    result: StepResult
    detail: str = ""
    node: str = ""
    """The node that ran the test. Empty in a walk that stays on one machine."""
    address: str = ""
    """The ``IP:PORT`` on another machine that the test has connected to, or tried to."""
    down_service: str = ""
    """The service that the test has found not running."""


def not_checked(name: str, reason: str) -> Step:
    """Return the step of a test that could not run."""
    return Step(name, StepResult.UNKNOWN, f"not checked, because {reason}")


LOG_SLACK_S = 3.0
"""An error may be logged this long before the time of its request."""


class Cause(msgspec.Struct, frozen=True):
    """Why a walk ends where it does."""

    is_confirmed: bool
    """Whether a test has reproduced the failure, as opposed to a log or a coincidence suggesting it."""
    object: CheckedObject
    summary: str
    next_command: str = ""
    services: tuple[str, ...] = ()
    """The service that has the problem, followed by the callers that meet it."""
    is_new: bool = False
    """Whether the problem has just arisen or is never intended, so that it is no old, harmless one."""
    check: str = ""
    """The kind of cause: an id in ``walk_causes``, or that of the check whose finding it is."""
    node: str = ""
    """The node that found the cause. Empty in a walk that stays on one machine."""
    is_repair: bool = False
    """Whether ``next_command`` removes the cause. Any other command only shows something."""
    route: str = ""
    """The visitors' failing route, if the proxy's log ties it to this cause."""
    evidence: str = ""
    """The sentences at the end of ``summary`` that support its first one."""
    parts: tuple[str, ...] = ()
    """The parts of the first service whose change can have caused the problem, as the change log names them."""

    @property
    def statement(self) -> str:
        """The sentence that names the problem."""
        return self.summary.removesuffix(self.evidence).rstrip()

    def with_evidence(self, *sentences: str) -> Cause:
        """Return this cause with further sentences. Empty ones are left out."""
        summary, evidence = (
            " ".join(filter(None, (it, *sentences))) for it in (self.summary, self.evidence)
        )
        return replace(self, summary=summary, evidence=evidence)


class FirewallTest(NamedTuple):
    """What the firewall does to a site's visitors. It is empty if the firewall admits them."""

    step: Step | None = None
    summary: str = ""
    """Why the site does not count as up, as the rest of a sentence that starts with its name."""
    cause: Cause | None = None


class Walk(msgspec.Struct, frozen=True):
    """The tests of one site or service, in the order of a request."""

    target: str
    state: Availability
    summary: str
    steps: tuple[Step, ...] = ()
    cause: Cause | None = None
    is_site: bool = True
    """False if the target is a service."""
    is_timeout: bool = False
    """Whether the failing request got no answer in time, or found no available backend."""
    label: str = ""
    """The target's name for people, such as ``shop on app1``, if that is another one."""
    further: tuple[Cause, ...] = ()
    """The other faults on the same path, which would remain after ``cause`` is removed."""


class FailedCall(NamedTuple):
    """An external dependency or a resolver whose test has failed for one caller."""

    address: Address
    cause: Cause
    detail: str
    is_resolver: bool
    stores: frozenset[str]
    """The hosts of the data stores that the failure takes from the caller."""


class WalkedService(msgspec.Struct, frozen=True, kw_only=True):
    """What a walk knows about a service before it tests anything."""

    name: str
    pids: tuple[int, ...] = ()
    is_running: bool = True
    exit: str = ""
    """The manager's reason why it is not running."""
    was_stopped: bool = False
    is_job: bool = False
    is_store: bool = False
    listeners: tuple[Address, ...] = ()
    calls: tuple[Address, ...] = ()
    """The addresses that its settings name or that it is connected to. Only these are contacted."""
    called_at: tuple[Address, ...] = ()
    """The listeners that are known to be needed."""
    unit: str = ""
    """Its unit in the machine's own systemd."""
    user_unit: str = ""
    """Its unit in the systemd of ``user``."""
    resource: Mapping[str, str] = {}
    """Its table in ``[resources]``, if its platform needs that to answer."""
    user: str = ""
    """The account that it runs as, if a manager other than systemd states that."""
    is_container: bool = False
    containers: tuple[str, ...] = ()
    """The names or ids of its containers."""
    directories: tuple[str, ...] = ()
    """The directories from which it runs the scripts of a site."""
    log_files: tuple[str, ...] = ()
    log_command: str = ""
    known_causes: tuple[Cause, ...] = ()
    """What the other checks have found about it, such as a lock in a database or a flood."""
    definition_command: str = ""
    """The command that prints how its platform starts it."""
    is_remote: bool = False
    """Whether it runs outside this machine. Its platform then states its addresses and runs its tests."""
    container_key: str = ""
    records: tuple[ContainerRecord, ...] = ()
    """Its containers, dead or alive."""
    neighbours: tuple[ContainerRecord, ...] = ()
    """All containers of its machine, if it has any itself."""
    has_just_crashed: bool = False
    """Whether its platform has just restarted it, so that the previous run explains more."""
    read_s: float = 0
    """The Unix time of ``records``."""
    is_recycled: bool = False
    """Whether it keeps exiting with 0 and being restarted. Only its log shows whether it works."""
    served_routes: Mapping[str, frozenset[str]] = {}
    """The routes of each site that still serves visitors, with "" for all. Only an inspection fills it."""
    failed_calls: tuple[FailedCall, ...] = ()
    """Only an inspection fills it, because an instance knows which dependencies are in use."""

    @property
    def record(self) -> ContainerRecord | None:
        """The container that shows the service's state best."""
        return next(iter(self.records), None)


class FailedVisits(NamedTuple):
    """The visitors' requests to a site that have failed since their routes last worked."""

    total: int
    route: str
    """The route with the most failures."""
    status: int
    age_s: float
    """How long ago the last few failures began."""
    services: tuple[str, ...] = ()
    is_outage: bool = False
    """False if chance, or a scanner's requests, can explain the failures."""
    has_worked: bool = True
    """Whether ``route`` has served a visitor before."""
    may_be_over: bool = False
    """Whether a probe has succeeded, but too early or too differently to prove a recovery."""


class LogLine(NamedTuple):
    """A line of a service's log."""

    age_s: float
    text: str


class Refusal(NamedTuple):
    """A part of its configuration that a proxy has refused, according to its own log."""

    reason: str
    provider: str = ""
    """The source of the refused part. Empty if the proxy has refused its whole configuration."""
    router: str = ""
    containers: tuple[str, ...] = ()
    """The short ids of the containers that the error names. A recording would mask a full one."""
    age_s: float = 0


class ChangedFile(NamedTuple):
    """A file of a service that has changed lately."""

    path: str
    attributes: str
    age_s: float
    is_missing: bool = False
    """Whether a package has installed the file, and it has been deleted since."""


class Process(NamedTuple):
    """A process that holds a port or a lock."""

    pid: int
    name: str
    is_suspended: bool = False
    command: str = ""
    """Its script and subcommand, if they say more than its name."""

    @property
    def title(self) -> str:
        return f"{self.name} (process {self.pid}{self.command and f', `{self.command}`'})"


class PathProblem(StrEnum):
    """Why a service cannot use a path."""

    MISSING = "missing"
    NOT_ENTERED = "cannot enter"
    NOT_READ = "cannot read"
    NOT_WRITTEN = "cannot write to"
    READ_ONLY = "read-only"
    FULL = "full"
    NOT_EXECUTED = "cannot execute"


class PathTest(NamedTuple):
    """The first problem on the way to a path, as a service's user meets it."""

    problem: PathProblem | None
    path: str
    """The path with the problem. It may be a directory above the tested one."""
    user: str = ""
    group: str = ""
    attributes: str = ""
    """The owner, the mode and the age of the last change."""
    is_certain: bool = True
    """False if the service also has a user that the problem does not affect."""
    age_s: float = math.inf
    """The time since the path changed or, if it is missing, since its directory did."""
    was_restricted: bool = False
    """Whether its owner or mode was set later than its content."""


class UnitPath(NamedTuple):
    """A path that a setting of a unit requires, and that has a problem."""

    setting: str
    path: str
    test: PathTest
    is_met: bool
    """Whether systemd reports that the last start failed at this kind of setting."""


class SettingsFile(NamedTuple):
    """A script or a file of a service, which the service may not use in full."""

    path: str
    addresses: tuple[Address, ...]
    ports: tuple[int, ...]
    """The numbers in it that are listening ports of its network, except those of its calls."""


class ConfigurationTest(NamedTuple):
    """The result of a server's own test. The test has passed if both fields are empty."""

    errors: Sequence[str] = ()
    obstacle: str = ""
    """Why the test could not run."""


class NameTest(NamedTuple):
    """The result of a lookup with a service's resolver, and the reason if that is known."""

    result: StepResult
    reason: str = ""


class Denial(NamedTuple):
    """An access that SELinux or AppArmor has denied."""

    module: str
    age_s: float
    pid: int
    program: str
    operation: str
    rule: str
    """The profile, or the types of the process and of the object."""
    path: str = ""
    port: int = 0
    is_network: bool = False


class Response(NamedTuple):
    """One request, and what the services did meanwhile."""

    result: ProbeResult
    lines: Mapping[str, Sequence[str]]
    """The new log lines, by service."""
    processes: Mapping[str, Sequence[ProcessState]]
    """The processes of each service while the request was pending. Empty if it was quick."""
    contacted: Sequence[Address] = ()
    """The listeners that received a new TCP connection during the request, from any client."""


class System(Protocol):
    """The tests that a walk can run. None of them changes anything."""

    def request(self, page: PageTarget) -> Response:
        """Request a page from its proxy."""
        ...

    def replicas(self, page: PageTarget) -> Sequence[ReplicaReply]:
        """Request a page from each of its route's replicas, if there are several."""
        ...

    def test_route(self, page: PageTarget) -> RouteTest:
        """Request a page from its proxy and from its upstream, and compare the responses."""
        ...

    def refusals(self, proxy: str, start_age_s: float) -> Sequence[Refusal]:
        """Return what a proxy has refused, oldest first. A route was due ``start_age_s`` ago."""
        ...

    def connect(self, caller: str, address: Address) -> int | None:
        """Connect as ``caller``. Return 0 or the error number, or None if that cannot be tested."""
        ...

    def seems_broken(self, caller: str, address: Address) -> bool:
        """Check, without connecting, for a firewall rule, or for a socket's file that is unusable."""
        ...

    def resolve(self, caller: str, host: str) -> Sequence[str] | None:
        """Return the addresses of a host name, or None if the caller's resolver cannot be asked."""
        ...

    def test_path(self, service: str, path: str, *, writes: bool) -> PathTest | None:
        """Test a path as ``service`` without opening it. Return None if that is not possible."""
        ...

    def changed_files(self, service: str, directories: Sequence[str] = ()) -> Sequence[ChangedFile]:
        """Return what changed lately in ``directories`` and in the service's own, newest first."""
        ...

    def manager_files(self, service: str) -> Sequence[str]:
        """Return the files that a service's manager reads for it, and that may be closed to it."""
        ...

    def settings_files(self, service: str) -> Sequence[SettingsFile]:
        """Return what a service's script and the files in its own directories name."""
        ...

    def missing_settings(self, service: str) -> Mapping[str, str]:
        """Return the accounts and paths of a failed start that do not exist, by their settings."""
        ...

    def hosts_entry(self, service: str, host: str) -> str:
        """Describe the entry of ``/etc/hosts`` from which a service has a name's address, if any."""
        ...

    def working_directory(self, service: str) -> str:
        """Return the directory in which a service runs, or an empty string."""
        ...

    def recent_lines(self, service: str) -> Sequence[LogLine]:
        """Return what a service has logged in the last minutes, in the order of each log."""
        ...

    def configuration_test(self, service: str) -> ConfigurationTest | None:
        """Run the server's own configuration test in a sandbox, if it has one."""
        ...

    def unit_paths(self, service: str) -> Sequence[UnitPath]:
        """Return the paths that a service's unit requires and cannot use."""
        ...

    def test_name(self, service: str, host: str) -> NameTest:
        """Look up a host name with the files, the user and the network of a service."""
        ...

    def obstacle(self, service: str, target: Address) -> str:
        """Return why an address or a path could not be tested as ``service``."""
        ...

    def unread_logs(self, service: str) -> Sequence[str]:
        """Return why the logs that were requested so far are incomplete."""
        ...

    def denials(self, service: str) -> Sequence[Denial] | None:
        """Return a service's denials, newest first, or None if the audit log cannot be read."""
        ...

    def restrictions(self, service: str) -> Sequence[str]:
        """Return the known restrictions of a service that the tests do not imitate."""
        ...

    def cgroup_cause(self, service: str) -> Cause | None:
        """Return the cgroup that freezes a service, or the memory limit that slows it down."""
        ...

    def access_repair(self, caller: str, socket: str, server: str) -> Repair:
        """Return how to let ``caller`` reach a socket. ``server`` is empty if it is unknown."""
        ...

    def start_repair(self, service: str, socket: str) -> Repair:
        """Return how to start a service or, with ``socket``, to make it create that file again."""
        ...

    def last_lines(self, service: str) -> Sequence[str]:
        """Return what a service has logged since its last start, or else the end of its logs."""
        ...

    def definition(self, service: str) -> str:
        """Return the command and the variables of a service. They are searched, and never shown."""
        ...

    def processes(self, service: str) -> Sequence[ProcessState]:
        """Return the processes of a service."""
        ...

    def loaded_s(self, service: str) -> float:
        """Return the age of a service's newest process. A proxy's reload replaces its workers."""
        ...

    def uptime_s(self, service: str) -> float:
        """Return for how long a service's first process has run, or 0 if it has ended."""
        ...

    def holds_listener(self, service: str, address: Address) -> bool:
        """Check whether a current process of a service listens on an address."""
        ...

    def holder(self, service: str, port: int) -> Process | None:
        """Return the process that listens on a port in a service's network."""
        ...

    def awaited_lock(self, pids: Sequence[int]) -> tuple[str, Process] | None:
        """Return the file for whose lock one of ``pids`` waits, and the holder of that lock."""
        ...

    def port_name(self, port: int) -> str:
        """Return the conventional name of a TCP port, or an empty string."""
        ...

    def firewall(self, caller: str, address: Address) -> Cause | None:
        """Return the firewall rule that blocks a connection, as a cause."""
        ...

    def own_addresses(self, service: str) -> Sequence[Address]:
        """Return where a service listens inside a network of its own, as a container has."""
        ...

    def listeners_in(self, pid: int) -> Sequence[Address] | None:
        """Return the TCP listeners in the network of a container's process, or None if it has ended."""
        ...

    def shares_network(self, pid: int, other_pid: int) -> bool | None:
        """Check whether two processes are in one network namespace. None if one has ended."""
        ...

    def proxy_config(self, service: str) -> ProxyConfig:
        """Return the present configuration of a proxy, or an empty one."""
        ...

    def upstream_position(self, service: str, address: Address) -> str:
        """Return the file and line in which a proxy names an upstream, or ""."""
        ...

    def visitor_firewall(self, site: Site) -> FirewallTest:
        """Test whether the firewall admits the visitors of a site."""
        ...
