"""Recognises the error lines that only repeat what the replication checks report. No I/O."""

import re

from engine.agents.symptoms.logged_causes import HIGH_SEVERITY_LEVELS
from engine.core.types import SignalId, SignalKind
from engine.observe.checks.datastores.replication import PRIMARY_LOST
from engine.observe.telemetry.sliding_window import SlidingWindow

RECENT_MS = 60_000
CHECK_DELAY_MS = 25_000
"""How long the checks get to show that a refused login is that of a replica."""
_LOST_STREAM = re.compile(
    r"the primary server|WAL stream|terminating walreceiver|due to administrator command"
)
_REFUSED_LOGIN = re.compile(
    r"not permitted to log in|password authentication failed|replication connection|WAL ?sender",
    re.IGNORECASE,
)


def logs_only_replication(window: SlidingWindow, signal: SignalId, now_ms: int) -> bool:
    """Check whether a log anomaly of a checked PostgreSQL server consists of a replica's failed retries.

    The checks decide whether those matter. Both servers log each retry as a fatal error.
    """
    checks, service = window.checks, signal.service
    if signal.kind is not SignalKind.LOGS or not checks.has_run(PRIMARY_LOST.id, service, now_ms):
        return False
    # The lines stay in the window after replication has resumed.
    stopped = {it for it, ms in checks.replication_stopped_ms.items() if now_ms - ms <= RECENT_MS}
    is_stopped = service in stopped or any(
        service in ends and not stopped.isdisjoint(ends)
        for ends in ((it.caller, it.callee) for it in window.manifest.call)
    )
    lines = window.logs(service, max(0, now_ms - RECENT_MS), now_ms + 1)
    errors = [it for it in lines if it.level in HIGH_SEVERITY_LEVELS]
    refusals = [it for it in errors if _REFUSED_LOGIN.search(it.template)]
    earlier = window.logs(service, max(0, now_ms - RECENT_MS), now_ms - CHECK_DELAY_MS)
    is_new = not any(_REFUSED_LOGIN.search(it.template) for it in earlier)
    is_excused = is_stopped or (is_new and checks.has_replica(service))
    return bool(errors) and all(
        _LOST_STREAM.search(it.template) or (is_excused and it in refusals) for it in errors
    )
