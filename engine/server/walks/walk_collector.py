"""Runs the walks of a monitored machine while something fails, and reports their causes as findings."""

import os
import threading
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    RequestChain,
)
from engine.observe.checks.model import CheckFinding, CheckReport, FindingSeverity
from engine.observe.checks.sites.settings import SiteConfig
from engine.observe.topology.health import Availability
from engine.observe.topology.model import SystemMap
from engine.observe.walk.findings import (
    REPRODUCED_CHECKS,
    reproduced_findings,
    request_chain,
    united,
)
from engine.observe.walk.inquiry import Symptom
from engine.observe.walk.model import Walk, WalkedService
from engine.observe.walk.read.remote import FleetSystem
from engine.observe.walk.schedule import WalkSchedule
from engine.observe.walk.walker import walk_service
from engine.server.walks.machine_walks import HANG_TIMEOUT_S, run_walks
from engine.server.walks.walked_services import walk_inputs

TIME_LIMIT_S = 10.0
MAX_BACKENDS = 3
HOP_SPAN_S = 30.0
"""The errors of this many last seconds count as those of a request that failed on another machine."""


class MachineState(NamedTuple):
    """What a walk starts from."""

    report: CheckReport
    services: Sequence[WalkedService]
    collectors: Sequence[Collector]


class WalkCollector(Collector):
    """Walks when the symptoms change, and ever less often while they stay the same."""

    name = "walks"
    checks = REPRODUCED_CHECKS
    interval_s, deep_interval_s, timeout_s = 2.0, 0.5, 60.0
    idle_interval_s = 10.0
    is_expensive = True

    def __init__(self, state: Callable[[], MachineState], settings: Sequence[SiteConfig]) -> None:
        """Create the collector. ``state`` is called only in the event loop."""
        self._read_state, self._settings = state, settings
        self._state: MachineState | None = None
        self._result = CollectorResult(walked_ms=0)
        self._schedule = WalkSchedule()
        self._missed: set[object] = set()
        self._lock = threading.Lock()

    def prepare(self) -> None:
        """Take the current state of the machine."""
        self._state = self._read_state()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Walk if that is due, and return the results of the last walks."""
        state, now_ms = self._state, context.now_ms
        if state is None:
            return self._result
        # A site that has never worked is no news, and nobody waits for its cause.
        sites = tuple(it for it in state.report.sites if it.has_worked)
        down = [(it.name, it.detail) for it in sites if it.state is Availability.DOWN]
        critical = [it for it in state.report.findings if it.severity is FindingSeverity.CRITICAL]
        if not (context.deep or down or any(it.chain for it in critical)):
            self._result = CollectorResult(walked_ms=self._result.walked_ms)
            self._schedule = WalkSchedule()
            return self._result
        symptoms = {
            *((it.name, it.state) for it in sites),
            *(it.identity for it in critical if it.check not in self.checks),
        }
        inputs = (
            symptoms,
            {it.name: it.detail for it in sites},
            {it.name: it.pids for it in state.services if not it.is_job},
            context.event_marker,
        )
        has_cause, is_incomplete = bool(self._result.findings), bool(self._missed)
        if self._schedule.is_due(
            now_ms, symptoms, inputs, has_cause=has_cause, is_incomplete=is_incomplete
        ):
            report = replace(state.report, sites=sites)
            began_s, cpu_s = time.monotonic(), _cpu_s()
            walks = self._walk("", state._replace(report=report))
            backends = self._backend_chains(state, critical, walks)
            took_ms = round(1_000 * (time.monotonic() - began_s))
            cpu_ms = round(1_000 * (_cpu_s() - cpu_s))
            self._schedule.record(now_ms, took_ms, cpu_ms, symptoms, inputs)
            result = self._result_of(walks, report.system_map or SystemMap(), now_ms)
            self._result = replace(result, chains=(*result.chains, *backends))
        return self._result

    def _backend_chains(
        self, state: MachineState, critical: Sequence[CheckFinding], walks: Sequence[Walk]
    ) -> list[RequestChain]:
        """Walk the services that fail requests from a proxy on another machine. This adds no finding."""
        if state.report.sites:
            return []
        failing = {it.service for it in critical} & {it.service for it in state.report.traffic}
        names = failing & {it.name for it in state.services} - {it.target for it in walks}
        found = (self.walk_hop(it, True, False) for it in sorted(names)[:MAX_BACKENDS])
        return [request_chain(it, SystemMap()) for it in found if it.cause is not None]

    def walk_now(self, target: str) -> list[Walk]:
        """Return the walk of ``target``, or all that find a problem. Any thread may call this method.

        Raises:
            Malformed: ``target`` is no site and no service of this machine.
            CheckUnavailableError: An earlier walk hangs.
        """
        return self._walk(target, self._state) if self._state is not None else []

    def walk_hop(self, service: str, is_failing: bool, is_timeout: bool) -> Walk:
        """Continue another machine's walk at ``service``. Any thread may call this method.

        Raises:
            CheckUnavailableError: The service is not known here, or an earlier walk hangs.
        """
        state = self._state
        if state is None or all(it.name != service for it in state.services):
            raise CheckUnavailableError(f"no process of {service} is known on its machine")
        with self._holding_lock():
            services, _ = walk_inputs(state.services, state.report, state.collectors)
            system = FleetSystem(services, HANG_TIMEOUT_S)
            symptom = Symptom(is_failing, is_timeout, span_s=HOP_SPAN_S * is_failing)
            return walk_service(service, services, system, symptom, tests_remote=not is_failing)

    def _walk(self, target: str, state: MachineState) -> list[Walk]:
        with self._holding_lock():
            services, requests = walk_inputs(state.services, state.report, state.collectors)
            inputs = (services, state.report, self._settings, requests)
            return list(run_walks(target, *inputs, TIME_LIMIT_S, collectors=state.collectors))

    @contextmanager
    def _holding_lock(self) -> Generator[None]:
        # A test of a path on a dead mount never returns, and must not collect waiting threads.
        if not self._lock.acquire(timeout=2 * TIME_LIMIT_S):
            raise CheckUnavailableError("an earlier walk has not ended")
        try:
            yield
        finally:
            self._lock.release()

    def _result_of(
        self, walks: Sequence[Walk], system_map: SystemMap, now_ms: int
    ) -> CollectorResult:
        down = [it for it in walks if it.state is Availability.DOWN]
        chains = [request_chain(it, system_map) for it in down]
        found: dict[object, CheckFinding] = {
            it.identity: it for it in reproduced_findings(down, chains)
        }
        # One walk may miss a cause, because the line that leads to it was logged late.
        unexplained = {it.target for it in down if not (it.cause and it.cause.is_confirmed)}
        missed = {
            it.identity: it
            for it in self._result.findings
            if it.identity not in found or not unexplained.isdisjoint(it.cause_sites)
        }
        kept = {key: it for key, it in missed.items() if down and key not in self._missed}
        self._missed = set(kept)
        found |= {key: united(found.get(key, it), it) for key, it in kept.items()}
        findings = tuple(found.values())
        if any(it.is_site and it.state is Availability.UNKNOWN and not it.steps for it in walks):
            # A site that is down and was not walked may have any of these causes.
            findings = tuple(replace(it, cause_sites=()) for it in findings)
        shared = {site: it.cause_sites for it in findings for site in it.cause_sites}
        chains = [replace(it, cause_sites=shared.get(it.site, ())) for it in chains]
        return CollectorResult(findings, chains=tuple(chains), walked_ms=now_ms)


def _cpu_s() -> float:
    """Return the CPU time of this thread and of all programs that this process has waited for."""
    times = os.times()
    return time.thread_time() + times.children_user + times.children_system
