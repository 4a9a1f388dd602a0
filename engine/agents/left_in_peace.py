"""Whose trouble is somebody's work, and which run may not be ended now (pure).

Who restarts or deploys a service knows that it is away for a moment, and so do its callers: nothing is opened for
that. And no run is ended that is only beginning, or that its orchestrator is about to replace by itself: another
restart would make everybody wait longer. That grace period holds back actions only: requests that fail for longer
than a usual start (``View.outage_from_ms``) open an incident.
"""

from collections.abc import Collection, Mapping, Sequence

from engine.agents.check_causes import restart_cannot_fix
from engine.cluster.fleet_manifest import Manifest
from engine.life import ON_DEMAND, START_OUTAGE_MS, STARTS, State, View, Who
from engine.telemetry.sliding_window import SlidingWindow
from engine.vocabulary import (
    Adjust,
    EndSession,
    Plan,
    Repair,
    RestartService,
    RollBack,
    ServiceName,
)

AFTER_MS = 3_000
"""So long after a service is back its callers' pools and our own questions may still have to find that out."""
REMEMBERED_MS = 60_000
"""Longer than any sense looks back at what it has counted."""
RECOVERS_MS = 20_000
"""After a start that took long enough to open an incident, the agents need this long to see the recovery."""
STATUS_LATE_MS = 2_500
"""Agents request the status once a second."""
TRIES_MS = 30_000
"""So long an incident waits for an orchestrator that tries again and again. Docker and Kubernetes never give up: then
people have to know."""
MOST_MS = 150_000
"""And so long for a start: whoever breaks anew in each is no longer starting."""


def calm_from_ms(
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    *,
    is_mending: bool = False,
    of_requests: bool = False,
) -> Mapping[str, int]:
    """By service, from when on what it suffers counts again; only of those that suffer from somebody's work.

    Where no calls are known at all, everybody may call it, unless it is a job: that serves nobody. Whoever ``is_mending`` looks at what came of the
    swarm's own restart from its beginning on.

    Callers are excused until the service is overdue. So is the service itself with ``of_requests``; its own health
    check and log are excused for the whole grace period, unless it answers with errors.
    """
    found: dict[str, int] = {}
    for spec in manifest.service:
        view = window.life(spec.name)
        if view is None or not view.worked_ms or now_ms - view.worked_ms > REMEMBERED_MS:
            continue
        is_ours = is_mending and view.life.by is Who.SWARM
        from_ms = view.life.since_ms if is_ours else view.worked_ms + AFTER_MS
        # Once it is back, what failed during a long start does not open an incident after the fact.
        short_ms = min(from_ms, view.outage_from_ms) if _is_still_away(view) else from_ms
        for name in (spec.name, *dependents_of(manifest, spec.name)):
            is_own = name == spec.name and not of_requests and not view.erring_ms
            found[name] = max(found.get(name, 0), from_ms if is_own else short_ms)
    return found


def _is_still_away(view: View) -> bool:
    return view.life.state is State.STOPPED or (view.life.state in STARTS and not view.serving_ms)


def dependents_of(manifest: Manifest, service: ServiceName) -> Sequence[ServiceName]:
    """Return the services that need ``service``: all of them if no calls are known, unless it is a job."""
    spec = manifest.spec(service)
    if manifest.call or spec is None or spec.job:
        return manifest.callers_of(service)
    return [it.name for it in manifest.service]


def is_overdue(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` has been stopped or starting for longer than requests may fail."""
    view = window.life(service)
    return view is not None and view.is_overdue(now_ms)


def overdue_starts(window: SlidingWindow, now_ms: int) -> list[ServiceName]:
    """Return the services whose start is overdue, except those that need another overdue or dead service."""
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
    """Check whether the orchestrator has just stopped reporting on ``services`` or their dependencies.

    Docker does so while it restarts many containers, so somebody's work may still explain their failures.
    """
    if window.awaits_all:
        return False
    manifest = window.manifest
    for spec in manifest.service:
        view, age_ms = window.life(spec.name), window.status_age_ms(now_ms, spec.name)
        if view is None or age_ms is None or age_ms > REMEMBERED_MS:
            continue
        is_missing = view.life.is_unconfirmed or age_ms > STATUS_LATE_MS
        if is_missing and any(
            it in services for it in (spec.name, *dependents_of(manifest, spec.name))
        ):
            return True
    return False


def is_stopped(window: SlidingWindow, service: ServiceName) -> bool:
    """Whether somebody has stopped ``service``: then nobody wants it to answer."""
    view = window.life(service)
    return view is not None and view.life.state is State.STOPPED


def is_one_of_many(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Whether most others do not answer well either, though they do not need ``service``.

    A machine that has too much to do, or a table that is locked, is mended by no restart of one of them.
    """
    if window.awaits_all or not window.bad_answers(service, 0, now_ms):
        return False  # In a rehearsal the senses see to it.
    if window.dead_for(service, now_ms)[0] or window.is_halted(service, now_ms):
        return False
    needing = {service, *window.manifest.callers_of(service)}
    others = [it.name for it in window.manifest.service if it.name not in needing]
    ill = [it for it in others if window.bad_answers(it, 0, now_ms) and not is_stopped(window, it)]
    return 2 * len(ill) > len(others)


def why_not_now(window: SlidingWindow, action: Repair, now_ms: int) -> str:
    """Why ``action`` may not be done now to the run that it would end; empty where it may."""
    view = window.life(action.service)
    if view is not None and view.life.hold:
        return str(view.life.hold)
    if isinstance(action, (Adjust, EndSession)):
        return ""
    if isinstance(action, RestartService) and is_one_of_many(window, action.service, now_ms):
        return _SHARED
    if isinstance(action, RestartService) and restart_cannot_fix(window, action.service, now_ms):
        return "a restart cannot fix the reason why its check fails"
    if view is None:
        return ""
    if view.life.state is State.DEAD and view.life.again:
        # Another release may be what it needs: that is not what its orchestrator tries.
        return _RETRIED if isinstance(action, RestartService) else ""
    status = window.status(action.service)
    if status is not None and status.exit == ON_DEMAND:
        return f"it is {ON_DEMAND}"
    if isinstance(action, RollBack) and view.erring_ms and view.is_overdue(now_ms):
        return ""  # It has started, and fails.
    was_slow = view.worked_ms - (view.down_ms or view.life.since_ms) >= START_OUTAGE_MS
    if was_slow and view.life.state in STARTS and now_ms - view.serving_ms < RECOVERS_MS:
        return _FAILS_AFTER_START if view.erring_ms else "it has only just finished a slow start"
    if view.erring_ms and view.is_in_grace(now_ms):
        return _FAILS_AFTER_START
    state = view.life.state if view.is_in_grace(now_ms) else view.state(now_ms)
    is_nobodys = state is State.RESTARTED and view.life.by is Who.UNKNOWN
    return _WHY_LEFT.get(State.STARTING if is_nobodys else state, "")


def why_it_waits(window: SlidingWindow, service: ServiceName, now_ms: int) -> str:
    """Why the swarm does not restart ``service`` now; empty where it may."""
    status = window.status(service)
    if status is None or status.generation is None or not window.knows_status(service, now_ms):
        return ""
    return why_not_now(window, RestartService(service, status.generation), now_ms)


def refuses(window: SlidingWindow, plan: Plan, now_ms: int) -> bool:
    """Whether a plan would end a run that is left in peace, as far as this agent sees."""
    return any(why_not_now(window, action, now_ms) for action in plan.actions)


def is_worth_waiting(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> bool:
    """Whether to wait on, since then, for ``service`` to come back by itself."""
    view = window.life(service)
    if view is not None and view.life.state is State.STOPPED and view.is_overdue(now_ms):
        return False  # Only a person may start it again.
    if view is not None and view.life.state in STARTS and view.serving_ms:
        return False  # It is back, and waiting would postpone the check for recovery.
    is_dead = view is not None and view.life.state is State.DEAD
    return now_ms - since_ms < (TRIES_MS if is_dead else MOST_MS)


_SHARED = "most others do not answer either, and may share what is wrong"
_FAILS_AFTER_START = "it has only just started, and has answered with errors since then"
_RETRIED = "its orchestrator is starting it again by itself"
_WHY_LEFT = {
    State.ENDED: "it has done its work",
    State.STOPPED: "somebody has stopped it",
    State.RESTARTED: "somebody has restarted it, and it is still starting",
    State.STARTING: "it is still starting",
    State.MENDED: "it is still starting",
}
