"""Suppression of incidents and actions during manual restarts and deployments. No I/O.

A service that is being restarted or deployed is expected to be down briefly, so neither it nor its
callers open an incident. The swarm also does not restart a process that is still starting or that
its orchestrator is about to replace, because that would prolong the outage. This grace period holds
back actions only: requests that fail for longer than a usual start (``ObservedLifecycle.outage_from_ms``) open
an incident.
"""

from collections.abc import Collection, Mapping, Sequence

from engine.agents.symptoms.change_suspects import judged_release
from engine.agents.symptoms.check_causes import restart_cannot_fix
from engine.core.lifecycle import (
    ON_DEMAND,
    START_OUTAGE_MS,
    STARTING_STATES,
    ObservedLifecycle,
    ProcessLifecycleState,
)
from engine.core.types import ChangeInitiator as Who
from engine.core.types import (
    EndSession,
    RemediationPlan,
    Repair,
    RestartService,
    RollBack,
    ServiceName,
    SetParameter,
)
from engine.observe.changes.verdicts.blame import BlameStatus
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

RECONNECT_MS = 3_000
"""Time that callers' pools and the agents' probes may need to notice that a service is back."""
REMEMBERED_MS = 60_000
"""Longer than the lookback period of any detector."""
RECOVERY_WAIT_MS = 20_000
"""After a start that took long enough to open an incident, the agents need this long to see the recovery."""
STATUS_LATE_MS = 2_500
"""Agents request the status once a second."""
RETRY_WAIT_MS = 30_000
"""How long an incident waits while the orchestrator keeps restarting a service. Docker and Kubernetes never give up, so the incident must be escalated eventually."""
MAX_START_WAIT_MS = 150_000
"""How long an incident waits for a start. A service that fails in every start no longer counts as starting."""


def suppressed_until_ms(
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    *,
    is_remediating: bool = False,
    of_requests: bool = False,
) -> Mapping[str, int]:
    """Return until when symptoms are suppressed, for each service affected by a restart or deploy.

    Symptoms in callers are suppressed until the restarted service has been down for too long. If no
    calls are known, every service counts as a caller, unless the restarted one is a job. The
    service's own health check and log are suppressed for the whole grace period, unless it responds
    with errors.

    One option gives the restarted service the same shorter period as its callers (``of_requests``).
    With another, the swarm's own restarts suppress nothing after they begin (``is_remediating``).
    """
    found: dict[str, int] = {}
    for spec in manifest.service:
        # A known problem that keeps starting must not hide the failures of other services.
        view = None if spec.name in window.unrelated else window.life(spec.name)
        if view is None or not view.worked_ms or now_ms - view.worked_ms > REMEMBERED_MS:
            continue
        is_ours = is_remediating and view.life.by is Who.SWARM
        from_ms = view.life.since_ms if is_ours else view.worked_ms + RECONNECT_MS
        # Once it is back, what failed during a long start does not open an incident after the fact.
        short_ms = min(from_ms, view.outage_from_ms) if _is_still_down(view) else from_ms
        for name in (spec.name, *dependents_of(manifest, spec.name)):
            is_own = name == spec.name and not of_requests and not view.erring_ms
            found[name] = max(found.get(name, 0), from_ms if is_own else short_ms)
    return found


def _is_still_down(view: ObservedLifecycle) -> bool:
    return view.life.state is ProcessLifecycleState.STOPPED or (
        view.life.state in STARTING_STATES and not view.serving_ms
    )


def dependents_of(manifest: Manifest, service: ServiceName) -> Sequence[ServiceName]:
    """Return the services that depend on ``service``, directly or indirectly.

    If no calls are known, return all services, unless ``service`` is a job.
    """
    spec = manifest.spec(service)
    if manifest.call or spec is None or spec.job:
        return manifest.callers_of(service)
    return [it.name for it in manifest.service]


def is_overdue(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` has been stopped or starting for long enough to count as an outage."""
    view = window.life(service)
    return view is not None and service not in window.unrelated and view.is_overdue(now_ms)


def overdue_starts(window: SlidingWindow, now_ms: int) -> list[ServiceName]:
    """Return the services that are taking too long to start.

    A service is left out if it depends on another one that is down or also taking too long.
    """
    names = [it.name for it in window.manifest.service]
    away = [it for it in names if is_overdue(window, it, now_ms) or window.dead_for(it, now_ms)[0]]
    waiting = {
        caller
        for it in away
        for caller in window.manifest.callers_of(it)
        if it not in window.manifest.callers_of(caller)
    }
    return [
        it
        for it in away
        if it not in waiting and is_overdue(window, it, now_ms) and not is_stopped(window, it)
    ]


def awaits_status(window: SlidingWindow, services: Collection[ServiceName], now_ms: int) -> bool:
    """Check whether the orchestrator just stopped reporting on ``services`` or their dependencies.

    Docker does so while it restarts many containers, so a manual restart may still explain the failures.
    """
    if window.cadence.status_ms:
        return False
    manifest, lost = window.manifest, window.checks.on_lost_hosts(now_ms)
    for spec in manifest.service:
        view, age_ms = window.life(spec.name), window.status_age_ms(now_ms, spec.name)
        if spec.name in lost or view is None or age_ms is None or age_ms > REMEMBERED_MS:
            continue
        is_missing = view.life.is_unconfirmed or age_ms > STATUS_LATE_MS
        if is_missing and any(
            it in services for it in (spec.name, *dependents_of(manifest, spec.name))
        ):
            return True
    return False


def is_stopped(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether ``service`` was stopped on purpose and is not expected to respond."""
    view = window.life(service)
    return view is not None and view.life.state is ProcessLifecycleState.STOPPED


def is_widespread_failure(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether most services that do not depend on ``service`` also fail health checks.

    Restarting one service does not fix a shared cause, such as an overloaded machine or a locked table.
    """
    if window.cadence.health_ms or not window.bad_answers(service, 0, now_ms):
        return False  # In the demo, the detectors handle this case.
    if window.dead_for(service, now_ms)[0] or window.is_halted(service, now_ms):
        return False
    needing = {service, *window.manifest.callers_of(service)}
    others = [it.name for it in window.manifest.service if it.name not in needing]
    degraded = [
        it for it in others if window.bad_answers(it, 0, now_ms) and not is_stopped(window, it)
    ]
    return 2 * len(degraded) > len(others)


def action_block_reason(window: SlidingWindow, action: Repair, now_ms: int) -> str:
    """Return why ``action`` must not run now, or an empty string if it may."""
    view = window.life(action.service)
    if view is not None and view.life.hold:
        return str(view.life.hold)
    if isinstance(action, (SetParameter, EndSession)):
        return ""
    if isinstance(action, RestartService) and is_widespread_failure(window, action.service, now_ms):
        return _WIDESPREAD_REASON
    if isinstance(action, RestartService) and restart_cannot_fix(window, action.service, now_ms):
        return "a restart cannot fix the cause of its failing health check"
    if view is None:
        return ""
    if view.life.state is ProcessLifecycleState.DEAD and view.life.again:
        # Allow a rollback, because the orchestrator only retries the same release.
        return _AUTO_RESTART_REASON if isinstance(action, RestartService) else ""
    status = window.status(action.service)
    if status is not None and status.exit == ON_DEMAND:
        return f"it is {ON_DEMAND}"
    if isinstance(action, RollBack) and _has_failed_start(window, action.service, view, now_ms):
        return ""
    was_slow = view.worked_ms - (view.down_ms or view.life.since_ms) >= START_OUTAGE_MS
    if (
        was_slow
        and view.life.state in STARTING_STATES
        and now_ms - view.serving_ms < RECOVERY_WAIT_MS
    ):
        return _FAILS_AFTER_START if view.erring_ms else "it has only just finished a slow start"
    if view.erring_ms and view.is_in_grace(now_ms):
        return _FAILS_AFTER_START
    state = view.life.state if view.is_in_grace(now_ms) else view.state(now_ms)
    if state is ProcessLifecycleState.RESTARTED and view.life.by is not Who.PERSON:
        state = ProcessLifecycleState.STARTING
    return _BLOCK_REASONS.get(state, "")


def _has_failed_start(
    window: SlidingWindow, service: ServiceName, view: ObservedLifecycle, now_ms: int
) -> bool:
    """Check whether ``service`` fails after its start, or its starting release is already blamed."""
    if view.erring_ms and view.is_overdue(now_ms):
        return True
    release = judged_release(window, service) if view.is_in_grace(now_ms) else None
    return release is not None and release.blame_status is BlameStatus.BLAMED


def restart_block_reason(window: SlidingWindow, service: ServiceName, now_ms: int) -> str:
    """Return why the swarm must not restart ``service`` now, or an empty string if it may."""
    status = window.status(service)
    if (
        status is None
        or status.process_instance is None
        or not window.knows_status(service, now_ms)
    ):
        return ""
    return action_block_reason(window, RestartService(service, status.process_instance), now_ms)


def is_plan_blocked(window: SlidingWindow, plan: RemediationPlan, now_ms: int) -> bool:
    """Check whether, in this agent's view, any action of ``plan`` must not run now."""
    return any(action_block_reason(window, action, now_ms) for action in plan.actions)


def should_keep_waiting(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> bool:
    """Check whether to keep waiting for ``service`` to start. The wait began at ``since_ms``."""
    view = window.life(service)
    if (
        view is not None
        and view.life.state is ProcessLifecycleState.STOPPED
        and view.is_overdue(now_ms)
    ):
        return False  # Only a person may start it again.
    if view is not None and view.life.state in STARTING_STATES and view.serving_ms:
        return False  # It is back, and waiting would postpone the check for recovery.
    is_dead = view is not None and view.life.state is ProcessLifecycleState.DEAD
    return now_ms - since_ms < (RETRY_WAIT_MS if is_dead else MAX_START_WAIT_MS)


_WIDESPREAD_REASON = "most other services are not responding either, so the cause may be shared"
_FAILS_AFTER_START = "it has only just started, and has returned errors since then"
_AUTO_RESTART_REASON = "its orchestrator is already restarting it"
_BLOCK_REASONS = {
    ProcessLifecycleState.ENDED: "it has finished its job",
    ProcessLifecycleState.STOPPED: "it was stopped manually",
    ProcessLifecycleState.RESTARTED: "it was restarted manually and is still starting",
    ProcessLifecycleState.STARTING: "it is still starting",
    ProcessLifecycleState.RESTARTED_BY_SWARM: "it is still starting",
}
