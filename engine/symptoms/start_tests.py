"""Tells whether the running services that a plan restarts are known to start again. No I/O."""

from engine.checks.host.starts import StartProblem, start_problem_in
from engine.consensus.cluster.action_guards import stops_process
from engine.core.types import RemediationPlan, Repair, RevertChange, RollBack, ServiceName
from engine.telemetry.sliding_window import SlidingWindow


def is_down(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the process is dead or halted, so that a restart interrupts no request."""
    return bool(window.dead_for(service, now_ms)[0]) or window.is_halted(service, now_ms)


def start_problem(service: ServiceName, window: SlidingWindow, now_ms: int) -> StartProblem | None:
    """Return why a running service is not known to start again, or None."""
    spec = window.manifest.spec(service)
    report = window.checks.last_report(spec.place) if spec else None
    if report is None or is_down(service, window, now_ms):
        return None
    return start_problem_in(report, service)


def start_problems(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> list[StartProblem]:
    """Return the problems of the services that ``plan`` may stop."""
    stopped = dict.fromkeys(action.service for action in plan.actions if stops_process(action))
    return [problem for name in stopped if (problem := start_problem(name, window, now_ms))]


def is_restart(action: Repair) -> bool:
    """Check whether ``action`` starts a service again with its present release and configuration."""
    return stops_process(action) and not isinstance(action, RevertChange | RollBack)


def failing_start(
    plan: RemediationPlan, window: SlidingWindow, now_ms: int
) -> tuple[str, str] | None:
    """Return a running service that ``plan`` restarts and whose start would fail, with the failed test."""
    for action in filter(is_restart, plan.actions):
        problem = start_problem(action.service, window, now_ms)
        if problem and problem.is_certain:
            return action.service, problem.outcome.value
    return None
