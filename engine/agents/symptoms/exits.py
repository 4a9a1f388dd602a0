"""How a service's process last ended. No I/O."""

from engine.agents.symptoms.suppression import is_stopped
from engine.core.exit_codes import OOM_KILL, exit_in, signal_text
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow

KILLED = frozenset(map(signal_text, (9, 15, 2, 1)))
"""The exits of a process that was ended from outside."""
OUT_OF_MEMORY = OOM_KILL


def last_exit(window: SlidingWindow, service: ServiceName) -> str:
    """Return how the service's process last ended by itself, such as ``code 1``, or an empty string."""
    status, view = window.status(service), window.life(service)
    if status is None or is_stopped(window, service):
        return ""
    if view is None:
        return status.exit if window.is_rehearsal else ""
    return status.exit or (status.last_exit if view.life.again else "")


def was_killed(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether the process was last ended from outside. Notes, such as a count of restarts, are ignored."""
    return exit_in(last_exit(window, service)).was_killed


def was_signalled(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether a signal that the orchestrator did not send last ended the process."""
    return exit_in(last_exit(window, service)).signal is not None


def down_reports(window: SlidingWindow, service: ServiceName, now_ms: int) -> tuple[int, int]:
    """Return how many reports in a row show ``service`` as down, and for how many ms.

    One report may catch the middle of a restart, so a crash needs two. A fatal signal counts as both.
    """
    count, for_ms = window.dead_for(service, now_ms)
    view = window.life(service) if count == 1 else None
    is_dead = view is not None and view.life.state is ProcessLifecycleState.DEAD
    return count + (is_dead and was_signalled(window, service)), for_ms
