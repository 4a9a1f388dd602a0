"""Five agents that watch a small site with direct checks, on a simulated clock."""

from collections.abc import Mapping

from msgspec.structs import replace

from engine.agents.planning.planner import AgentPlanner
from engine.agents.planning.stopwatch import Now
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.cause_status import IncidentCause, incident_cause
from engine.core.lifecycle import LifecycleTracking, track_lifecycle
from engine.core.types import FaultKind, InstanceId, Operation, PlanProposed, Repair, ServiceName
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckReport,
    CheckRole,
    CollectorStatus,
    FindingSeverity,
    RequestTotals,
)
from engine.observe.checks.traffic_readings import FailedRequests, ServiceSockets
from engine.observe.fleet.manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    ReleaseChange,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.check_results import CheckResults
from engine.observe.telemetry.probe_failures import TIMEOUT
from engine.observe.telemetry.samples import (
    USERS,
    ChecksObservation,
    LinkObservation,
    Observation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import WorkHealth
from tests.cluster_harness import (
    AGENTS,
    MANIFEST,
    VERIFIER,
    ClusterHarness,
    make_genesis,
    signer_of,
)
from tests.unit.agents.test_planner import Memory

BEGAN_MS = 1_800_000_000_000
PROXY, WEB, WORKER, DB, REDIS, WIKI = map(
    ServiceName, ("proxy", "web", "worker", "db", "redis", "wiki")
)
FLEET = Manifest(
    "site",
    MANIFEST.slo,
    (
        *(ServiceSpec(it, "http", "1") for it in (PROXY, WEB, WORKER, WIKI)),
        ServiceSpec(DB, "postgres", "1", stateful=True),
        ServiceSpec(REDIS, "redis", "1", stateful=True),
    ),
    (
        CallSpec(PROXY, WEB),
        *(CallSpec(caller, store) for caller in (WEB, WORKER) for store in (DB, REDIS)),
        CallSpec(WEB, WIKI, known_by="guess"),
    ),
)


def _check(name: str, fault: FaultKind, **more: object) -> Check:
    plain = Check(id=name, title=f"Title of {name}", why="", condition="", unit="", fault=fault)
    return replace(plain, **more)


LOCK = _check("db.lock", FaultKind.LOCKED)
CONNECTIONS = _check("db.connections", FaultKind.USED_UP, restart_helps=True, follows=(LOCK.id,))
DISK = _check("disk.space", FaultKind.USED_UP)
SAVES = _check("redis.saves", FaultKind.ERRORS, follows=(DISK.id,), cause="data-not-saved")
QUEUE = _check("queue.length", FaultKind.BACKLOG)
OVERLOAD = _check("host.overloaded", FaultKind.OVERLOADED)
ERRORS = _check("traffic.errors", FaultKind.ERRORS, role=CheckRole.SYMPTOM)
FILLING = _check("disk.filling", FaultKind.USED_UP, role=CheckRole.SYMPTOM)
DNS = _check("dns.lookup", FaultKind.UNREACHABLE)
CHECKS = {
    it.id: it for it in (FILLING, DNS, LOCK, CONNECTIONS, DISK, SAVES, QUEUE, OVERLOAD, ERRORS)
}


class Site:
    """A proxy in front of ``web``. That and a worker use two data stores. ``wiki`` is unrelated."""

    def __init__(
        self,
        checks: Mapping[str, Check] = CHECKS,
        fleet: Manifest = FLEET,
        *,
        has_status: bool = True,
    ) -> None:
        self.harness, self.now_ms, self._checks = ClusterHarness(), BEGAN_MS, checks
        self.harness.genesis = make_genesis(manifest=fleet)
        self.state_machine = self.harness.state_machine = IncidentStateMachine(
            self.harness.genesis, self.harness.rules, fleet, VERIFIER
        )
        self.restart_agents()
        self.processes = {
            it.name: ObservedState(True, "first", 7, BEGAN_MS - 3_600_000) for it in FLEET.service
        }
        self.releases = {it.name: (ReleaseChange("1", 1),) for it in FLEET.service}
        self._lives: dict[str, LifecycleTracking] = {}
        self.fixed: set[str] = set()
        """The services whose restarts are the work of the swarm."""
        self.findings: dict[str, CheckFinding] = {}
        self.check_error = ""
        """Why the checks cannot run, if they cannot."""
        self.checked_service = ""
        """The service that the checks cover. If empty, they cover the machine."""
        self.is_reporting = self.is_probing = True
        self.has_status = has_status
        """Whether the orchestrator responds."""
        self.probe_failure = ""
        self.failing_per_s = 0
        """How many of the requests in each second fail."""
        self.requests_per_s = 10
        self.slow_per_s = 0
        self.failure_status = 500
        self.failed = tuple[FailedRequests, ...]()
        """What has not recovered. It becomes idle while no request fails."""
        self.sockets = tuple[ServiceSockets, ...]()
        self.progress = tuple[WorkHealth, ...]
        """Returns the progress of workers and queues."""
        self.submitted: list[Operation] = []
        self._totals = RequestTotals(service=PROXY, upstream=WEB)
        self._probes = self._failed_probes = 0
        self.run(40, step_s=4)

    def restart_agents(self) -> None:
        self.windows = [
            SlidingWindow(self.state_machine.manifest, cadence=UNDECLARED) for _ in AGENTS
        ]
        for window in self.windows:
            window.checks = CheckResults(self._checks)
        self._planners = [
            AgentPlanner(agent, signer_of(agent), self.state_machine, window, Memory())
            for agent, window in zip(AGENTS, self.windows, strict=True)
        ]

    def find(self, check: Check, service: str = "", **more: object) -> None:
        """Make ``check`` report a finding from now on. It is critical unless ``more`` has a severity."""
        found = CheckFinding(
            check=check.id,
            severity=FindingSeverity.CRITICAL,
            object=CheckedObject(check.id.partition(".")[0], "4711"),
            summary="",
            service=service,
            since_ms=self.now_ms,
        )
        self.findings[check.id] = replace(found, **more)

    def log_visits_to(self, upstream: ServiceName) -> None:
        self._totals = replace(self._totals, upstream=upstream)

    def fail_users(self) -> None:
        self.probe_failure = TIMEOUT

    def heal(self) -> None:
        self.findings, self.probe_failure, self.failing_per_s = {}, "", 0

    def kill(self, service: ServiceName) -> None:
        self.processes[service] = ObservedState(False, "first", 7, BEGAN_MS - 3_600_000)

    def restart(self, service: ServiceName, release: str = "") -> None:
        self.processes[service] = ObservedState(True, f"run {self.now_ms}", 8, self.now_ms)
        if release:
            self.releases[service] += (ReleaseChange(release, self.now_ms),)

    def run(self, seconds: int, step_s: int = 1) -> None:
        """Advance the clock. With a larger ``step_s``, long waits take less time."""
        for _ in range(seconds // step_s):
            observations: list[Observation] = []
            for _ in range(step_s):
                self.now_ms += 1_000
                observations += self._observe()
            for window, planner in zip(self.windows, self._planners, strict=True):
                for it in observations:
                    window.add(it)
                for operation in planner.step(Now(self.now_ms, self.now_ms)):
                    self.submitted.append(operation)
                    self.harness.submit(planner.agent, operation)

    @property
    def incidents(self) -> list[IncidentLifecycleState]:
        return list(self.state_machine.incidents.values())

    @property
    def cause(self) -> IncidentCause:
        """The cause of the newest incident."""
        return incident_cause(self.state_machine, self.incidents[-1])

    @property
    def actions(self) -> list[Repair]:
        """The actions of all plans that were proposed."""
        plans = (it.plan for it in self.submitted if isinstance(it, PlanProposed))
        return [action for plan in plans for action in plan.actions]

    def _observe(self) -> list[Observation]:
        seen: list[Observation] = []
        if self.has_status:
            seen.append(StatusObservation(self.now_ms, self._status()))
        if self.is_probing and self.now_ms % 3_000 == 0:
            self._probes += 1
            self._failed_probes += bool(self.probe_failure)
            probe = LinkObservation(self.now_ms, USERS, PROXY, self._probes, self._failed_probes)
            seen.append(replace(probe, reason=self.probe_failure))
        totals, failed = self._totals, self.failing_per_s
        self._totals = replace(
            totals,
            requests=totals.requests + self.requests_per_s,
            failed=totals.failed + failed,
            slow=totals.slow + self.slow_per_s,
            internal_errors=totals.internal_errors + failed * (self.failure_status == 500),
        )
        self.failed = tuple(
            replace(it, idle_ms=0 if failed else it.idle_ms + 1_000) for it in self.failed
        )
        if self.is_reporting:
            status = CollectorStatus(
                name="all",
                service=self.checked_service,
                checks=tuple(self._checks),
                ran_ms=self.now_ms,
                error=self.check_error,
            )
            report = CheckReport(
                at_ms=self.now_ms,
                findings=() if self.check_error else tuple(self.findings.values()),
                collectors=(status,),
                failed=self.failed,
                sockets=self.sockets,
                work=self.progress(),
                traffic=(
                    self._totals,
                    replace(self._totals, service=WEB, upstream="", is_entry=False),
                ),
            )
            seen.append(ChecksObservation(self.now_ms, report))
        return seen

    def _status(self) -> FleetStatus:
        statuses = []
        for name, it in self.processes.items():
            self._lives[name], _ = track_lifecycle(
                name, self._lives.get(name), it, self.now_ms, ours=name in self.fixed
            )
            changes = self.releases[name]
            instance = InstanceId(it.pid, it.started_ms, changes[-1].release)
            statuses.append(
                ServiceStatus(
                    name, it.alive, instance, changes=changes, life=self._lives[name].life
                )
            )
        return FleetStatus(tuple(statuses))
