"""Detects a manual restart that did not help, and suggests where to look instead. No I/O."""

from collections.abc import Iterable, Mapping

from engine.agents.symptoms.probe_evidence import services_blocking_users
from engine.core.lifecycle import STARTING_STATES
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceChangeKind, ServiceChangeObserved, ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.actions import actor_name
from engine.outputs.summary.phrases import CHANGE_PHRASES

STARTUP_ALLOWANCE_MS = 10_000
"""A service that accepts connections but answers none for this long is not just slow to start."""
CHANGED_MS = 3_600_000
_CHANGE_KINDS = frozenset(
    {ServiceChangeKind.RELEASED, ServiceChangeKind.CONFIGURED, ServiceChangeKind.SCALED}
)


def failed_restart_advice(
    service: ServiceName,
    window: SlidingWindow,
    lives: Mapping[ServiceName, Iterable[ServiceChangeObserved]],
    now_ms: int,
) -> tuple[str, str] | None:
    """Return a reason and a remedy if a recent restart of ``service`` did not help, otherwise None.

    The restart is looked up in the given history of each service's recent changes.
    """
    view = window.life(service)
    if view is None or view.life.state not in STARTING_STATES or view.serving_ms:
        return None
    is_somebodys = view.life.by in (Who.PERSON, Who.DEPLOYMENT)
    if not is_somebodys or now_ms - view.life.since_ms < STARTUP_ALLOWANCE_MS:
        return None
    if service not in services_blocking_users(window, now_ms):
        return None
    why = "the service was restarted manually or by a deployment, but requests to it still hang"
    awaited = window.waits_for(service)
    advice = f"check {', '.join(awaited)}, which {service} is waiting for"
    if not awaited:
        advice = f"check whether {service} is waiting for a lock or an external service"
    return (
        why,
        f"{advice}; or undo the last change{_last_change_hint(service, window, lives, now_ms)}",
    )


def _last_change_hint(
    service: ServiceName,
    window: SlidingWindow,
    lives: Mapping[ServiceName, Iterable[ServiceChangeObserved]],
    now_ms: int,
) -> str:
    """Describe the last release, settings change or scaling of ``service`` or its dependencies."""
    near = [
        it.name for it in window.manifest.service if service in window.manifest.callers_of(it.name)
    ]
    known = [
        it
        for name in (service, *near)
        for it in lives.get(name, ())
        if it.what in _CHANGE_KINDS and now_ms - it.at_ms < CHANGED_MS
    ]
    if not known:
        return ", such as a plugin or a setting"
    last = max(known, key=lambda it: it.at_ms)
    return f": {actor_name(last.by)} {CHANGE_PHRASES[last.what].format(last.service)}"
