"""Recognises the restart of a SQL database that has only run out of connections. No I/O."""

from engine.checks.datastores.connections import CONNECTIONS
from engine.checks.datastores.locks import BLOCKED
from engine.core.types import Repair, RestartService
from engine.symptoms.logged_causes import find_cause_line
from engine.telemetry.sliding_window import SlidingWindow


def restarts_full_database(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether ``action`` restarts a running SQL database whose log or check shows it to be full.

    The log often shows that before the check has found the client at fault.
    """
    service, status = action.service, window.status(action.service)
    if not isinstance(action, RestartService) or status is None or not status.alive:
        return False
    if window.is_halted(service, now_ms) or not window.checks.applies(BLOCKED.id, service):
        return False
    line = find_cause_line(window, service, now_ms)
    return (line is not None and line.cause == CONNECTIONS.cause) or any(
        it.service == service and it.check.id == CONNECTIONS.id
        for it in window.checks.critical(now_ms)
    )
