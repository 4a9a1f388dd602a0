"""Operations that an agent submits outside incidents: new services, changes and expirations."""

from collections.abc import Iterator

from engine.agents.symptoms.orchestrator_findings import current_findings
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.maintenance_windows import active_timed_commands, has_expired
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import (
    AgentId,
    ChangeInitiator,
    CommandExpired,
    InvitationExpired,
    Operation,
    ServiceChangeKind,
    ServiceChangeObserved,
    ServiceDiscovered,
    ServiceName,
)
from engine.observe.telemetry.sliding_window import SlidingWindow

MAX_CHANGE_AGE_MS = 600_000
"""An older change to a service is not reported, even if the agent has only just seen it."""
_ALTERATION_BY_STATE = {
    ProcessLifecycleState.RESTARTED: ServiceChangeKind.RESTARTED,
    ProcessLifecycleState.STOPPED: ServiceChangeKind.STOPPED,
    ProcessLifecycleState.QUIT: ServiceChangeKind.ENDED,
}
KNOWN_AFTER_MS = 10_000
"""A new service is reported once its orchestrator has listed it for this long."""


def due(
    state_machine: IncidentStateMachine, window: SlidingWindow, agent: AgentId, now_ms: int
) -> Iterator[Operation]:
    """Yield the reports of new services, service changes and expirations to submit now.

    The caller removes duplicates.
    """
    for timed in active_timed_commands(state_machine):
        if has_expired(state_machine, timed, now_ms) and agent not in timed.over:
            yield CommandExpired(timed.operator, timed.order.command)
    yield from _unreported_changes(state_machine, window, now_ms)
    for name, until_ms in amendments_of(state_machine.genesis).expiring.items():
        if now_ms >= until_ms:
            yield InvitationExpired(name)
    for newcomer in window.newcomers:
        if now_ms - newcomer.since_ms < KNOWN_AFTER_MS:
            continue
        status = newcomer.status
        if state_machine.manifest.spec(status.name) is None:
            release = status.process_instance.release if status.process_instance is not None else ""
            yield ServiceDiscovered(status.name, release=release)


def _unreported_changes(
    state_machine: IncidentStateMachine, window: SlidingWindow, now_ms: int
) -> Iterator[ServiceChangeObserved]:
    """Yield recent manual changes, deployments and exits that are not in the ledger yet."""
    for spec in state_machine.manifest.service:
        known = state_machine.lives.get(spec.name, ())
        for done in _changes_to(window, spec.name, now_ms):
            if now_ms - done.at_ms < MAX_CHANGE_AGE_MS and done not in known:
                yield done


def _changes_to(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> Iterator[ServiceChangeObserved]:
    view, status = window.life(service), window.status(service)
    life = view.life if view is not None else None
    if life is not None and life.by is ChangeInitiator.SWARM:
        return  # The certificate already records this action.
    spec = window.manifest.spec(service)
    is_due = (
        spec is not None
        and spec.job
        and life is not None
        and life.state is ProcessLifecycleState.RESTARTED
    )
    if life is not None and life.state in _ALTERATION_BY_STATE and life.since_ms and not is_due:
        at_ms = (
            life.ordered_ms or life.since_ms
        )  # This time stays the same while the new process has yet to start.
        yield ServiceChangeObserved(service, _ALTERATION_BY_STATE[life.state], life.by, at_ms)
    if not window.is_rehearsal and status is not None and len(status.changes) > 1:
        before, now = status.changes[-2:]
        by = ChangeInitiator.DEPLOYMENT
        yield ServiceChangeObserved(
            service, ServiceChangeKind.RELEASED, by, now.live_since_ms, before.release, now.release
        )
    if status is None or status.coming is None or status.process_instance is None:
        return
    # A release that is merely slow to start is reported once it is live.
    if any(it.is_new_release for it in current_findings(window, service, now_ms)):
        old, new = status.process_instance.release, status.coming
        yield ServiceChangeObserved(
            service,
            ServiceChangeKind.RELEASED,
            ChangeInitiator.DEPLOYMENT,
            new.live_since_ms,
            old,
            new.release,
        )
