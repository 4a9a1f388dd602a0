"""Finds out from the UI state whether the request counts have stopped being complete. No I/O."""

from engine.stream.state import CHECK_SOURCE_PREFIX, ScreenState, SourceRow


def why_uncounted(state: ScreenState) -> str:
    """Return why an access log that has provided request counts now misses requests, or ""."""
    for source in state.sources.values():
        name, reason, *_ = *_uncounted(source), "", ""
        if (service := state.services.get(name)) is not None and service.counts_requests:
            return reason[:1].lower() + reason[1:]
    return ""


def _uncounted(source: SourceRow) -> tuple[str, ...]:
    if source.uncounted is not None:
        return source.uncounted
    # Older engines and their stored states lack the column.
    prefix = f"{CHECK_SOURCE_PREFIX}access log of "
    if not source.name.startswith(prefix):
        return ()
    service = source.name.removeprefix(prefix).partition(" on ")[0]
    return service, source.why.removeprefix("cannot run: ").partition(". ")[0]
