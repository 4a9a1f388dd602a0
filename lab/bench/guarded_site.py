"""A simulated site with direct checks, replicas, a change log and alerts, watched by five agents."""

import random

from msgspec.structs import replace

from engine.core.codec import digest_of
from engine.core.lifecycle import LifecycleTracking, track_lifecycle
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    InstanceId,
    ObjectRef,
    ServiceName,
)
from engine.observe.changes.model import Change, ChangeReport, Resource, ServiceState
from engine.observe.changes.verdicts.meter import DeploymentMeter
from engine.observe.changes.verdicts.traffic import Statistics
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.model import (
    CheckedObject,
    CheckFinding,
    CheckReport,
    CollectorStatus,
    RequestTotals,
)
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.traffic.findings import ALL_ROUTES
from engine.observe.checks.traffic.statistics import TrafficHistory
from engine.observe.fleet.manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    ReleaseChange,
    ServiceSpec,
    ServiceStatus,
)
from engine.observe.fleet.replica_status import ReplicaHealth, ReplicaStatus
from engine.observe.platforms.observed_state import ObservedState
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import (
    ChangesObservation,
    ChecksObservation,
    Observation,
    StatusObservation,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.remediation.user_actions import UserAction, triggers_of
from lab.bench.plan_assessment import LOST_SCRAPE_SHARE
from lab.bench.simulated_shop import SHOP
from lab.bench.virtual_swarm import AGENTS, VirtualSwarm

BEGAN_MS = 1_800_000_000_000
STARTED_MS = BEGAN_MS - 3_600_000
REQUESTS_PER_S = 10
PROXY, WEB, DB = map(ServiceName, ("proxy", "web", "db"))
ACTIONS = tuple(
    UserAction(f"{it}-off", ("/usr/local/bin/flag", "off", it), WEB, alert=f"{it}-is-slow")
    for it in ("search", "recommendations", "exports")
)
FLEET = Manifest(
    "site",
    SHOP.slo,
    (
        ServiceSpec(PROXY, "http", "1"),
        ServiceSpec(WEB, "http", "1", commands=triggers_of(ACTIONS, WEB)),
        ServiceSpec(DB, "postgres", "1", stateful=True),
    ),
    (CallSpec(PROXY, WEB), CallSpec(WEB, DB)),
)


class GuardedSite:
    """A proxy, three replicas and a database. Each agent loses some of the reports about them."""

    def __init__(self, seed: int) -> None:
        self.chance, self.now_ms = random.Random(f"guarded:{seed}"), BEGAN_MS
        self.windows = {it: SlidingWindow(FLEET, cadence=UNDECLARED) for it in AGENTS}
        self.swarm = VirtualSwarm(self.windows, FLEET, seed=seed)
        self.findings: list[CheckFinding] = []
        self.failing_share = 0.0
        self.replicas = [
            ReplicaStatus(f"web-{it}", STARTED_MS, ReplicaHealth.HEALTHY, (f"10.0.0.{it}",))
            for it in (1, 2, 3)
        ]
        self._processes = {it.name: ObservedState(True, "1", 7, STARTED_MS) for it in FLEET.service}
        self._releases = {it.name: [ReleaseChange("1", STARTED_MS)] for it in FLEET.service}
        self._states = {it.name: [digest_of("state", it.name.encode())] for it in FLEET.service}
        self._lives: dict[str, LifecycleTracking] = {}
        self._changes: list[Change] = []
        self._traffic = TrafficHistory()
        self._totals = RequestTotals(service=PROXY, upstream=WEB)
        self._meter = DeploymentMeter(self._statistics, lambda _: {Resource.MEMORY: 100_000})

    def instance(self, service: ServiceName) -> InstanceId:
        """Return the running process of ``service``."""
        process = self._processes[service]
        return InstanceId(process.pid, process.started_ms, self._releases[service][-1].release)

    def deploy(self, service: ServiceName) -> Change:
        """Release a new version of ``service``, and restart it."""
        states, version = self._states[service], str(len(self._releases[service]) + 1)
        states.append(digest_of("state", states[-1]))
        self._releases[service].append(ReleaseChange(version, self.now_ms))
        self._processes[service] = ObservedState(True, version, 7 + len(states), self.now_ms)
        record = ChangeObserved(
            *(service, ChangeKind.RELEASE, ObjectRef("part", "release"), states[-2], states[-1]),
            *(self.now_ms, ChangeInitiator.PERSON),
        )
        self._changes.append(
            Change(
                record=record,
                name="release",
                summary="",
                new_version=version,
                loaded_ms=self.now_ms,
            )
        )
        return self._changes[-1]

    def run(self, seconds: int, step_s: int = 1) -> None:
        """Advance the clock, and let the agents work every ``step_s`` seconds. No plan is executed."""
        for second in range(1, seconds + 1):
            self.now_ms += 1_000
            self._serve()
            for seen in self._observe():
                for window in self.windows.values():
                    if self.chance.random() >= LOST_SCRAPE_SHARE:
                        window.add(seen)
            if second % step_s == 0:
                self.swarm.think(self.now_ms)

    def _serve(self) -> None:
        failed = [self.chance.random() < self.failing_share for _ in range(REQUESTS_PER_S)]
        for is_failed in failed:
            self._traffic.add(self.now_ms, (1, is_failed, 0), [40], 1, is_failed)
        totals = self._totals
        self._totals = replace(
            totals,
            requests=totals.requests + len(failed),
            failed=totals.failed + sum(failed),
            internal_errors=totals.internal_errors + sum(failed),
        )

    def _statistics(self, service: str, start_ms: int, end_ms: int) -> Statistics:
        found = self._traffic.between(start_ms, end_ms)
        routes = ("GET /", ALL_ROUTES) if found.requests and service != DB else ()
        return {("access log", CheckedObject("route", it)): found for it in routes}

    def _observe(self) -> list[Observation]:
        now_ms = self.now_ms
        checks = CheckReport(
            at_ms=now_ms,
            findings=tuple(self.findings),
            collectors=(CollectorStatus(name="all", checks=tuple(CHECKS), ran_ms=now_ms),),
            traffic=(self._totals, replace(self._totals, service=WEB, upstream="", is_entry=False)),
        )
        targets = tuple(
            ServiceTarget(name=it.name, kind=it.kind, pids=(self._processes[it.name].pid,))
            for it in FLEET.service
        )
        readings = self._meter.measure(self._changes, CheckContext(now_ms=now_ms, services=targets))
        changes = ChangeReport(
            at_ms=now_ms,
            changes=tuple(self._changes),
            readings=tuple(readings),
            states=tuple(
                ServiceState(service=name, current=it[-1], restorable=tuple(it))
                for name, it in self._states.items()
            ),
        )
        status = FleetStatus(tuple(self._status(it.name) for it in FLEET.service))
        return [
            StatusObservation(now_ms, status),
            ChecksObservation(now_ms, checks),
            ChangesObservation(now_ms, changes),
        ]

    def _status(self, name: ServiceName) -> ServiceStatus:
        known = self._lives.get(name)
        self._lives[name], _ = track_lifecycle(name, known, self._processes[name], self.now_ms)
        return ServiceStatus(
            *(name, True, self.instance(name)),
            changes=tuple(self._releases[name]),
            life=self._lives[name].life,
            replicas=tuple(self.replicas) if name == WEB else (),
        )
