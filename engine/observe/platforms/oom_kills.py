"""Recognition of OOM kills for an orchestrator that reports them only as signal 9. No I/O."""

from msgspec.structs import replace

from engine.core.exit_codes import OOM_KILL, signal_text
from engine.observe.platforms.observed_state import ObservedState

REPORT_LAG_S = 3.0
"""The kernel counts a kill before the process has exited, and the orchestrator notices it later still."""
MAX_GAP_S = 45.0
"""A rise between two polls that are further apart has no known time.

An idle process polls every 10 s, and a host often stalls before an OOM kill.
"""
_KILLED = signal_text(9)


class OomKillMatcher:
    """Matches the rises of the kernel's count of OOM kills with the processes that signal 9 ended."""

    def __init__(self) -> None:
        self._count: int | None = None
        self._rose_s = self._read_s = float("-inf")
        self._unmatched = 0
        self._exits: dict[str, tuple[str, bool]] = {}
        """For each killed service, its current instance and whether memory ran out."""

    def record_count(self, count: int | None, now_s: float) -> None:
        """Record the kernel's count at a poll. It is None if it cannot be read."""
        if now_s - self._rose_s > REPORT_LAG_S:
            self._unmatched = 0
        rise = count - self._count if count is not None and self._count is not None else 0
        if rise > 0 and now_s - self._read_s <= MAX_GAP_S:
            self._rose_s, self._unmatched = now_s, self._unmatched + rise
        self._count, self._read_s = count, now_s

    def with_exit_reason(self, service: str, state: ObservedState) -> ObservedState:
        """Return ``state``, with a lack of memory as the reason if its kill came with a rise."""
        known = self._exits.pop(service, None)
        if state.on_purpose or _KILLED not in (state.exit, state.last_exit):
            return state
        # A dead service has no instance, and its next one reports the same exit.
        if known and known[0] in ("", state.run):
            is_oom = known[1]
        elif is_oom := self._unmatched > 0:
            self._unmatched -= 1
        self._exits[service] = (state.run, is_oom)
        if not is_oom:
            return state
        if state.alive:
            return replace(state, last_exit=OOM_KILL)
        return replace(state, exit=OOM_KILL)
