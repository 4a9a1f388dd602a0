"""Operations that an agent submits outside incidents: new services, changes and expirations."""

from collections.abc import Iterator

from engine.agents.orchestrator_findings import complaints_of
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import Council
from engine.consensus.state_machine.maintenance_windows import timed_orders
from engine.core.lifecycle import State
from engine.core.types import (
    AgentId,
    Alteration,
    Altered,
    Doer,
    Expired,
    Lapsed,
    Operation,
    ServiceName,
    Sighted,
)
from engine.telemetry.sliding_window import SlidingWindow

NEWS_MS = 600_000
"""An older change to a service is not reported, even if the agent has only just seen it."""
_DONE = {
    State.RESTARTED: Alteration.RESTARTED,
    State.STOPPED: Alteration.STOPPED,
    State.QUIT: Alteration.ENDED,
}
KNOWN_AFTER_MS = 10_000
"""A new service is reported once its orchestrator has listed it for this long."""


def due(
    council: Council, window: SlidingWindow, agent: AgentId, now_ms: int
) -> Iterator[Operation]:
    """Yield the operations that are due now. The caller removes duplicates."""
    if council.law.fold == 1:
        return
    for timed in timed_orders(council):
        if now_ms >= timed.order.until_ms and agent not in timed.over:
            yield Lapsed(timed.operator, timed.order.command)
    if council.law.fold >= Altered.SINCE:
        yield from _altered(council, window, now_ms)
        for name, until_ms in amendments_of(council.genesis).expiring.items():
            if now_ms >= until_ms:
                yield Expired(name)
    for newcomer in window.newcomers:
        if now_ms - newcomer.since_ms < KNOWN_AFTER_MS:
            continue
        status = newcomer.status
        if council.manifest.spec(status.name) is None:
            release = status.generation.release if status.generation is not None else ""
            yield Sighted(status.name, release=release)


def _altered(council: Council, window: SlidingWindow, now_ms: int) -> Iterator[Altered]:
    """Yield recent manual changes, deployments and exits that are not in the ledger yet."""
    for spec in council.manifest.service:
        known = council.lives.get(spec.name, ())
        for done in _done_to(window, spec.name, now_ms):
            if now_ms - done.at_ms < NEWS_MS and done not in known:
                yield done


def _done_to(window: SlidingWindow, service: ServiceName, now_ms: int) -> Iterator[Altered]:
    view, status = window.life(service), window.status(service)
    life = view.life if view is not None else None
    if life is not None and life.by is Doer.SWARM:
        return  # The certificate already records this action.
    spec = window.manifest.spec(service)
    is_due = spec is not None and spec.job and life is not None and life.state is State.RESTARTED
    if life is not None and life.state in _DONE and life.since_ms and not is_due:
        at_ms = (
            life.ordered_ms or life.since_ms
        )  # This time stays the same while the new process has yet to start.
        yield Altered(service, _DONE[life.state], life.by, at_ms)
    if not window.awaits_all and status is not None and len(status.changes) > 1:
        before, now = status.changes[-2:]
        by = Doer.DEPLOYMENT
        yield Altered(
            service, Alteration.RELEASED, by, now.live_since_ms, before.release, now.release
        )
    if status is None or status.coming is None or status.generation is None:
        return
    # A release that is merely slow to start is reported once it is live.
    if any(it.is_new_release for it in complaints_of(window, service, now_ms)):
        old, new = status.generation.release, status.coming
        yield Altered(
            service, Alteration.RELEASED, Doer.DEPLOYMENT, new.live_since_ms, old, new.release
        )
