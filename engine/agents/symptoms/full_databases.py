"""Recognises restarts that cannot help, because of a full database or pool, or a lost primary. No I/O."""

from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.core.types import Repair, RestartService
from engine.observe.checks.datastores.connections import CONNECTIONS, POOL_EXHAUSTED
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.datastores.replication import PRIMARY_LOST
from engine.observe.telemetry.sliding_window import SlidingWindow


def restarts_full_database(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether ``action`` restarts a running SQL database whose log or check shows it to be full.

    The log often shows that before the check has found the client at fault. The same holds for an
    exhausted pooler and its callers, and for a replica that has lost its primary.
    """
    service, status = action.service, window.status(action.service)
    if not isinstance(action, RestartService) or status is None or not status.alive:
        return False
    if window.is_halted(service, now_ms):
        return False
    poolers = window.checks.emerging(POOL_EXHAUSTED.id, now_ms) | {
        it.service for it in window.checks.critical(now_ms) if it.check.id == POOL_EXHAUSTED.id
    }
    is_orphan = service in window.checks.emerging(PRIMARY_LOST.id, now_ms)
    if is_orphan or not poolers.isdisjoint(with_dependencies((service,), window.manifest)):
        return True
    if not window.checks.applies(BLOCKED.id, service):
        return False
    line = find_cause_line(window, service, now_ms)
    return (line is not None and line.cause == CONNECTIONS.cause) or any(
        it.service == service and it.check.id == CONNECTIONS.id
        for it in window.checks.critical(now_ms)
    )
