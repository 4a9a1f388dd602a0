"""The incident page, for signed-in browsers and for the links in notifications alike. No I/O."""

from collections.abc import Sequence
from datetime import tzinfo
from typing import NamedTuple

from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web.chart import (
    Marker,
    Series,
    change_markers,
    error_series,
    latency_series,
    render_chart,
)
from engine.outputs.web.exchange import Page
from engine.outputs.web.layout import (
    card,
    code,
    format_time,
    incident_number,
    items,
    paragraph,
    service_link,
    severity_badge,
    text,
    timed,
)
from engine.stream.briefs import IncidentBrief
from engine.stream.event_kinds import short_timeline
from engine.stream.incident_status import (
    describe_interval,
    duration_label,
    incident_trend,
    slo_trend,
    state_label,
)
from engine.stream.labels import event_label, event_text
from engine.stream.opinions import ModelOpinion
from engine.stream.queries import IncidentDetails
from engine.stream.service_status import with_current_interval
from engine.stream.state import IncidentRow, ScreenState, TimelineEntry, TrendRow

RECENT_EVENTS = 6
"""The number of timeline entries that are visible without expanding the timeline."""
VISIBLE_EVIDENCE = 2
LONG_HEADLINE = 60
"""The length above which a headline has smaller type on a phone."""
RELOAD_S = 20


class IncidentView(NamedTuple):
    """Everything that the incident page displays."""

    reference: str
    """The incident's number, such as ``#12``."""
    brief: IncidentBrief
    opened_ms: int
    closed_ms: int = 0
    row: IncidentRow | None = None
    """The incident's row, while the incident is in the engine's state."""
    timeline: Sequence[TimelineEntry] = ()
    trend: TrendRow | None = None
    markers: Sequence[Marker] = ()
    services: Sequence[str] = ()
    """The services to whose pages the incident page links."""
    served_ms: int | None = None
    """When users were served again, if that is known to precede the closure."""
    slo_trend: TrendRow | None = None
    """The failures of the SLO probe, which the chart prefers to ``trend``."""

    @property
    def started_ms(self) -> int:
        """The time from which the incident's duration is counted."""
        return self.row.started_ms if self.row is not None else self.opened_ms


class PageExtras(NamedTuple):
    """HTML that the incident page displays in addition to the incident."""

    controls: str = ""
    """The buttons that send signed commands. They are disabled while the page is out of date."""
    forms: str = ""
    """The forms of a notification's link, which work without the engine."""
    chart: str = ""
    """The impact chart for an incident that has no trend."""
    details: str = ""
    history: str = ""


def incident_rows(state: ScreenState) -> list[IncidentRow]:
    """Return the incidents in the state. The engine's most urgent one is first."""
    return [*([state.incident] if state.incident else []), *state.beside.values()]


def brief_of(row: IncidentRow) -> IncidentBrief:
    """Return an incident's brief, or only its title and state if it has none."""
    return row.brief or IncidentBrief(row.title, state_label(row.shown_status))


def view_of_row(
    row: IncidentRow, state: ScreenState, timeline: Sequence[TimelineEntry]
) -> IncidentView:
    """Return the view of an incident that is in the engine's state."""
    brief = brief_of(row)
    blamed = (it for it in state.changes.values() if it.id in (row.blamed_changes or ()))
    named = dict.fromkeys((row.suspect, row.target, brief.impact_service))
    trend = state.trends.get(brief.impact_service)
    view = IncidentView(
        f"#{incident_number(row.key)}",
        brief,
        row.opened_ms,
        row.closed_ms,
        row,
        timeline,
        trend if row.closed_ms else trend and with_current_interval(trend, state),
        change_markers(blamed),
        [it for it in named if it and it in state.services],
        row.served_ms,
    )
    return view._replace(slo_trend=slo_trend(state, view, brief))


def view_of_details(details: IncidentDetails) -> IncidentView:
    """Return the view of an incident that the engine has looked up in its ledger."""
    past = details.incident
    return IncidentView(
        f"#{past.number}",
        details.brief,
        past.opened_ms,
        past.closed_ms,
        timeline=details.timeline,
        trend=details.trend,
        services=[past.service] if past.service else [],
        served_ms=past.served_ms,
    )


def status_line(view: IncidentView, now_ms: int, zone: tzinfo | None) -> str:
    """Render an incident's severity, state, number and duration."""
    brief, when = view.brief, ""
    if view.opened_ms:
        lasted = duration_label(view, now_ms)
        began = format_time(view.started_ms, zone, "%b %d, %H:%M %Z")
        when = f" · {began}, lasted {lasted}" if view.closed_ms else f" · for {lasted}"
    tone = "unknown" if view.closed_ms else "warn"
    state = f'<span class="badge {tone}">{text(brief.state)}</span>' if brief.state else ""
    return (
        f'<p class="meta">{severity_badge(brief.severity)}{state}'
        f"<span>{text(view.reference)}{when}</span></p>"
    )


def incident_page(
    view: IncidentView, extras: PageExtras, now_ms: int, zone: tzinfo | None, warning: str = ""
) -> Page:
    """Lay out an incident in the console's order: impact, cause, changes, fix and timeline."""
    brief, row = view.brief, view.row
    people = (("Declared by", brief.declared_by), ("Acknowledged by", brief.acknowledged_by))
    evidence = items(map(text, brief.evidence[:VISIBLE_EVIDENCE]), "bullets")
    if more := items(map(text, brief.evidence[VISIBLE_EVIDENCE:]), "bullets"):
        evidence += f"<details><summary>More evidence</summary>{more}</details>"
    links = ", ".join(map(service_link, view.services))
    notes = (timed(it.at_ms, zone, text(f"{it.author}: {it.text}")) for it in brief.notes)
    size = ' class="long"' if brief.cause and len(brief.headline) > LONG_HEADLINE else ""
    parts = {
        "heading": status_line(view, now_ms, zone)
        + f"<h1{size}>{text(brief.headline)}</h1>"
        + paragraph(" · ".join(f"{label} {name}" for label, name in people if name), "hint"),
        "primary": card(
            "Impact", paragraph(brief.impact, "lead") + (_chart(view, zone) or extras.chart)
        )
        + card("Cause", paragraph(brief.cause) + evidence)
        + card("Request path", items(map(text, brief.request_path), "hops"))
        + card(
            "What changed",
            items(map(text, brief.what_changed[:1]), "bullets")
            + code("\n".join(brief.diff))
            + items(map(text, brief.what_changed[1:]), "bullets"),
        )
        + _opinion(brief.opinion)
        + extras.details,
        "fix": card("Fix", _fix(view, zone)) + card("Next command", code(brief.next_command)),
        "actions": _actions(view, extras, is_stale=bool(warning)),
        "events": card("Notes", items(notes, "timeline"))
        + card("Timeline", _timeline(view.timeline, zone))
        + card("Charts and logs", links)
        + extras.history,
    }
    has_plan = row is not None and row.needs_approval and not row.closed_ms
    return Page(
        f"{view.reference} {brief.headline}",
        "incident",
        parts,
        warning,
        f"{row.attempt}:{row.plan_digest}" if row is not None and has_plan else "",
        incident_number(row.key) if row is not None else "",
        reload_s=0 if view.closed_ms else RELOAD_S,
    )


def _opinion(opinion: ModelOpinion | None) -> str:
    if opinion is None:
        return ""
    parts = (
        paragraph(f"{title}: {texts[0]}")
        if len(texts) == 1
        else paragraph(f"{title}:") + items(map(text, texts), "bullets")
        for title, texts in opinion.sections()
    )
    if steps := items(map(text, opinion.steps), "bullets"):
        steps = f"<details><summary>Steps ({len(opinion.steps)})</summary>{steps}</details>"
    return card(
        "Investigation",
        paragraph(opinion.label, "caution")
        + paragraph(opinion.conclusion, "lead")
        + "".join(parts)
        + steps
        + paragraph(opinion.usage, "hint"),
    )


def _chart(view: IncidentView, zone: tzinfo | None) -> str:
    trend = view.trend and incident_trend(view.trend, view, view.brief)
    failures = view.slo_trend or trend
    if failures is None or sum(it >= 0 for it in failures.errors_permille) < 2:
        return ""
    markers = [*view.markers, Marker(view.opened_ms, "opened"), Marker(view.closed_ms, "closed")]

    def rendered(series: Series, of: TrendRow) -> str:
        # The impact above the chart can be that of other requests, or of a shorter time.
        label = ", ".join(filter(None, (f"{series.label} ({of.service})", describe_interval(of))))
        # The newest interval may have ended before the incident, and would contradict its impact.
        return render_chart(series._replace(label=label), markers, zone, with_latest=False)

    errors = rendered(error_series(failures), failures)
    if trend is None or max(failures.errors_permille, default=0) > 0:
        return errors
    return rendered(latency_series(trend), trend) or errors


def _fix(view: IncidentView, zone: tzinfo | None) -> str:
    brief, row = view.brief, view.row
    steps = "".join(
        paragraph(capitalize_first(it.text), "lead")
        + code(it.command)
        + paragraph(it.host and f"Runs on {it.host}", "hint")
        for it in brief.fix
    )
    if brief.votes and not (steps or brief.proposal or view.closed_ms):
        steps = paragraph("No fix is proposed.")
    facts = [brief.votes]
    if row is not None and row.needs_approval and not row.closed_ms:
        until = format_time(row.not_after_ms, zone, "%H:%M %Z")
        facts += [f"approve by {until}" if row.not_after_ms else "", f"plan {row.plan_digest[:12]}"]
    return (
        steps
        + "".join(paragraph(it, "caution") for it in brief.warnings)
        + paragraph(brief.risk)
        + "".join(map(paragraph, brief.proposal))
        + paragraph(" · ".join(filter(None, facts)), "hint")
    )


def _actions(view: IncidentView, extras: PageExtras, *, is_stale: bool) -> str:
    """Render the bar that stays in view: the next step, what an approval does, and the buttons."""
    brief, row = view.brief, view.row
    command = ' <a href="#fix">Command</a>' if brief.next_command else ""
    summary = brief.next_step and f'<p class="lead">{text(brief.next_step)}{command}</p>'
    if row is not None and row.needs_approval and not row.closed_ms and brief.fix:
        # The fix may be scrolled out of view, and nobody should approve it unseen.
        steps = ", then ".join(it.text for it in brief.fix)
        summary = (
            f'<p class="lead">Proposed fix: {text(steps)} <a href="#fix">Details</a></p>'
            + "".join(paragraph(it, "caution") for it in brief.warnings)
            + paragraph(brief.risk, "hint")
        )
    if not (summary or extras.controls or extras.forms):
        return ""
    disabled = " disabled" if is_stale else ""
    return (
        '<button id="new-plan" class="primary" type="button">The plan has changed. '
        f'Show the new plan</button><div>{summary}</div><fieldset id="controls"{disabled}>'
        f"{extras.controls}</fieldset><div>{extras.forms}</div>"
    )


def _timeline(entries: Sequence[TimelineEntry], zone: tzinfo | None) -> str:
    rows = [
        timed(it.at_ms, zone, f"<b>{text(event_label(it.kind))}</b> {text(event_text(it))}")
        for it in short_timeline(entries)
    ]
    earlier, recent = rows[:-RECENT_EVENTS], items(rows[-RECENT_EVENTS:], "timeline")
    if not earlier:
        return recent
    return (
        f"<details><summary>Earlier events ({len(earlier)})</summary>"
        f"{items(earlier, 'timeline')}</details>{recent}"
    )
