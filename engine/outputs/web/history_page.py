"""The history page: past incidents, mean time to recovery and availability. No I/O."""

import math
from datetime import tzinfo

from engine.core.quantities import format_time_span
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web.chart import render_bars
from engine.outputs.web.exchange import Page
from engine.outputs.web.layout import (
    NOT_MEASURED,
    card,
    figures,
    format_time,
    incident_url,
    items,
    paragraph,
    severity_badge,
    text,
)
from engine.stream.incident_status import duration_label
from engine.stream.labels import status_label
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import IncidentHistory

PERIODS = (7, 30, 90)
"""The periods that the page offers, in days."""
DEFAULT_PERIOD = 30
MAX_INCIDENTS = 200
"""The number of incidents listed, which keeps the page small."""
_OF_SITES = (
    "A site's figure in the Overview covers only that site's monitored time in the last 24 hours."
)


def history_page(
    history: IncidentHistory, days: int, zone: tzinfo | None, warning: str = ""
) -> Page:
    """Lay out the incidents and the reliability figures of the last ``days`` days."""
    periods = " · ".join(
        f"<b>{it} days</b>" if it == days else f'<a href="history?days={it}">{it} days</a>'
        for it in PERIODS
    )
    named = [(format_time(it.start_ms, zone, "%b %d"), it) for it in history.days]
    charts = (
        render_bars(
            "Incidents", [(day, it.incidents, str(it.incidents)) for day, it in named], "accent"
        )
        + render_bars(
            "MTTR", [(day, it.mttr_ms, _duration(it.mttr_ms)) for day, it in named], "accent"
        )
        + render_bars(
            "Unavailability",
            [
                (
                    day,
                    None if it.availability is None else 1 - it.availability,
                    _unavailability(it.availability),
                )
                for day, it in named
            ],
            "broken",
        )
    )
    listed = items(_incident(it, zone) for it in history.incidents[:MAX_INCIDENTS])
    if len(history.incidents) > MAX_INCIDENTS:
        listed += paragraph(f"Only the newest {MAX_INCIDENTS} incidents are listed.", "hint")
    count = max(len(history.incidents), sum(it.incidents for it in history.days))
    since = ""
    if history.recorded_since_ms and history.availability is not None:
        since = f" since {format_time(history.recorded_since_ms, zone, '%b %d, %H:%M %Z')}"
    totals = (
        ("Incidents", str(count)),
        ("MTTR", _duration(history.mttr_ms)),
        (f"Availability{since}", _availability(history.availability)),
    )
    note = paragraph(f"MTTR is the mean time to recovery. {history.method} {_OF_SITES}", "hint")
    parts = {
        "heading": f"<h1>History</h1><p>{periods}</p>{figures(totals)}",
        "charts": card("By day", charts and f'<div class="charts">{charts}</div>{note}'),
        "incidents": card("Incidents", listed or paragraph("No incidents in this period.", "hint")),
    }
    return Page("History", "history", parts, warning)


def _duration(milliseconds: int | None) -> str:
    return NOT_MEASURED if milliseconds is None else format_time_span(milliseconds)


def _availability(fraction: float | None) -> str:
    """Format an availability, rounded down so that an outage never appears as 100%."""
    if fraction is None:
        return NOT_MEASURED
    return f"{math.floor(fraction * 100_000 + 1e-6) / 1_000:g}%"


def _unavailability(availability: float | None) -> str:
    """Format the rest of an availability, rounded up so that an outage never appears as 0%."""
    if availability is None:
        return NOT_MEASURED
    return f"{(100_000 - math.floor(availability * 100_000 + 1e-6)) / 1_000:g}%"


def _incident(it: PastIncident, zone: tzinfo | None) -> str:
    lasted = f", lasted {duration_label(it)}" if it.closed_ms else ""
    return (
        f'<a class="entry" href="{incident_url(it.key)}"><p class="meta">{severity_badge(it.severity)}'
        f'<span class="badge {"unknown" if it.closed_ms else "warn"}">{text(status_label(it.shown_status))}'
        f"</span><span>#{text(it.number)} · {format_time(it.opened_ms, zone, '%b %d, %H:%M %Z')}{lasted}"
        f"</span></p><b>{text(capitalize_first(it.title, (it.label, *it.services)))}</b><small>{text(it.done)}</small></a>"
    )
