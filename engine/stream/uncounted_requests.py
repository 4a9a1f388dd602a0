"""Finds out from the UI state whether the request counts have stopped being complete. No I/O."""

from engine.stream.state import ScreenState


def why_uncounted(state: ScreenState) -> str:
    """Return why an access log that has provided request counts now misses requests, or ""."""
    for source in state.sources.values():
        name, reason, *_ = *(source.uncounted or ()), "", ""
        if (service := state.services.get(name)) is not None and service.counts_requests:
            return reason[:1].lower() + reason[1:]
    return ""
