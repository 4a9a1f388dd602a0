"""How a service's process last ended. No I/O."""

from engine.core.types import ServiceName
from engine.symptoms.suppression import is_stopped
from engine.telemetry.sliding_window import SlidingWindow

KILLED = frozenset({"signal 9", "signal 15", "signal 2", "signal 1"})
"""The exits of a process that was ended from outside."""
OUT_OF_MEMORY = "out of memory"


def last_exit(window: SlidingWindow, service: ServiceName) -> str:
    """Return how the service's process last ended by itself, such as ``code 1``, or an empty string."""
    status, view = window.status(service), window.life(service)
    if status is None or is_stopped(window, service):
        return ""
    if view is None:
        return status.exit if window.is_rehearsal else ""
    return status.exit or (status.last_exit if view.life.again else "")
