"""Notices an exception that a service has not logged lately, so that its sites are probed. No I/O."""

from collections.abc import Callable

from engine.observe.telemetry.samples import LogObservation, Observation
from engine.observe.telemetry.severity import names_exception

MAX_TEMPLATES = 512
NEW_AFTER_MS = 600_000


class ExceptionWatch:
    """Passes observations on to ``sink``, and remembers whether one was a new exception."""

    def __init__(self, sink: Callable[[Observation], None]) -> None:
        self._sink = sink
        self._logged_ms: dict[tuple[str, str], int] = {}
        self._has_new = False

    def __call__(self, seen: Observation) -> None:
        """Examine one observation, and pass it on."""
        if isinstance(seen, LogObservation) and seen.level in ("error", "critical"):
            key = seen.service, seen.template
            last_ms = self._logged_ms.pop(key, None)
            if last_ms is None or seen.at_ms - last_ms > NEW_AFTER_MS:
                self._has_new |= names_exception(seen.template)
            self._logged_ms[key] = seen.at_ms
            if len(self._logged_ms) > MAX_TEMPLATES:
                del self._logged_ms[next(iter(self._logged_ms))]
        self._sink(seen)

    def take(self) -> bool:
        """Return whether a new exception was logged since the last call."""
        has_new, self._has_new = self._has_new, False
        return has_new
