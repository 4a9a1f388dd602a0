"""Text report of the telemetry that the engine receives, by source and by service."""

from datetime import tzinfo

from controlroom.console.draw.text import GLYPHS, clean, clock
from engine.stream.labels import source_label
from engine.stream.state import CHECK_SOURCE_PREFIX, ScreenState, ServiceRow, SourceRow, WarningRow

NO_SOURCES_TEXT = "this is the demo fleet: the agents collect all telemetry directly"


def sources_text(state: ScreenState, zone: tzinfo | None) -> str:
    """Return a text report on the engine's telemetry sources.

    It lists when each source last sent data and how many items were accepted and dropped. It then
    lists which sources cover each service.
    """
    if not state.sources:
        return NO_SOURCES_TEXT
    sources = [_source(row, zone) for row in state.sources.values()]
    services = [_service(row) for row in state.services.values() if row.seen_by is not None]
    warnings = [_warning(row) for row in state.warnings.values()]
    return "\n".join([*warnings, *([""] if warnings else []), *sources, "", *services])


def _warning(row: WarningRow) -> str:
    command = f"\n    {clean(row.next_command)}" if row.next_command else ""
    return f"▲ warning: {clean(row.statement)}{command}"


def _source(row: SourceRow, zone: tzinfo | None) -> str:
    if row.name.startswith(CHECK_SOURCE_PREFIX):
        return f"{GLYPHS[row.health]} {clean(row.name)}\n    {clean(row.why)}"
    spoke = f"last data {clock(row.spoke_ms, zone)}" if row.spoke_ms else "no data yet"
    left_out = f", {row.left_out:,} dropped" if row.left_out else ""
    why = f"\n    {clean(row.why)}" if row.why else ""
    unread = f"\n    {clean(row.unread)}" if row.unread else ""
    taken = f"{row.taken:,} received{left_out}"
    return f"{GLYPHS[row.health]} {clean(source_label(row.name))}  {spoke}, {taken}{why}{unread}"


def _service(row: ServiceRow) -> str:
    seen = f"monitored by {row.seen_by}" if row.seen_by else "no current telemetry"
    management = f"restarted through {row.managed_by}" if row.managed_by else "monitoring only"
    return f"{GLYPHS[row.health]} {clean(row.label)}  {seen}; {management}"
