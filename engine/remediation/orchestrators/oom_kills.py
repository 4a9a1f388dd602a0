"""Recognition of OOM kills for an orchestrator that reports them only as signal 9. No I/O."""

from msgspec.structs import replace

from engine.remediation.orchestrators.observed_state import ObservedState

REPORT_LAG_S = 3.0
"""The kernel counts a kill before the process has exited, and the orchestrator notices it later still."""
_KILLED, _OUT_OF_MEMORY = "signal 9", "out of memory"


class OomKillMatcher:
    """Matches the rises of the kernel's count of OOM kills with the processes that signal 9 ended."""

    def __init__(self) -> None:
        self._count: int | None = None
        self._rose_s = float("-inf")
        self._is_recent = False
        self._exits: dict[str, tuple[str, bool]] = {}
        """For each killed service, its current instance and whether memory ran out."""

    def record_count(self, count: int | None, now_s: float) -> None:
        """Record the kernel's count at a poll. It is None if it cannot be read."""
        if count is not None and self._count is not None and count > self._count:
            self._rose_s = now_s
        self._count, self._is_recent = count, now_s - self._rose_s <= REPORT_LAG_S

    def with_exit_reason(self, service: str, state: ObservedState) -> ObservedState:
        """Return ``state``, with a lack of memory as the reason if its kill came with a rise."""
        known = self._exits.pop(service, None)
        if state.on_purpose or _KILLED not in (state.exit, state.last_exit):
            return state
        # A dead service has no instance, and its next one reports the same exit.
        is_oom = known[1] if known and known[0] in ("", state.run) else self._is_recent
        self._exits[service] = (state.run, is_oom)
        if not is_oom:
            return state
        if state.alive:
            return replace(state, last_exit=_OUT_OF_MEMORY)
        return replace(state, exit=_OUT_OF_MEMORY)
