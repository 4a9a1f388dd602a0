"""Queries on the deployments that an agent currently suspects or blames. No I/O.

``ChangeJudge`` keeps the suspicions in the agent's window up to date.
"""

from collections.abc import Collection, Iterator

from engine.core.types import (
    Anomaly,
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.changes.model import Change, Resource
from engine.observe.changes.verdicts.blame import SETTINGS_KINDS, BlameStatus, Suspicion
from engine.observe.checks.host.leaks import LEAK
from engine.observe.checks.host.tables import PROCESS_FILES, SERVICE_TASKS
from engine.observe.fleet.instances import siblings_of
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow

SAME_RELEASE_MS = 120_000
"""Reports of a release that are at most this far apart are about the same deployment."""
TEMPLATE_LAG_MS = 5_000
"""How long after its first pod a new pod template may be dated."""
ANOMALY_PERMILLE = 960
CODE_KINDS = frozenset(
    {ChangeKind.RELEASE, ChangeKind.PACKAGE, ChangeKind.HELM, ChangeKind.ARGO_CD, ChangeKind.FLUX}
)
DNS_CHECK = "dns.lookup"
MEMORY_CHECKS = frozenset({"memory.limit", "memory.oom_kill"})
HOST_MEMORY_CHECK = "memory.host"
_SHORTAGES = {PROCESS_FILES.id: Resource.FILES, SERVICE_TASKS.id: Resource.TASKS}


def short_resource(finding: TrackedFinding) -> Resource | None:
    """Return the resource of which ``finding`` shows that its service is, or will be, short."""
    if finding.check.id == LEAK.id:
        return Resource.FILES if finding.recorded.object.name == "files" else Resource.MEMORY
    return _SHORTAGES.get(finding.check.id)


def suspected(window: SlidingWindow, services: Collection[str] | None = None) -> list[Suspicion]:
    """Return the deployments of ``services`` that are not cleared, the most likely cause first.

    Of several blamed services, a dependency comes before its callers, and a server before a worker.
    """
    manifest = window.manifest
    found = [
        it
        for it in window.changes.suspicions.values()
        if it.blame_status is not BlameStatus.CLEARED
        and (services is None or it.service in services)
    ]
    return sorted(
        found,
        key=lambda it: (
            not it.is_requested,
            it.blame_status is not BlameStatus.BLAMED,
            it.kinds[0] is ChangeKind.SCHEMA,
            -len(manifest.callers_of(it.service)),
            not manifest.is_server(it.service),
            it.started_ms,
            it.service,
        ),
    )


def suspected_since_ms(window: SlidingWindow, service: str, *, settings: bool) -> int | None:
    """Return when a suspected change to the settings, or else to the code, of ``service`` took effect."""
    kinds = SETTINGS_KINDS if settings else CODE_KINDS
    found = (it for it in suspected(window, (service,)) if not kinds.isdisjoint(it.kinds))
    return max((it.started_ms for it in found), default=None)


def judged_release(window: SlidingWindow, service: str) -> Suspicion | None:
    """Return the deployment of the release that the orchestrator reports, if the change log has it."""
    live_ms = window.changed_ms(service, 0)
    found = (
        it
        for it in window.changes.suspicions.values()
        if it.service == service
        and (not CODE_KINDS.isdisjoint(it.kinds) or _is_new_template(it, live_ms))
        and (live_ms is None or it.started_ms >= live_ms - SAME_RELEASE_MS)
    )
    return max(found, key=lambda it: it.started_ms, default=None)


def _is_new_template(deployment: Suspicion, live_ms: int | None) -> bool:
    """Check whether a change of Kubernetes objects made a new release, as any new pod template does."""
    return (
        ChangeKind.KUBERNETES in deployment.kinds
        and live_ms is not None
        and -TEMPLATE_LAG_MS <= live_ms - deployment.started_ms <= SAME_RELEASE_MS
    )


def suspected_release_ms(window: SlidingWindow, service: str, since_ms: int) -> int | None:
    """Return when a release that may have broken ``service`` went live, or None.

    The evidence decides if the change log has the release. Otherwise any release after ``since_ms``
    is suspected.
    """
    if (release := judged_release(window, service)) is None:
        return window.changed_ms(service, since_ms)
    if CODE_KINDS.isdisjoint(release.kinds):
        return None if release.blame_status is BlameStatus.CLEARED else release.started_ms
    return suspected_since_ms(window, service, settings=False)


def needs_revert_in_repository(window: SlidingWindow, service: str) -> bool:
    """Check whether a change of ``service`` is blamed, and Argo CD or Flux would undo any fix."""
    state = window.changes.state(service)
    if state is None or state.owner is None or state.owner.tool == ChangeKind.HELM:
        return False
    return any(it.blame_status is BlameStatus.BLAMED for it in suspected(window, (service,)))


def allows_rollback(window: SlidingWindow, service: str) -> bool:
    """Check whether ``RollBack`` may act on ``service``, because no ``RevertChange`` replaces it."""
    release, state = judged_release(window, service), window.changes.state(service)
    if service in window.checks.delayed or (state is not None and state.owner is not None):
        return False
    if window.changes.is_judged and any(map(_is_restorable_release, window.changes.of(service))):
        return False  # Only ``RevertChange`` knows the last healthy release and its migrations.
    if release is None:
        # An earlier pod template would not repair a ConfigMap or a Service.
        blamed = (
            it for it in suspected(window, (service,)) if it.blame_status is BlameStatus.BLAMED
        )
        return not any(ChangeKind.KUBERNETES in it.kinds for it in blamed)
    change = window.changes.by_id.get(release.changes[0])
    old, new = (getattr(change and change.record, it, b"") for it in ("old", "new"))
    is_restorable = state is not None and old != new and old in state.restorable
    is_edit = (
        change is not None and release.kinds[0] is ChangeKind.RELEASE and not change.new_version
    )
    return release.blame_status is BlameStatus.BLAMED and not (is_restorable or is_edit)


def _is_restorable_release(change: Change) -> bool:
    record = change.record
    return (
        isinstance(record, ChangeObserved)
        and record.kind is ChangeKind.RELEASE
        and record.old != record.new
    )


def deployed_together(window: SlidingWindow, deployment: Suspicion) -> list[Suspicion]:
    """Return the deployments of other services that got the same release at the same time.

    The instances of one service may get it at any time, because a rolling deployment can be slow.
    So may the services that share a release link, because each loads it at its own restart.
    """
    siblings = siblings_of(window.manifest, deployment.service)
    return [
        it
        for it in window.changes.suspicions.values()
        if it.service != deployment.service
        and deployment.version
        and it.version == deployment.version
        and (
            it.service in siblings
            or is_same_switch(window, it, deployment)
            or abs(it.started_ms - deployment.started_ms) <= SAME_RELEASE_MS
        )
    ]


def is_same_switch(window: SlidingWindow, one: Suspicion, other: Suspicion) -> bool:
    """Check whether two deployments come from one change of a path, such as a release link."""
    first, second = (window.changes.by_id.get(it.changes[0]) for it in (one, other))
    return (
        first is not None
        and second is not None
        and first.name.startswith("/")
        and (first.node, first.name) == (second.node, second.name)
        and abs(first.record.at_ms - second.record.at_ms) <= SAME_RELEASE_MS
    )


def unloaded_undo(window: SlidingWindow, service: ServiceName) -> ChangeObserved | None:
    """Return the undo that has restored a service's shared files without restarting the service."""
    state = window.changes.state(service)
    for change in reversed(window.changes.of(service)):
        if isinstance(it := change.record, ChangeObserved) and it.old != it.new:
            is_pending = it.by is ChangeInitiator.SWARM and not change.loaded_ms
            return it if is_pending and state and state.current == it.new else None
    return None


def sharing_suspected_release(
    window: SlidingWindow, services: Collection[str]
) -> frozenset[ServiceName]:
    """Return the services that share a suspected release with any of ``services``, including those."""
    return frozenset(
        each.service
        for it in suspected(window)
        if (others := deployed_together(window, it))
        and any(each.service in services for each in (it, *others))
        for each in (it, *others)
    )


def requested_undo_signals(window: SlidingWindow) -> set[SignalId]:
    """Return the signals of the deployments whose undo an operator has requested."""
    return {SignalId(it.service, SignalKind.RELEASE) for it in suspected(window) if it.is_requested}


def change_anomalies(window: SlidingWindow) -> Iterator[Anomaly]:
    """Yield an anomaly for each deployment that needs an incident and has none."""
    for it in suspected(window):
        if it.blame_status is BlameStatus.BLAMED and it.needs_incident and not it.has_incident:
            # An observed value of 0 would mean a release that does not start.
            signal = SignalId(it.service, SignalKind.RELEASE)
            yield Anomaly(signal, 1_000, 0, 1, ANOMALY_PERMILLE)
