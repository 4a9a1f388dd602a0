"""The reasons for which a fix is not known to be harmless, even if the diagnosis is right. No I/O."""

from engine.agents.planning.fixes.changes import rollback_risks
from engine.agents.planning.fixes.commands import has_any_plugin_as_trigger
from engine.agents.planning.fixes.disks import cleanup_of
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.symptoms.data_loss import interrupted_jobs
from engine.agents.symptoms.start_tests import is_down, is_restart, start_problem, start_problems
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.cluster.action_guards import stops_process
from engine.consensus.cluster.approval_reasons import (
    ANY_PLUGIN,
    DELETES_RECORDS,
    HOLDS_JOB,
    LOADS_EDIT,
    MAY_NOT_START,
    SESSION_STATE,
    WAS_STOPPED,
)
from engine.core.types import (
    ChangeKind,
    CloseIdleConnections,
    FreeDiskSpace,
    RemediationPlan,
    Repair,
    RollBack,
    RunCommand,
)
from engine.observe.checks.host.starts import StartOutcome
from engine.observe.telemetry.sliding_window import SlidingWindow


def possible_harm(plan: RemediationPlan, view: IncidentView) -> set[str]:
    """Return the ids of the reasons for which ``plan`` needs an approval."""
    window, now_ms = view.window, view.now_ms
    reasons = {HOLDS_JOB} if interrupted_jobs(plan, window) else set[str]()
    for action in plan.actions:
        if isinstance(action, CloseIdleConnections):
            reasons.add(SESSION_STATE)
        elif isinstance(action, FreeDiskSpace):
            cleanup = cleanup_of(action, window, now_ms)
            if cleanup is not None and not cleanup.is_expendable:
                reasons.add(DELETES_RECORDS)
        elif isinstance(action, RollBack):
            reasons.update(rollback_risks(action.service, view))
        elif isinstance(action, RunCommand) and has_any_plugin_as_trigger(action, window.manifest):
            reasons.add(ANY_PLUGIN)
        if not stops_process(action):
            continue
        if is_stopped(window, action.service) and not is_restart(action):
            reasons.add(WAS_STOPPED)
        problem = start_problem(action.service, window, now_ms)
        # An undo replaces the configuration, and tests the restored one itself.
        if problem and (is_restart(action) or problem.outcome is not StartOutcome.CONFIGURATION):
            reasons.add(MAY_NOT_START)
        if is_restart(action) and _loads_edit(action, window, now_ms):
            reasons.add(LOADS_EDIT)
    return reasons


def awaits_start_test(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the test of a service that ``plan`` may stop has no result yet."""
    problems = start_problems(plan, window, now_ms)
    return any(problem.outcome is StartOutcome.PENDING for problem in problems)


def _loads_edit(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a running service has a change that only its next start loads."""
    newest = {
        (change.record.kind, change.name): change
        for change in window.changes.of(action.service)
        if change.record.kind is not ChangeKind.CERTIFICATE
    }
    is_pending = any(not change.loaded_ms for change in newest.values())
    return is_pending and not is_down(action.service, window, now_ms)
