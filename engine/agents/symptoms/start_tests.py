"""Tells whether the running services that a plan restarts are known to start again. No I/O."""

from engine.agents.symptoms.call_graph import callees_of
from engine.agents.symptoms.external_faults import failed_fresh_test, is_needed
from engine.consensus.cluster.action_guards import stops_process
from engine.core.types import RemediationPlan, Repair, RevertChange, RollBack, ServiceName
from engine.observe.checks.datastores.connections import (
    CONNECTION_LEAK,
    CONNECTIONS,
    POOL_EXHAUSTED,
)
from engine.observe.checks.host.starts import (
    NO_RESULT,
    StartOutcome,
    StartProblem,
    start_problem_in,
)
from engine.observe.checks.mapping.externals import RESOLVER
from engine.observe.checks.synthetic.certificates import EXPIRED
from engine.observe.telemetry.sliding_window import SlidingWindow

REFUSAL_MS = 300_000
"""A logged refusal of this age still casts doubt on a new session."""
_REFUSES_SESSIONS = frozenset({CONNECTIONS.id, POOL_EXHAUSTED.id, EXPIRED.id, "walk.login"})
_LOGGED_REFUSALS = frozenset(
    {"credential-refused", "certificate-expired", "certificate-untrusted", "resolver-fails"}
)


def is_down(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the process is dead or halted, so that a restart interrupts no request."""
    return bool(window.dead_for(service, now_ms)[0]) or window.is_halted(service, now_ms)


def start_problem(service: ServiceName, window: SlidingWindow, now_ms: int) -> StartProblem | None:
    """Return why a running service is not known to start again, or None."""
    if is_down(service, window, now_ms):
        return None
    failed = failed_fresh_test(window, service, now_ms)
    if failed is not None and is_needed(failed):
        name = failed.recorded.object.name
        if failed.check.id == RESOLVER.id:
            return StartProblem(StartOutcome.NAME, f"the resolver {name} does not answer")
        return StartProblem(StartOutcome.DEPENDENCY, f"a new connection to {name} fails")
    spec, status = window.manifest.spec(service), window.status(service)
    report = window.checks.last_report(spec.node) if spec else None
    needs_test = status is not None and status.alive and status.stops_first
    if report is None:
        return NO_RESULT if needs_test else None
    problem = start_problem_in(report, service, needs_test=needs_test)
    return problem or _refused_session(service, window, now_ms)


def _refused_session(
    service: ServiceName, window: SlidingWindow, now_ms: int
) -> StartProblem | None:
    """Return a sign that a dependency refuses a new session, although it accepts a TCP connection."""
    if failed := failed_fresh_test(window, service, now_ms):
        why = f"a new connection to {failed.recorded.object.name} fails"
        return StartProblem(StartOutcome.UNTESTED, why)
    logged = window.logs(service, now_ms - REFUSAL_MS, now_ms)
    if any(lines.cause in _LOGGED_REFUSALS for lines in logged):
        return StartProblem(StartOutcome.UNTESTED, "it has logged a refused login or certificate")
    findings = window.checks.critical(now_ms)
    own = {finding.check.id for finding in findings if finding.service == service}
    # The restart of the service that holds the connections frees them.
    freed = {CONNECTIONS.id, POOL_EXHAUSTED.id} if CONNECTION_LEAK.id in own else set[str]()
    calls = (call for call in window.manifest.call if call.caller == service)
    callees = callees_of(service, window) | {
        call.callee for call in calls if call.known_by != "guess"
    }
    for finding in findings:
        if finding.service in callees and finding.check.id in _REFUSES_SESSIONS - freed:
            return StartProblem(
                StartOutcome.UNTESTED, f"{finding.service} may refuse a new session"
            )
    return None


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
