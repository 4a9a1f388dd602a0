"""Finds out from the UI state whether the request counts have stopped being complete. No I/O."""

from engine.stream.state import CHECK_SOURCE_PREFIX, ScreenState


def why_uncounted(state: ScreenState) -> str:
    """Return why an access log that has provided request counts now misses requests, or ""."""
    prefix = f"{CHECK_SOURCE_PREFIX}access log of "
    for name, source in state.sources.items():
        if not name.startswith(prefix):
            continue
        service = state.services.get(name.removeprefix(prefix).partition(" on ")[0])
        if service is not None and service.counts_requests:
            # A collector's error is a fact, often followed by its fix.
            fact = source.why.removeprefix("cannot run: ").partition(". ")[0]
            return fact[:1].lower() + fact[1:]
    return ""
