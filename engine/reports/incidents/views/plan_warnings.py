"""The warning that a person reads before approving a plan. No I/O."""

from engine.agents.planning.fixes.certificates import certificate_source
from engine.agents.planning.fixes.databases import reading_for
from engine.agents.planning.fixes.disks import listed_files
from engine.agents.planning.fixes.floods import blocked_client
from engine.agents.symptoms.data_loss import interrupted_jobs, unsaved_data
from engine.agents.symptoms.start_tests import start_problems
from engine.core.types import RemediationPlan, RestartService, RevertChange
from engine.observe.changes.undo_risks import merged_risks, risk_warning
from engine.observe.checks.host.starts import StartOutcome
from engine.observe.checks.sites.walk_causes import SUSPENDED
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.phrases import join_with_and

MIGRATION_WARNING = "A database schema changed too and is not reverted, so the earlier version may not work with it."


def specific_warnings(
    plan: RemediationPlan, window: SlidingWindow | None, now_ms: int
) -> tuple[str, ...]:
    """Return a sentence each on the sessions, files, secrets and unsaved data that ``plan`` affects.

    These details come from the checks, because the ledger has no names of users or clients.
    """
    sentences = []
    if any(isinstance(it, RevertChange) and it.has_migration for it in plan.actions):
        sentences.append(MIGRATION_WARNING)
    sentences += [
        _secret_warning(it, window)
        for it in plan.actions
        if isinstance(it, RevertChange) and it.restores_secret
    ]
    risks = merged_risks(it.risks for it in plan.actions if isinstance(it, RevertChange))
    sentences += map(risk_warning, risks)
    if window is not None:
        readings = (reading_for(it, window, now_ms) for it in plan.actions)
        sentences += [it.target.description for it in readings if it is not None]
        for describe in (listed_files, certificate_source, blocked_client):
            sentences += [describe(it, window, now_ms) for it in plan.actions]
        sentences += unsaved_data(plan, window)
        restarted = (it.service for it in plan.actions if isinstance(it, RestartService))
        sentences += (_resume_advice(it, window, now_ms) for it in restarted)
        sentences += (
            f"The service may not start again: {problem.why}."
            for problem in start_problems(plan, window, now_ms)
            if problem.outcome is not StartOutcome.PENDING
        )
        sentences += (f"A job may be lost: {it}." for it in interrupted_jobs(plan, window))
    return tuple(dict.fromkeys(filter(None, sentences)))


def _resume_advice(service: str, window: SlidingWindow, now_ms: int) -> str:
    """Return how to resume ``service`` instead of restarting it, or "" if it is not suspended."""
    causes = (it.walked_cause for it in window.checks.current(now_ms))
    commands = (
        it.next_command
        for it in causes
        if it and it.check == SUSPENDED.id and it.is_repair and it.services[:1] == (service,)
    )
    if command := next(commands, ""):
        how = f"run {command}"
    elif window.is_halted(service, now_ms):
        how = "send SIGCONT to its processes"
    else:
        return ""
    return f"{service} is only suspended. To resume it without a restart, {how} instead."


def _secret_warning(action: RevertChange, window: SlidingWindow | None) -> str:
    state = window.changes.state(action.service) if window is not None else None
    names = state.secrets_restored_by(action.restored) if state is not None else ()
    names_suffix = f": {join_with_and(list(names))}" if names else ""
    return (
        f"The undo restores earlier secrets of {action.service}{names_suffix}. "
        "If they were rotated after a leak, the leaked values become valid again."
    )
