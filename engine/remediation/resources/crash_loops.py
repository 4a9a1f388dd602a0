"""Detection of crash loops, in which an orchestrator keeps restarting a service. No I/O.

Each retry is a new process instance that lives for about a second. A plan names one instance and
would be outdated before the agents agreed on it, so all retries count as the first instance, and as
down. The pause between retries is not a usable signal: Docker's grows to one minute and that of
Kubernetes to five.
"""

import msgspec
from msgspec.structs import replace

from engine.core.exit_codes import with_restarts
from engine.core.lifecycle import CLEAN_EXIT, OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.observe.platforms.observed_state import ObservedState

STEADY_MS = 10_000
"""A process that lives this long counts as stable. Docker resets its backoff after the same time."""
RESTART_DECISION_MS = 2_000
"""Time within which an orchestrator restarts an exited process or reports a backoff."""
MAX_POLL_GAP_MS = 30_000
"""After a longer gap between polls, it is unknown how long the processes lived meanwhile."""


class CrashLoopState(msgspec.Struct, frozen=True):
    """The crash-loop state of one service, carried from poll to poll."""

    first: ObservedState
    """The process instance that represents all retries."""
    restarts: int
    unsuccessful_restarts: int = 0
    """Number of automatic restarts since the service was last stable."""
    checked_ms: int = 0

    def is_loop(self) -> bool:
        """Check whether the service was restarted more than once without becoming stable."""
        return self.unsuccessful_restarts > 1


def track_crash_loop(
    known: CrashLoopState | None, seen: ObservedState, now_ms: int
) -> tuple[CrashLoopState, ObservedState]:
    """Update a service's crash-loop state with the latest poll result.

    Return the new state and the poll result, which is marked as down if the service is in a crash loop.
    """
    if known is None or seen.restarts < known.restarts or seen.release != known.first.release:
        return CrashLoopState(seen, seen.restarts, checked_ms=now_ms), seen
    before = known.unsuccessful_restarts if now_ms - known.checked_ms <= MAX_POLL_GAP_MS else 0
    # A clean exit followed by a restart is normal, for example for a worker with a job limit.
    rose = seen.restarts - known.restarts if seen.last_exit != CLEAN_EXIT else 0
    tries = CrashLoopState(
        known.first, seen.restarts, unsuccessful_restarts=before + rose, checked_ms=now_ms
    )
    if seen.alive and now_ms - seen.started_ms >= max(STEADY_MS, _backoff_ms(seen)):
        tries = replace(tries, unsuccessful_restarts=0)
    if seen.on_purpose or not tries.is_loop():
        return replace(tries, first=seen), seen
    how = seen.exit or seen.last_exit or "ended"
    return tries, replace(
        seen,
        alive=False,
        run=tries.first.run,
        pid=tries.first.pid,
        started_ms=tries.first.started_ms,
        exit=with_restarts(how, seen.restarts),
        # While a retry is running or has just exited, another one is still to come.
        phase=OrchestratorPhase.RETRYING
        if seen.alive or now_ms - seen.ended_ms <= RESTART_DECISION_MS
        else seen.phase,
    )


def _backoff_ms(seen: ObservedState) -> int:
    """Return how long the orchestrator waited before the latest automatic restart.

    The new process must run at least that long to count as stable.
    """
    return seen.started_ms - seen.ended_ms if seen.restarts and seen.ended_ms else 0


def with_restart_count(before: ObservedState | None, seen: ObservedState) -> ObservedState:
    """Return the latest poll result with a restart count added, which supervisord does not keep.

    The last exit is read from the log only while a process is new, so the exit is copied from the
    previous poll result for as long as that process lives.
    """
    if before is None:
        return seen
    if not seen.alive:
        return replace(seen, restarts=before.restarts)
    if seen.run == before.run:
        return replace(
            seen,
            restarts=before.restarts,
            last_exit=before.last_exit,
            replaced_by=before.replaced_by,
        )
    if seen.replaced_by is Who.ORCHESTRATOR:
        return replace(seen, restarts=before.restarts + 1)
    return seen
