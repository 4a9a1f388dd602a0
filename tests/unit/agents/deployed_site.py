"""Five agents and a real meter that watch deployments to a small site, on a simulated clock."""

from collections.abc import Callable
from random import Random

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.service_changes import find_change
from engine.consensus.state_machine.state import AgreedChange
from engine.core.codec import digest_of
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    Digest,
    ObjectRef,
    RevertChange,
    ServiceName,
)
from engine.observe.changes.model import (
    Change,
    ChangeReport,
    EarlierSecrets,
    Resource,
    ServiceState,
    StateRisks,
)
from engine.observe.changes.verdicts.meter import DeploymentMeter
from engine.observe.changes.verdicts.traffic import Statistics
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.registry import CHECKS as REAL_CHECKS
from engine.observe.checks.traffic.findings import ALL_ROUTES
from engine.observe.checks.traffic.statistics import TrafficHistory
from engine.observe.fleet.manifest import FleetStatus, Manifest
from engine.observe.telemetry.samples import ChangesObservation, LogObservation, Observation
from tests.unit.agents.checked_site import CHECKS, FLEET, PROXY, WEB, Site

ROUTES = ("GET /", "GET /news", "GET /news/:id", "GET /search", "POST /cart", "GET /about")
PAGE = ROUTES[2]
Response = Callable[[str, float], tuple[int, int]]
"""Returns the status and duration of a request, from its route and the seconds since the deployment."""


def works(_route: str, _age_s: float) -> tuple[int, int]:
    return 200, 40


def breaks_one_page(route: str, _age_s: float) -> tuple[int, int]:
    return 500 if route == PAGE else 200, 40


def state_of(service: str, number: int) -> Digest:
    return digest_of("state", f"{service} {number}".encode())


class Traffic:
    """Random requests through a proxy, in the statistics of its access log."""

    def __init__(self, seed: int, per_s: float = 3, noise: float = 0) -> None:
        self.random, self.per_s, self.noise = Random(seed), per_s, noise
        self.respond: Response = works
        self.since_ms = 0
        self.routes: tuple[str, ...] = ROUTES
        self.is_timed = True
        self._histories = {it: TrafficHistory() for it in (*ROUTES, ALL_ROUTES)}

    def second(self, now_ms: int) -> list[int]:
        """Log the requests of the second that ends at ``now_ms``, and return their statuses."""
        statuses, at_s = [], 0.0
        while self.per_s and (at_s := at_s + self.random.expovariate(self.per_s)) < 1:
            route = self.random.choice(self.routes)
            status, took_ms = self.respond(route, (now_ms - self.since_ms) / 1_000)
            status = 500 if self.random.random() < self.noise else status
            took_ms = round(took_ms * self.random.lognormvariate(0, 0.6))
            for history in (self._histories[route], self._histories[ALL_ROUTES]):
                if 400 <= status < 500:
                    history.add(now_ms, (0, 0, 0), [], rejected=1)
                else:
                    history.add(
                        now_ms, (1, status >= 500, 0), [took_ms] * self.is_timed, 1, status == 500
                    )
            statuses.append(status)
        return statuses

    def scan(self, now_ms: int, count: int) -> None:
        """Log a scanner's requests for pages that do not exist, on the route ``PAGE``."""
        for name in (PAGE, ALL_ROUTES):
            self._histories[name].add(now_ms, (0, 0, 0), [], rejected=count)

    def statistics(self, service: str, start_ms: int, end_ms: int) -> Statistics:
        found = {name: it.between(start_ms, end_ms) for name, it in self._histories.items()}
        return {
            ("access log", CheckedObject("route", name)): it
            for name, it in found.items()
            if (it.requests or it.rejected) and service in (PROXY, WEB)
        }


class DeployedSite(Site):
    """A ``Site`` with a change log. Certified reverts are executed."""

    def __init__(
        self,
        seed: int = 1,
        per_s: float = 3,
        fleet: Manifest = FLEET,
    ) -> None:
        self.traffic = Traffic(seed, per_s)
        self.memory_kib: Callable[[float], int] = lambda _age_s: 200_000
        self.open_files: Callable[[float], int] = lambda _age_s: 12
        self.errors: dict[ServiceName, tuple[str, str]] = {}
        """The error line that a service logs every second, with its known cause."""
        self.changes: list[Change] = []
        self.states = {it.name: [state_of(it.name, 0)] for it in FLEET.service}
        self.reverted: list[RevertChange] = []
        self._meter = DeploymentMeter(self.traffic.statistics, self._usage)
        super().__init__(checks={**REAL_CHECKS, **CHECKS}, fleet=fleet)
        self.run(120, step_s=4)

    earlier_secrets: tuple[EarlierSecrets, ...] = ()
    undo_risks: tuple[str, ...] = ()
    part_name = ""
    compared: tuple[ChangeKind, ...] = (ChangeKind.SCHEMA,)
    before_migration: tuple[Digest, ...] = ()

    def change(
        self,
        service: ServiceName = WEB,
        kind: ChangeKind = ChangeKind.RELEASE,
        *,
        is_loaded: bool = True,
        version: str = "2",
        to: Digest | None = None,
    ) -> Change:
        """Record a change. One that restores the state ``to`` is the swarm's own; one without a version cannot be undone."""
        states = self.states[service]
        old = states[-1]
        if version and kind not in (ChangeKind.PACKAGE, ChangeKind.SCHEMA):
            states.append(to or state_of(service, len(states)))
        by = ChangeInitiator.SWARM if to else ChangeInitiator.PERSON
        record = ChangeObserved(
            service,
            kind,
            ObjectRef("part", self.part_name or kind.value),
            old,
            states[-1],
            self.now_ms,
            by,
            undo_risks=self.undo_risks,
        )
        loaded_ms = self.now_ms if is_loaded else 0
        self.changes.append(
            Change(
                record=record, name=kind.value, summary="", new_version=version, loaded_ms=loaded_ms
            )
        )
        return self.changes[-1]

    def deploy(
        self,
        respond: Response = works,
        service: ServiceName = WEB,
        kind: ChangeKind = ChangeKind.RELEASE,
        version: str = "2",
    ) -> Change:
        """Change and restart a service, which then answers as ``respond`` says."""
        self.load(service, respond, version if kind is ChangeKind.RELEASE else "")
        return self.change(service, kind, version=version)

    def load(self, service: ServiceName, respond: Response, release: str = "") -> None:
        """Restart a service, which loads its pending changes."""
        pid = self.processes[service].pid + 1
        self.restart(service, release)
        self.processes[service] = replace(self.processes[service], pid=pid)
        self.traffic.respond, self.traffic.since_ms = respond, self.now_ms
        self.changes = [
            replace(it, loaded_ms=it.loaded_ms or self.now_ms)
            if it.record.service == service
            else it
            for it in self.changes
        ]

    def crash(self, service: ServiceName, how: str = "code 1") -> None:
        self.processes[service] = replace(self.processes[service], alive=False, exit=how)

    def agreed(self, change: Change) -> AgreedChange:
        found = find_change(self.state_machine, change.id)
        assert found is not None
        return found

    def run_until(self, condition: Callable[[], object], limit_s: int) -> int:
        """Return the seconds until ``condition`` holds."""
        for seconds in range(limit_s + 1):
            if condition():
                return seconds
            self.run(1)
        raise AssertionError(f"not within {limit_s} s: {[it.status for it in self.incidents]}")

    def execute(self) -> None:
        """Approve the pending plan if it needs that, and carry out its reverts."""
        waiting = (IncidentStatus.CERTIFIED, IncidentStatus.AWAITING_APPROVAL)
        self.run_until(lambda: self.incidents and self.incidents[-1].status in waiting, 120)
        self.harness.key = self.incidents[-1].key
        if self.incidents[-1].status is IncidentStatus.AWAITING_APPROVAL:
            self.harness.approve()
            self.run(3)
        live = self.incidents[-1].attempt.live
        assert live is not None
        self.heal()
        self.errors, self.memory_kib = {}, lambda _age_s: 200_000
        self.open_files = lambda _age_s: 12
        for step, action in enumerate(live.plan.actions):
            assert isinstance(action, RevertChange)
            self.reverted.append(action)
            self.load(action.service, works, "1")
            self.change(action.service, to=action.restored, version="1")
            self.harness.act(step=step)

    def _usage(self, target: ServiceTarget) -> dict[Resource, int]:
        age_s = (self.now_ms - self.processes[ServiceName(target.name)].started_ms) / 1_000
        if target.name != WEB:
            return {Resource.MEMORY: 50_000}
        return {Resource.MEMORY: self.memory_kib(age_s), Resource.FILES: self.open_files(age_s)}

    def _status(self) -> FleetStatus:
        found = super()._status()
        services = (replace(it, exit=self.processes[it.name].exit) for it in found.services)
        return replace(found, services=tuple(services))

    def _observe(self) -> list[Observation]:
        statuses, totals = self.traffic.second(self.now_ms), self._totals
        self._totals = replace(
            totals,
            requests=totals.requests + len(statuses) - 10,  # The base class adds ten.
            failed=totals.failed + sum(it >= 500 for it in statuses),
            internal_errors=totals.internal_errors + statuses.count(500),
        )
        seen = super()._observe()
        for service, (line, cause) in self.errors.items():
            seen.append(LogObservation(self.now_ms, service, "error", line, 1, cause))
        if self.now_ms % 2_000 == 0:
            seen.append(ChangesObservation(self.now_ms, self._report()))
        return seen

    def _report(self) -> ChangeReport:
        targets = tuple(
            ServiceTarget(
                name=it.name,
                kind=it.kind,
                pids=(self.processes[it.name].pid,) * self.processes[it.name].alive,
                calls=tuple(call.callee for call in FLEET.call if call.caller == it.name),
            )
            for it in FLEET.service
        )
        readings = self._meter.measure(
            self.changes, CheckContext(now_ms=self.now_ms, services=targets)
        )
        return ChangeReport(
            at_ms=self.now_ms,
            changes=tuple(self.changes),
            readings=tuple(readings),
            states=tuple(
                ServiceState(
                    service=name,
                    current=it[-1],
                    restorable=tuple(it),
                    compared=self.compared,
                    before_migration=self.before_migration,
                    earlier_secrets=self.earlier_secrets,
                    risks=(StateRisks(it[0], self.undo_risks),),
                )
                for name, it in self.states.items()
            ),
        )
