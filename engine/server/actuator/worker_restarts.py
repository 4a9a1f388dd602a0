"""The actuator's last checks before it restarts a worker."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from engine.consensus.cluster.action_guards import is_worker_restart, stops_process
from engine.core.types import RemediationPlan, Repair
from engine.observe.checks.datastores.held_jobs import job_at_risk, queues_of
from engine.observe.checks.datastores.queues import stalled_worker
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.checks.runner import CheckScheduler
from engine.remediation.actions.action_log import ActionLog
from engine.server.delivery.evidence_recorder import EvidenceRecorder

MAX_RESTARTS_PER_HOUR = 3
GAP_WAIT_S, POLL_S = 12.0, 0.05
"""How long a fix waits for a reading in which its worker holds no job."""


class HeldJobGuard:
    """Refuses to stop a running worker unless a new reading shows that it holds no job."""

    def __init__(
        self, checks: CheckScheduler, is_running: Callable[[str], bool], wait_s: float = GAP_WAIT_S
    ) -> None:
        self._checks, self._is_running, self._wait_s = checks, is_running, wait_s

    async def objection(self, action: Repair) -> str:
        """Return why ``action`` must not run without an approval, or an empty string."""
        service, requested_ms, risk = action.service, self._checks.report.at_ms, ""
        with suppress(TimeoutError):
            async with asyncio.timeout(self._wait_s):
                while stops_process(action) and self._is_running(service):
                    work = self._checks.report.work
                    risk = job_at_risk(service, work)
                    if not risk and all(
                        it.read_ms >= requested_ms for it in queues_of(service, work)
                    ):
                        break
                    self._checks.deepen()
                    await asyncio.sleep(POLL_S)
                return ""
        return f"{risk or f'the jobs of {service} could not be read in time'}, so the fix needs an approval"


class WorkerRestartGuard:
    """Saves a stuck worker's stacks, and refuses its restart if the queue has moved meanwhile."""

    def __init__(
        self,
        report: Callable[[], CheckReport | None],
        evidence: EvidenceRecorder | None,
        limit: ActionLog,
    ) -> None:
        """Create the guard. ``report`` returns the newest results of this machine's checks."""
        self._report = report
        self._evidence = evidence
        self._limit = limit

    async def prepare(self, incident: str, plan: RemediationPlan) -> str | None:
        """Return why a worker must not be restarted, or an empty string. Return None for other plans."""
        if not is_worker_restart(plan):
            return None
        action = plan.actions[0]
        name = f"restart worker {action.service}"
        if self._limit.is_reached(name, MAX_RESTARTS_PER_HOUR):
            return f"the worker was restarted {MAX_RESTARTS_PER_HOUR} times within an hour"
        if objection := self._objection(action.service):
            return objection
        if self._evidence is None or not await self._evidence.save_stacks(incident, action):
            return "the worker's stacks could not be saved in time"
        if objection := self._objection(action.service):
            return objection
        self._limit.record(name)
        return ""

    def _objection(self, service: str) -> str:
        report = self._report()
        is_stuck = report is not None and any(
            it.severity is FindingSeverity.CRITICAL
            and stalled_worker(it.check, it.service, it.affected) == service
            and report.has_cleared(it.check, it.service)  # The finding is from a working check.
            for it in report.findings
        )
        return "" if is_stuck else "the checks no longer show that the worker is stuck"
