"""Whose trouble is somebody's work, and which run may not be ended now (pure).

Who restarts or deploys a service knows that it is away for a moment, and so do its callers: nothing is opened for
that. And no run is ended that is only beginning, or that its orchestrator is about to replace by itself: another
restart would make everybody wait longer.
"""

from collections.abc import Mapping

from engine.agents.check_causes import restart_cannot_fix
from engine.cluster.fleet_manifest import Manifest
from engine.life import State, Who
from engine.telemetry.sliding_window import SlidingWindow
from engine.vocabulary import Adjust, EndSession, Plan, Repair, RestartService, ServiceName

AFTER_MS = 3_000
"""So long after a service is back its callers' pools and our own questions may still have to find that out."""
REMEMBERED_MS = 60_000
"""Longer than any sense looks back at what it has counted."""
TRIES_MS = 30_000
"""So long an incident waits for an orchestrator that tries again and again. Docker and Kubernetes never give up: then
people have to know."""
MOST_MS = 150_000
"""And so long for a start: whoever breaks anew in each is no longer starting."""


def calm_from_ms(
    window: SlidingWindow, manifest: Manifest, now_ms: int, *, is_mending: bool = False
) -> Mapping[str, int]:
    """By service, from when on what it suffers counts again; only of those that suffer from somebody's work.

    Where no calls are known at all, everybody may call it, unless it is a job: that serves nobody. Whoever ``is_mending`` looks at what came of the
    swarm's own restart from its beginning on.
    """
    found: dict[str, int] = {}
    for spec in manifest.service:
        view = window.life(spec.name)
        if view is None or not view.worked_ms or now_ms - view.worked_ms > REMEMBERED_MS:
            continue
        is_called = not manifest.call and not spec.job
        everybody = [it.name for it in manifest.service] if is_called else []
        callers = manifest.callers_of(spec.name) or everybody
        is_ours = is_mending and view.life.by is Who.SWARM
        from_ms = view.life.since_ms if is_ours else view.worked_ms + AFTER_MS
        for name in (spec.name, *callers):
            found[name] = max(found.get(name, 0), from_ms)
    return found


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
    if isinstance(action, (Adjust, EndSession)):
        return ""
    if isinstance(action, RestartService) and is_one_of_many(window, action.service, now_ms):
        return _SHARED
    if isinstance(action, RestartService) and restart_cannot_fix(window, action.service, now_ms):
        return "a restart cannot fix the reason why its check fails"
    view = window.life(action.service)
    if view is None:
        return ""
    if view.life.state is State.DEAD and view.life.again:
        # Another release may be what it needs: that is not what its orchestrator tries.
        return _RETRIED if isinstance(action, RestartService) else ""
    state = view.state(now_ms)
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
    is_dead = view is not None and view.life.state is State.DEAD
    return now_ms - since_ms < (TRIES_MS if is_dead else MOST_MS)


_SHARED = "most others do not answer either, and may share what is wrong"
_RETRIED = "its orchestrator is starting it again by itself"
_WHY_LEFT = {
    State.ENDED: "it has done its work",
    State.STOPPED: "somebody has stopped it",
    State.RESTARTED: "somebody has restarted it, and it is still starting",
    State.STARTING: "it is still starting",
    State.MENDED: "it is still starting",
}
