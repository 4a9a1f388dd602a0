"""The reasons for which a fix must not run unattended, whatever trust it has earned. No I/O."""

from typing import NamedTuple

from msgspec.structs import replace

from engine.agents.diagnosis.citations import cited_id
from engine.agents.diagnosis.timing import SETTLE_MS
from engine.agents.planning.changes.container_starts import awaits_route
from engine.agents.planning.fixes import planning as guarded
from engine.agents.planning.fixes.exhaustion import HEAP, exhausted_resource, is_kept_busy
from engine.agents.planning.fixes.harm import possible_harm
from engine.agents.planning.fixes.processes import DIRECT_SIGNAL_KINDS
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.symptoms.exception_surges import own_error_spike
from engine.agents.symptoms.external_faults import has_stale_pool
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.agents.symptoms.new_errors import new_errors
from engine.agents.symptoms.site_outages import services_behind
from engine.agents.symptoms.start_tests import is_down, start_problem
from engine.agents.symptoms.traffic_suspects import (
    GATEWAY_STATUSES,
    RECENT_MS,
    traffic_suspects,
)
from engine.consensus.cluster.action_guards import stops_process
from engine.consensus.cluster.approval_reasons import (
    BLAMED_BY_ELIMINATION,
    FAULT_RETURNED,
    HOLDS_JOB,
    MAY_NOT_START,
    STILL_SERVING,
    UNUSUAL_PAGE_ONLY,
    WAITS_FOR_PEER,
)
from engine.consensus.state_machine.probation import relapsed_incidents
from engine.core.types import (
    CitationKind,
    FaultKind,
    Hypothesis,
    OutcomeKind,
    RemediationPlan,
    RestartReplica,
    RestartService,
    ServiceName,
    SignalKind,
)
from engine.observe.checks.sites.walk_causes import WALK_CAUSES
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability

_SYMPTOM_KINDS = frozenset({FaultKind.CRASH, FaultKind.HANG, FaultKind.ERRORS, FaultKind.SLOW})
_OWN_SIGNALS = frozenset(
    {SignalKind.LIVENESS, SignalKind.RESTARTS, SignalKind.EVENTS, SignalKind.ALERT}
)


class RestartDoubt(NamedTuple):
    """Evidence that the fault of a running service may lie outside it."""

    reason: str
    """The id of the reason for approval."""
    why: str
    next_step: str
    is_futile: bool = False
    """Whether the restart is not even worth an approval."""


def restart_doubt(suspected: Hypothesis, window: SlidingWindow, now_ms: int) -> RestartDoubt | None:
    """Return why a restart of the suspected service may not help, or None if nothing suggests that."""
    service = suspected.service
    if is_down(service, window, now_ms):
        return None
    if (problem := start_problem(service, window, now_ms)) and problem.is_certain:
        step = f"do not restart {service}, which could not start again: {problem.why}"
        return RestartDoubt(MAY_NOT_START, problem.why, step, is_futile=True)
    if awaits_route(window, service, now_ms):
        step = f"check the log and the health check of {service}"
        return RestartDoubt(BLAMED_BY_ELIMINATION, "it is still starting", step, is_futile=True)
    if has_stale_pool(window, service, now_ms):
        return None
    return _running_doubt(suspected, window, now_ms)


def _running_doubt(
    suspected: Hypothesis, window: SlidingWindow, now_ms: int
) -> RestartDoubt | None:
    service = suspected.service
    wait = window.checks.sockets(service, now_ms).waits_for
    if wait is not None and suspected.kind is not FaultKind.LEAK:
        peer = f"{wait.service} ({wait.address})" if wait.service else wait.address
        verb = "cannot connect to" if wait.is_connecting else "wait for"
        return RestartDoubt(
            WAITS_FOR_PEER,
            f"its workers {verb} {peer}",
            f"check {peer} and the network path from {service} to it",
            # A monitored peer that shows no fault may be blocked by this service's own sessions.
            is_futile=wait.is_connecting or not wait.service,
        )
    has_full_pool = exhausted_resource(service, window, now_ms) not in ("", HEAP)
    if has_full_pool and is_kept_busy(service, window, now_ms):
        why = "slow queries or a surge of requests may be filling its pool"
        step = f"check the queries and the busiest clients of {service}"
        return RestartDoubt(WAITS_FOR_PEER, why, step, is_futile=True)
    if doubt := _walk_doubt(suspected, window, now_ms):
        return doubt
    if suspected.kind not in _SYMPTOM_KINDS:
        return None
    if _is_unreached_store(service, window, now_ms):
        step = f"check the firewall rules, the network path to {service} and the host's load"
        if window.checks.sockets(service, now_ms).owes_response:
            why = "it is running and listening, and only an unanswered message suggests a hang"
            return RestartDoubt(BLAMED_BY_ELIMINATION, why, step)
        why = "it is running and listening, and no connection waits for it"
        if window.answers(service, now_ms - SETTLE_MS, now_ms)[-1:] == [HealthCheckResult.HEALTHY]:
            step = f"check what the clients of {service} log, and its slowest requests"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step, is_futile=True)
    if doubt := _site_doubt(service, window, now_ms):
        return doubt
    if _reports_backend_failures(service, window, now_ms):
        why = "it responds, and reports that a backend fails"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, f"check the backends of {service}")
    if _is_blamed_by_elimination(suspected, window, now_ms):
        why = "nothing shows that the failed requests reached it"
        step = "check the proxy's error log for the backend that fails"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step)
    if _is_blamed_only_by_callers(suspected, window, now_ms):
        why = "it passes its health check, and only its callers see a fault"
        step = f"check the callers' timeouts and their network path to {service}"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step)
    return None


def _was_refused_for_worker(plan: RemediationPlan, view: IncidentView) -> bool:
    """Check whether the actuator has refused to stop one of the plan's workers, as it does for a held job."""
    consumers = {name for it in view.window.checks.last_work for name in it.consumers}
    workers = {it.service for it in plan.actions if stops_process(it)} & consumers
    return any(
        action.service in workers and it.outcomes.get(step) is OutcomeKind.NOT_DONE
        for it in view.incident.attempts
        if it.certificate is not None
        for step, action in enumerate(it.certificate.plan.actions)
    )


def with_approval_reasons(plan: RemediationPlan, view: IncidentView) -> RemediationPlan | None:
    """Return ``plan`` with this agent's reasons for an approval, or None if it must not be proposed."""
    state_machine, window = view.state_machine, view.window
    restarted = (
        it.service for it in plan.actions if isinstance(it, RestartService | RestartReplica)
    )
    suspects = (replace(plan.hypothesis, service=it) for it in restarted)
    doubts = [doubt for it in suspects if (doubt := restart_doubt(it, window, view.now_ms))]
    # A restart frees a queue's worker or a single replica from a connection that has died.
    if any(it.is_futile for it in doubts) and not guarded.is_guarded(plan):
        return None
    reasons = {it.reason for it in doubts} | possible_harm(plan, view)
    only_revives = all(
        isinstance(it, RestartService | RestartReplica) and is_down(it.service, window, view.now_ms)
        for it in plan.actions
    )
    # Drills inject the same fault into the demo shop again and again.
    if not (only_revives or window.is_rehearsal) and relapsed_incidents(
        state_machine, view.incident
    ):
        reasons.add(FAULT_RETURNED)
    if _was_refused_for_worker(plan, view):
        reasons.add(HOLDS_JOB)
    if _rests_on_page_comparison(plan, window, view.now_ms):
        reasons.add(UNUSUAL_PAGE_ONLY)
    if _interrupts_working_routes(plan, window, view.now_ms):
        reasons.add(STILL_SERVING)
    return replace(plan, approval_reasons=tuple(sorted(reasons.union(plan.approval_reasons))))


def ignores_doubt(plan: RemediationPlan, view: IncidentView) -> bool:
    """Check whether ``plan`` is futile, or lacks the demand for an approval that this agent would add."""
    if view.state_machine.current_request(view.incident) is not None:
        return False  # A person decides on a requested plan.
    own = with_approval_reasons(plan, view)
    return own is None or bool(own.approval_reasons and not plan.approval_reasons)


def _rests_on_page_comparison(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether only an unusual page shows the outage. A redesign can look the same."""
    running = {it.service for it in plan.actions if not is_down(it.service, window, now_ms)}
    outages = [it for it in window.checks.critical(now_ms) if it.is_site_outage]
    proven = (services_behind(it, window) for it in outages if not it.recorded.limit)
    return any(it.recorded.limit for it in outages) and bool(running.difference(*proven))


def _interrupts_working_routes(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether ``plan`` restarts an exhausted service that still serves most requests."""
    return any(
        isinstance(it, RestartService)
        and not is_down(it.service, window, now_ms)
        and exhausted_resource(it.service, window, now_ms)
        and _serves_most_requests(it.service, window, now_ms)
        for it in plan.actions
    )


def _serves_most_requests(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    steps = [it for it in window.checks.requests.since(now_ms - SETTLE_MS) if it.target == service]
    is_serving = 2 * sum(it.failed for it in steps) < sum(it.requests for it in steps)
    is_unwell = window.bad_answers(service, 0, now_ms) or any(
        it.is_site_outage and it.service == service for it in window.checks.critical(now_ms)
    )
    return is_serving and not is_unwell


def _is_unreached_store(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a data store is ready for the connections that fail, as behind a firewall rule."""
    spec = window.manifest.spec(service)
    return (
        spec is not None
        and spec.kind != "http"
        and window.checks.sockets(service, now_ms).is_accepting
        and HealthCheckResult.UNWELL not in window.bad_answers(service, 0, now_ms)[:1]
        and not window.keeps_waiting(service, now_ms)
        and find_cause_line(window, service, now_ms) is None
    )


def _walk_doubt(suspected: Hypothesis, window: SlidingWindow, now_ms: int) -> RestartDoubt | None:
    """Return a doubt if a restart does not remove a walk's cause, or if only a walk blames the service."""
    critical = window.checks.critical(now_ms)
    walked = (it.walked_cause for it in critical if it.walked_cause is not None)
    confirmed = {
        it.check for it in walked if it.is_confirmed and it.services[:1] == (suspected.service,)
    }
    kinds = filter(None, map(WALK_CAUSES.get, confirmed))
    if any(not (it.restart_helps or it.is_reproduced) for it in kinds):
        why, step = "a restart does not remove the cause", "fix the cause by hand"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step, is_futile=True)
    cited = WALK_CAUSES.get(
        "".join(cited_id(it, CitationKind.CHECK) for it in suspected.evidence[:1])
    )
    if cited is None or cited.id in confirmed.union(it.check.id for it in critical):
        return None
    why, step = "no test confirms the cause", "check the suspected cause"
    return RestartDoubt(BLAMED_BY_ELIMINATION, why, step, is_futile=not cited.restart_helps)


def _site_doubt(service: ServiceName, window: SlidingWindow, now_ms: int) -> RestartDoubt | None:
    """Return why a restart does not suit a service that answers the probes of its sites."""
    down = [it for it in window.checks.critical(now_ms) if it.is_site_outage]
    own = [it for it in down if it.service == service]
    if not own:
        return None
    if all(300 <= it.recorded.value < 500 for it in own):
        why = f"it responds, and answers {own[0].site} with HTTP {own[0].recorded.value}"
        step = f"check the files, permissions and access rules of {own[0].site}"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step, is_futile=True)
    if all(it.recorded.limit for it in own):
        why = "it responds, and only the page differs from the usual one"
        step = f"open {own[0].site}, and check the recent changes of its application"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, step, is_futile=True)
    if all(it.recorded.value == 200 for it in own):
        why = "it responds, and only the text of the page shows an error"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, f"read the error on {own[0].site}")
    served = {it.name for it in window.checks.sites.values() if service in (it.proxy, *it.callees)}
    health = window.checks.site_health(now_ms)
    others = served - {it.site for it in down}
    is_serving = any(it.name in others and it.state is Availability.UP for it in health.values())
    is_accepting = window.checks.sockets(service, now_ms).listens and not (
        window.keeps_waiting(service, now_ms) or window.bad_answers(service, 0, now_ms)
    )
    if is_accepting and all(it.recorded.value == 503 for it in own):
        why = "it is listening, and HTTP 503 may be a maintenance page"
        return RestartDoubt(
            BLAMED_BY_ELIMINATION, why, f"check whether {own[0].site} is in maintenance"
        )
    if is_serving:
        why = "it still serves other sites"
        return RestartDoubt(BLAMED_BY_ELIMINATION, why, f"check the error log of {own[0].site}")
    return None


def _reports_backend_failures(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    return window.checks.sockets(service, now_ms).is_accepting and any(
        it.proxy == service and it.status in GATEWAY_STATUSES and it.idle_ms < RECENT_MS
        for it in window.checks.failed_requests(now_ms)
    )


def _is_blamed_by_elimination(suspected: Hypothesis, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the only evidence is a proxy's log that does not name the suspected service."""
    service = suspected.service
    failed = window.checks.failed_requests(now_ms)
    named = [it for it in failed if it.service == service]
    if not (named or (failed and service in traffic_suspects(window, now_ms))):
        return False
    signals = (it.signal for it in suspected.evidence if it.weight_permille > 0)
    return not (
        any(not it.is_guess for it in named)
        or any(it.service == service and (it.kind in _OWN_SIGNALS or it.caller) for it in signals)
        or _shows_own_fault(service, window, now_ms)
    )


def _is_blamed_only_by_callers(suspected: Hypothesis, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a lossy link or a caller's short timeout explains all the evidence as well."""
    service = suspected.service
    signals = [it.signal for it in suspected.evidence if it.weight_permille > 0]
    direct = [it for it in signals if it.service == service and it.kind in DIRECT_SIGNAL_KINDS]
    return (
        # The demo shop measures both ends of each link, and so tells the two apart.
        not window.cadence.calls_ms
        and bool(direct)
        and all(window.manifest.spec(it.caller) is not None for it in direct)
        and window.answers(service, now_ms - SETTLE_MS, now_ms)[-1:] == [HealthCheckResult.HEALTHY]
        and all(it.service != service for it in window.checks.failed_requests(now_ms))
        and not _shows_own_fault(service, window, now_ms)
    )


def _shows_own_fault(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    return bool(
        any(it.is_site_outage and it.service == service for it in window.checks.critical(now_ms))
        or window.bad_answers(service, 0, now_ms)
        or window.keeps_waiting(service, now_ms)
        or find_cause_line(window, service, now_ms)
        or own_error_spike(window, service, now_ms)
        or service in new_errors(window, now_ms)
    )
