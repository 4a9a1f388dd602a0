"""Proposes and assesses the restart of a worker that has stopped taking jobs. No I/O."""

from collections.abc import Iterator

from engine.agents.diagnosis.hypotheses import SUSPECTED_PERMILLE, finding_hypothesis
from engine.agents.diagnosis.scope import initial_services
from engine.agents.diagnosis.timing import SETTLE_MS
from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.planning.fixes.selection import first_plan
from engine.agents.planning.past_attempts import exhausted_actions
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.suppression import is_stopped, restart_block_reason
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    RemediationPlan,
    Repair,
    RestartService,
    ServiceName,
)
from engine.observe.checks.datastores.queues import BUSY_CONSUMER, stalled_worker
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

PROGRESS_MS, MIN_PROGRESS_LINES = 20_000, 3
"""A worker that logs this many ordinary lines within this time is working on a job."""
FIRST_JOB_MS = 45_000
"""Extra time for a restarted worker to load its code and take a job, and for the check to see that."""
_PROBLEM_LEVELS = ("warning", "error", "critical")


class WorkerRemedy(Remedy):
    """Restarts the incident's stuck worker, once."""

    actions = (RestartService,)
    requirement = "an idle worker whose queue has stalled for no reason outside it"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[Repair]:
        """Return the restart of each stuck worker."""
        return list(_restarts(view))

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis of the stalled queue."""
        return _hypothesis(action.service, view)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept a restart only of an idle worker whose queue has stalled for no reason outside it."""
        return assess(action, view)

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the worker has been restarted, or is no longer reported as stuck."""
        return is_outdated(action, window, now_ms)

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether a stall is so new that a check may still find its cause in a dependency."""
        return is_pending(view)


def plan(view: IncidentView) -> RemediationPlan | None:
    """Return a plan that restarts the incident's stuck worker, or None."""
    stuck, state_machine = (
        (_hypothesis(it.service, view) for it in _restarts(view)),
        view.state_machine,
    )
    return first_plan(
        [WorkerRemedy()],
        stuck,
        view,
        state_machine.manifest,
        state_machine.effective_policy.catalogue,
    )


def _restarts(view: IncidentView) -> Iterator[RestartService]:
    window = view.window
    for finding in window.checks.critical(view.now_ms):
        worker = _worker_of(finding)
        status = window.status(worker) if worker else None
        if status is None or status.process_instance is None:
            continue
        action = RestartService(worker, status.process_instance)
        is_untried = (worker, action_catalogue.tag_of(action)) not in exhausted_actions(
            view.incident, window
        )
        if is_untried and assess(action, view) is AssessmentVerdict.ACCEPT:
            yield action


def _hypothesis(worker: ServiceName, view: IncidentView) -> Hypothesis:
    if view.cause is not None and view.cause.service:
        return finding_hypothesis(view.cause)
    return Hypothesis(worker, FaultKind.BACKLOG, SUSPECTED_PERMILLE, ())


def is_pending(view: IncidentView) -> bool:
    """Check whether a stall is so new that a check may still find its cause in a dependency."""
    return any(
        _worker_of(it) and _belongs(it, view) and view.now_ms - it.onset_ms < SETTLE_MS
        for it in view.window.checks.critical(view.now_ms)
    )


def assess(action: Repair, view: IncidentView) -> AssessmentVerdict:
    """Accept a restart only of an idle worker whose queue has stalled for no reason outside it."""
    worker, window, now_ms = action.service, view.window, view.now_ms
    status, spec = window.status(worker), window.manifest.spec(worker)
    if status is None or window.is_stale(now_ms) or not window.knows_status(worker, now_ms):
        return AssessmentVerdict.ABSTAIN
    if spec is None or spec.job or spec.stateful or is_outdated(action, window, now_ms):
        return AssessmentVerdict.REJECT
    stalls = [it for it in window.checks.critical(now_ms) if _worker_of(it) == worker]
    if (
        not status.alive
        or _makes_progress(worker, window, now_ms)
        or _has_other_cause(worker, view)
    ):
        return AssessmentVerdict.REJECT
    is_due = any(_belongs(it, view) and now_ms - it.onset_ms >= SETTLE_MS for it in stalls)
    if not is_due or restart_block_reason(window, worker, now_ms):
        return AssessmentVerdict.ABSTAIN
    return AssessmentVerdict.ACCEPT


def is_outdated(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the worker has been restarted, or is no longer reported as stuck."""
    status = window.status(action.service)
    if status is None or not window.knows_status(action.service, now_ms):
        return False
    if not isinstance(action, RestartService) or action.process_instance != status.process_instance:
        return True
    return window.checks.is_reporting(now_ms) and not any(
        _worker_of(it) == action.service for it in window.checks.uncleared(now_ms)
    )


def _worker_of(finding: TrackedFinding) -> ServiceName:
    return ServiceName(stalled_worker(finding.check.id, finding.service, finding.affected))


def _belongs(finding: TrackedFinding, view: IncidentView) -> bool:
    if view.cause is not None:
        return view.cause.finding.digest == finding.digest
    return finding.service in initial_services(view.incident, view.state_machine.manifest)


def _makes_progress(worker: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    lines = window.logs(worker, now_ms - PROGRESS_MS, now_ms)
    ordinary = sum(it.count for it in lines if it.level not in _PROBLEM_LEVELS)
    return ordinary >= MIN_PROGRESS_LINES or any(
        it.check.id == BUSY_CONSUMER.id and it.service == worker
        for it in window.checks.current(now_ms)
    )


def _has_other_cause(worker: ServiceName, view: IncidentView) -> bool:
    """Check whether the worker may be waiting for a dependency that is down or has a finding."""
    window, now_ms = view.window, view.now_ms
    if view.cause is not None and _worker_of(view.cause.finding) != worker:
        return True
    needed = with_dependencies((worker,), window.manifest) - {worker}
    return any(
        window.dead_for(it, now_ms)[0] or window.is_halted(it, now_ms) or is_stopped(window, it)
        for it in needed
    ) or any(
        it.is_cause
        and not _worker_of(it)
        and (it.service in needed or worker in it.affected)
        and (it.is_critical or it.check.fault is FaultKind.LOCKED)
        for it in window.checks.current(now_ms)
    )
