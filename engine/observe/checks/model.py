"""The types that all checks share: definitions, findings and reports. No I/O."""

from collections.abc import Callable
from enum import IntEnum, StrEnum

import msgspec
from msgspec.structs import replace

from engine.core.limitation import Limitation
from engine.core.types import FaultKind
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.checks.fix_readings import CertificateFix, Cleanup, ClientBlock
from engine.observe.checks.reachability import PathProbe
from engine.observe.checks.store_roles import StoreRole
from engine.observe.checks.traffic_readings import FailedRequests, ProxyServer, ServiceSockets
from engine.observe.topology.health import ExternalHealth, SiteHealth, WorkHealth
from engine.observe.topology.model import SystemMap

MAX_FINDINGS = 128
"""Maximum number of findings in one machine's report. The least severe ones are dropped."""
MAX_ROUTES = 32
"""Maximum number of routes in one machine's report."""
MAX_WORK = 500
"""Maximum number of workers, queues and jobs from one collector or one node."""
MAX_HOPS = 10
"""Maximum number of a walk's lines in one finding. The first and the last ones are kept."""
MAX_MEASUREMENTS = 32
"""Maximum number of a plugin's values in one finding."""
MAX_TEXT_CHARS = 400
"""Maximum length of a finding's summary or command. Both contain text from monitored systems."""


class FindingSeverity(IntEnum):
    """How urgently a finding needs attention."""

    INFO = 0
    """Context for a diagnosis, such as the process that uses the most CPU. Nobody is notified."""
    WARNING = 1
    """Something is at risk but still works. Operators are notified and not paged."""
    CRITICAL = 2
    """Something is broken, or will break within minutes. This opens an incident."""


class CheckRole(StrEnum):
    """Whether a check's findings show the cause of an outage or only a symptom."""

    CAUSE = "cause"
    """A critical finding shows why services fail, such as a full disk. It can confirm a diagnosis."""
    SYMPTOM = "symptom"
    """A finding shows that something fails, but not why, such as a route that returns HTTP 500."""


class Check(msgspec.Struct, frozen=True, kw_only=True):
    """The definition of one check. The reference page is generated from these."""

    id: str
    """A name that never changes, of the form ``subject.condition``, such as ``disk.full``."""
    title: str
    """The condition as a short sentence, such as "A filesystem is full or filling up"."""
    why: str
    """One sentence on the consequence for services or users."""
    condition: str
    """The thresholds at which the check reports each severity."""
    unit: str
    """The unit of a finding's ``value`` and ``limit``, such as ``bytes`` or ``queries``."""
    permission: str = ""
    """The access that the check needs. Empty if any user can run it."""
    role: CheckRole = CheckRole.CAUSE
    fault: FaultKind = FaultKind.ERRORS
    """The kind of fault that a critical finding stands for."""
    cause: str = ""
    """The id of the same cause in ``engine.observe.telemetry.known_causes``, if logs can show it too."""
    opens_incident: bool = True
    """False if a critical finding only explains an incident that something else has opened."""
    restart_helps: bool = False
    """Whether restarting the finding's service is a reasonable fix."""
    follows: tuple[str, ...] = ()
    """The ids of the checks whose problems can lead to this one, as a lock uses up connections.

    A finding does not confirm a cause while one of these checks has a related, recent finding.
    """
    is_reproduced: bool = False
    """Whether a test has reproduced the failure, so that it is no side effect of another finding."""
    opens_after_ms: int = 0
    """How long a critical finding must last before it opens an incident by itself."""
    is_forecast: bool = False
    """Whether a finding only predicts a failure, and so is no symptom of any other problem."""


class CheckedObject(msgspec.Struct, frozen=True, omit_defaults=True):
    """The object that a finding is about, such as a database session or a mount point."""

    kind: str
    """For example ``session``, ``client``, ``mount``, ``queue``, ``certificate``, ``route`` or ``host``."""
    name: str
    """The name in the monitored system. It is untrusted text."""
    started_ms: int = 0
    """When the object was created, if its name can be reused, as a process id can."""


class SessionTarget(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What a fix needs to know about the database session or client that a finding names."""

    description: str
    """The user, client, age and kind of statement, for the person who approves the fix."""
    is_active: bool = False
    """Whether the session runs a statement, which can be cancelled."""
    has_writes: bool = False
    """Whether the transaction has written data or is a migration. True if that is unknown."""
    is_protected: bool = False
    """Whether the session is never ended, as a backup or replication is not."""
    is_permitted: bool = False
    """Whether the monitor has the right to end the session."""
    is_early: bool = False
    """Whether it is too early to act, for example because a migration may still finish."""
    idle_count: int = 0
    """The number of the client's connections that may be closed."""
    queries: tuple[CheckedObject, ...] = ()
    """The client's sessions whose long read-only queries may be cancelled."""
    transactions: tuple[CheckedObject, ...] = ()
    """The client's sessions whose idle read-only transactions hold a pool, and may be ended."""
    store_type: str = ""
    """``postgres`` or ``mysql``, which decides the statement that ends a session."""


class Measurement(msgspec.Struct, frozen=True):
    """One item of a Nagios plugin's performance data. Its texts are untrusted."""

    label: str
    value: float
    unit: str = ""
    warning: str = ""
    """The plugin's threshold, as a range such as ``10`` or ``5:20``."""
    critical: str = ""


class WalkedCause(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The cause at which a walk has ended. Its texts can quote a redacted log line."""

    check: str
    """An id in ``engine.observe.checks.sites.walk_causes``, or that of the check whose finding it is."""
    object: CheckedObject
    is_confirmed: bool
    statement: str
    """One sentence that names the problem."""
    evidence: str = ""
    """Further sentences, such as the newest change among the service's files."""
    services: tuple[str, ...] = ()
    """The service that has the problem, followed by the callers that meet it."""
    next_command: str = ""
    is_repair: bool = False
    """Whether ``next_command`` removes the cause. Any other command only shows something."""
    parts: tuple[str, ...] = ()
    """The parts of the first service whose change can have caused the problem, as the change log names them."""


class RequestWalk(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The result of following a failing request."""

    hops: tuple[str, ...] = ()
    """The summary and the tests, one on each line."""
    failing_hop: str = ""
    """The last test that has failed."""
    cause: WalkedCause | None = None


def with_texts(walk: RequestWalk, edit: Callable[[str], str]) -> RequestWalk:
    """Return ``walk`` with ``edit`` applied to each of its sentences. A command is never changed."""
    cause = walk.cause and replace(
        walk.cause, statement=edit(walk.cause.statement), evidence=edit(walk.cause.evidence)
    )
    if cause and not (
        len(cause.next_command) <= MAX_TEXT_CHARS and cause.next_command.isprintable()
    ):
        cause = replace(cause, next_command="", is_repair=False)
    hops = walk.hops if len(walk.hops) <= MAX_HOPS else (walk.hops[0], *walk.hops[1 - MAX_HOPS :])
    return RequestWalk(hops=tuple(map(edit, hops)), failing_hop=edit(walk.failing_hop), cause=cause)


class CheckFinding(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """One problem or risk that a check has found."""

    check: str
    severity: FindingSeverity
    object: CheckedObject
    summary: str
    """One sentence that names the object and the measured value. It contains no secrets."""
    next_command: str = ""
    """The read-only shell command that an engineer would run next, with all arguments quoted."""
    service: str = ""
    """The service that has the problem. Empty if the problem concerns the machine as a whole."""
    affected: tuple[str, ...] = ()
    """Other services that the readings show to be affected, such as the owners of blocked queries."""
    value: int = 0
    limit: int = 0
    """The threshold or capacity with which ``value`` is compared, or 0 if there is none."""
    details: tuple[str, ...] = ()
    """Further lines for the evidence, such as the largest files."""
    cleanups: tuple[Cleanup, ...] = ()
    """What may be deleted from a filesystem, if that would free a useful amount of space."""
    certificate_fix: CertificateFix | None = None
    since_ms: int = 0
    """When the finding reached its severity, in Unix milliseconds. The runner sets it if it is 0."""
    preexisting: bool = False
    """Whether the collector's first run already showed the finding, so that its onset is unknown."""
    session: SessionTarget | None = None
    """The database session or client at fault, if the readings show exactly one."""
    site: str = ""
    outage_of: str = ""
    """If another site of the same service is down for another reason, the first site of this outage."""
    chain: tuple[str, ...] = ()
    """The hops of a failing request, as ``inspect`` prints them. They can quote a redacted log line."""
    client_block: ClientBlock | None = None
    address: str = ""
    """The IP address of the client or server at fault. It is not redacted in the finding's texts."""
    cause_sites: tuple[str, ...] = ()
    """If a walk has reproduced this problem or its cause, the sites whose requests have met that cause."""
    walk: RequestWalk | None = None
    """The data from which ``chain`` was printed."""
    measurements: tuple[Measurement, ...] = ()
    past_summary: str = ""
    """The summary for a closed incident, if that differs: ``was down`` for ``is down``."""

    @property
    def identity(self) -> tuple[str, str, CheckedObject]:
        """The key that identifies the same problem across successive runs of a check."""
        if self.site in ("", self.object.name):
            return (self.check, self.service, self.object)
        on_site = CheckedObject(self.object.kind, f"{self.object.name} on {self.site}")
        return (self.check, self.service, on_site)


class RequestTotals(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Running totals of the users' requests in an access log, without bots, probes and 4xx responses."""

    service: str
    """The proxy or web server that writes the log."""
    upstream: str = ""
    """The service to which these requests were passed, if it is known."""
    is_entry: bool = True
    """Whether users call ``service`` directly. Otherwise another log also counts these requests."""
    requests: int = 0
    failed: int = 0
    """Requests that got a 5xx response or that the client abandoned."""
    internal_errors: int = 0
    """The failed requests that got HTTP 500, which shows that the application is running."""
    slow: int = 0
    """Requests that succeeded, but took longer than the SLO allows."""
    duration_ms: int = 0
    """Total time of the requests, or 0 if the log format has no durations."""


class RouteReading(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The users' recent requests for one route in an access log, for display."""

    service: str
    route: str
    span_ms: int
    requests: int
    failed: int = 0
    p95_ms: int | None = None
    """The bound of the histogram's bucket, or None if the log format has no durations."""


class HostUsage(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A machine's resource usage in percent, for display. None means that it is not measured."""

    cpu: int | None = None
    memory: int | None = None
    disk: int | None = None
    """The usage of the fullest local filesystem that is writable."""
    disk_mount: str = ""


class CollectorStatus(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Whether a collector could run. The checks of a collector that could not are never healthy."""

    name: str
    checks: tuple[str, ...]
    """The ids of the checks that this status covers."""
    service: str = ""
    ran_ms: int = 0
    """When the collector last completed a run, in Unix milliseconds. 0 if it never has."""
    error: str = ""
    """Why the checks cannot run. Empty if the last run succeeded."""
    permission: str = ""
    """The access that is missing, if that is the reason."""
    is_unsupported: bool = False
    """Whether the reason is a capability that this system lacks, which is not a failure."""
    part_of: str = ""
    """The collector that has run without these checks."""
    is_omission: bool = False
    """Whether only some objects are left out, so that the results for all others remain valid."""
    empty_reason: str = ""
    """Why the last run had nothing to check."""
    limitation: Limitation | None = None
    """The parts of ``error``. None if it has no remedy."""
    subject: str = ""
    """The name of the only object that the collector checks, if there is one."""
    tested: tuple[str, ...] = ()
    """The services that the last run has covered, if the collector cannot cover all."""

    def because(self, limitation: Limitation) -> CollectorStatus:
        """Return this status with ``limitation`` as the reason why its checks cannot run."""
        return msgspec.structs.replace(self, error=limitation.text, limitation=limitation)

    @property
    def problem(self) -> str:
        """Why the checks cannot run, without the remedy and without a full stop."""
        return (self.limitation or Limitation(self.error)).problem.rstrip(".")

    @property
    def remedy(self) -> str:
        """How to make the checks run, without a full stop. Empty if that is not known."""
        return (self.limitation or Limitation(self.error)).remedy.rstrip(".")


class CheckReport(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The current results of all checks on one machine."""

    at_ms: int
    findings: tuple[CheckFinding, ...] = ()
    """The current findings, most severe first."""
    collectors: tuple[CollectorStatus, ...] = ()
    traffic: tuple[RequestTotals, ...] = ()
    node: str = ""
    """The node's name. Empty for the engine's own machine."""
    routes: tuple[RouteReading, ...] = ()
    usage: HostUsage = HostUsage()
    roles: tuple[StoreRole, ...] = ()
    """The last known role of each database server and pooler, even if it cannot be read now."""
    failed: tuple[FailedRequests, ...] = ()
    sockets: tuple[ServiceSockets, ...] = ()
    system_map: SystemMap | None = None
    """The map of this machine, once it has been read."""
    sites: tuple[SiteHealth, ...] = ()
    externals: tuple[ExternalHealth, ...] = ()
    walked_ms: int | None = None
    """When the last finished walk began. None if this machine runs no walks."""
    paths: tuple[PathProbe, ...] = ()
    """This machine's probes of the other machines."""
    servers: tuple[ProxyServer, ...] = ()
    delayed: tuple[DelayedTraffic, ...] = ()
    work: tuple[WorkHealth, ...] = ()

    def has_cleared(
        self, check: str, service: str, is_subject: Callable[[str], bool] = bool
    ) -> bool:
        """Check whether ``check`` ran for ``service``, so that a missing finding means "healthy".

        A collector of a single object must have run only if ``is_subject`` accepts that object's name.
        """
        covering = [
            it
            for it in self.collectors
            if check in it.checks and it.service in ("", service) and not it.is_omission
        ]
        if check.startswith("queue."):  # A broker that was never readable has reported no queue.
            covering = [it for it in covering if it.ran_ms or not it.error]
        needed = (it for it in covering if not it.subject or is_subject(it.subject))
        return bool(covering) and all(it.ran_ms and not it.error for it in needed)
