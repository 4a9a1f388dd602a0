"""The overview page: open incidents, sites, services, the map, hosts, warnings, changes and gaps. No I/O."""

from collections.abc import Iterable
from datetime import tzinfo
from html import escape

from engine.core.quantities import pluralize
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.web.chart import (
    error_series,
    latency_series,
    render_sparkline,
    traffic_series,
)
from engine.outputs.web.exchange import Page
from engine.outputs.web.incident_page import RELOAD_S, incident_rows, status_line, view_of_row
from engine.outputs.web.layout import (
    NOT_MEASURED,
    card,
    code,
    format_latency,
    format_percent,
    format_rate,
    format_time,
    health_badge,
    incident_url,
    items,
    paragraph,
    service_link,
    table,
    text,
    timed,
)
from engine.outputs.web.map_cards import map_card, sites_card, work_card
from engine.stream.changes import with_short_paths
from engine.stream.incident_status import fleet_notices
from engine.stream.service_names import names_of
from engine.stream.service_status import host_health, service_traffic
from engine.stream.state import (
    ChangeRow,
    Health,
    HostRow,
    IncidentRow,
    ScreenState,
    ServiceRow,
)
from engine.stream.system_map import state_counts
from engine.stream.work import work_counts

MAX_CHARTED_SERVICES = 40
"""The number of services with sparklines. The others get one line each, which keeps the page small."""
_URGENCY = (Health.BROKEN, Health.WARN, Health.UNKNOWN, Health.OK)
_VERDICT_TONES = {"healthy": "ok", "unhealthy": "broken"}


def _quiet_title(state: ScreenState) -> str:
    """Return the title while no incident is open, which a muted or new failure must not hide behind."""
    for noun, rows in (("site", state.sites.values()), ("service", state.services.values())):
        if failing := sum(it.health is Health.BROKEN for it in rows):
            return f"{failing} failing {noun}{'' if failing == 1 else 's'}"
    return "No open incidents"


def overview_page(
    state: ScreenState, controls: str, zone: tzinfo | None, warning: str = "", mutes: str = ""
) -> Page:
    """Lay out the state of the whole fleet, with the most urgent things first."""
    incidents = [it for it in incident_rows(state) if not it.closed_ms]
    services = sorted(state.services.values(), key=lambda it: (_URGENCY.index(it.health), it.name))
    count = pluralize(len(incidents), "open incident")
    title = count if incidents else "Status unknown" if warning else _quiet_title(state)
    healthy = sum(it.health is Health.OK for it in services)
    facts = [f"{healthy} of {len(services)} services healthy"]
    if state.sites:
        facts.insert(0, f"Sites: {state_counts(it.health for it in state.sites.values())}")
    if work := work_counts(state):
        facts.append(f"Background work: {work}")
    if state.agents:
        agents = sum(it.health is Health.OK for it in state.agents.values())
        facts.append(f"{agents} of {len(state.agents)} agents healthy")
    facts.append(f"as of {format_time(state.at_ms, zone, '%H:%M %Z')}")
    charted = (_service(it, state) for it in services[:MAX_CHARTED_SERVICES])
    others = (
        (service_link(it.name, it.label), health_badge(it.health))
        for it in services[MAX_CHARTED_SERVICES:]
    )
    warnings = (
        paragraph(it.statement, "caution")
        + code(it.next_command)
        + paragraph(it.mute_id and f"Id for muting: {it.mute_id}", "hint")
        for it in state.unmuted_warnings
    )
    gaps = (paragraph(it.summary) + paragraph(it.remedy, "hint") for it in state.gaps.values())
    omissions = map(paragraph, state.map.omissions if state.map else ())
    notices = (capitalize_first(it, names_of(state)) for it in fleet_notices(state))
    disabled = " disabled" if warning else ""
    parts = {
        "heading": f"<h1>{title}</h1>{paragraph(' · '.join(facts), 'hint')}"
        + "".join(paragraph(it, "banner warn") for it in notices),
        "incidents": "".join(incident_card(it, state, zone) for it in incidents),
        "primary": sites_card(state)
        + work_card(state)
        + card(
            "Services",
            items(charted, "rows services") + table(("Other services", "Health"), others),
        ),
        "secondary": card("Warnings", items(warnings))
        + map_card(state)
        + card("Mutes and known problems", mutes)
        + card(
            "Hosts",
            table(
                ("Host", "CPU", "Memory", "Disk"), (_host(it, state) for it in state.hosts.values())
            ),
        )
        + card("Recent changes", change_list(state.changes.values(), zone))
        + card("Not monitored", items((*gaps, *omissions))),
        "fleet": card(
            "Automation", controls and f'<fieldset id="controls"{disabled}>{controls}</fieldset>'
        ),
    }
    return Page(title, "overview", parts, warning, reload_s=RELOAD_S)


def change_list(changes: Iterable[ChangeRow], zone: tzinfo | None) -> str:
    """Render changes with their verdicts, newest first."""

    def entry(it: ChangeRow) -> str:
        tone = _VERDICT_TONES.get(it.verdict, "unknown")
        undone = it.reverted_ms and f"undone at {format_time(it.reverted_ms, zone, '%H:%M')}"
        facts = " · ".join(str(fact) for fact in (it.author and f"by {it.author}", undone) if fact)
        body = (
            f'{text(with_short_paths(it.summary))}<p class="meta"><span class="badge {tone}">{text(it.verdict)}</span>'
            f"{text(facts)}</p>"
        )
        return timed(it.at_ms, zone, body, "%b %d %H:%M")

    return items(map(entry, sorted(changes, key=lambda it: -it.at_ms)), "timeline")


def incident_card(row: IncidentRow, state: ScreenState, zone: tzinfo | None) -> str:
    """Render an open incident as a link to its page."""
    view = view_of_row(row, state, ())
    label = "Review the fix" if row.needs_approval else "Open the incident"
    return (
        f'<a class="entry card broken" href="{incident_url(row.key)}">'
        f"{status_line(view, state.at_ms, zone)}<b>{text(view.brief.headline)}</b>"
        f'{paragraph(view.brief.impact)}<p class="go">{label} →</p></a>'
    )


def _service(row: ServiceRow, state: ScreenState) -> str:
    note, trend = row.worked_on or row.note, state.trends.get(row.name)
    name = (
        f'<div class="name">{service_link(row.name, row.label)}{health_badge(row.health)}'
        f"{f'<small>{text(note)}</small>' if note else ''}</div>"
    )
    if trend is None:
        return name
    series = (traffic_series(trend), error_series(trend), latency_series(trend))
    figures = list(traffic_figures(state, row))
    if trend.is_probe:
        rate = series[0].latest
        figures[0] = "probes", NOT_MEASURED if rate is None else series[0].describe(rate)
    return name + "".join(
        f'<div class="value">{escape(value)} <small>{label}</small>{render_sparkline(it)}</div>'
        for (label, value), it in zip(figures, series, strict=True)
    )


def traffic_figures(state: ScreenState, row: ServiceRow) -> tuple[tuple[str, str], ...]:
    """Return the label and the value of a service's current traffic, errors and latency."""
    rate, errors, latency_ms = service_traffic(state, row)
    return (
        ("traffic", NOT_MEASURED if rate is None else format_rate(rate)),
        ("errors", NOT_MEASURED if errors is None else format_percent(errors)),
        ("latency", format_latency(latency_ms)),
    )


def _host(row: HostRow, state: ScreenState) -> tuple[str, ...]:
    def usage(label: str, percent: int) -> str:
        meter = f'<meter max="100" value="{percent}" low="80" high="92" optimum="0" aria-label="{label}"></meter>'
        return f"{percent}%{meter}" if percent >= 0 else NOT_MEASURED

    note = row.note or (row.disk_mount and f"fullest disk: {row.disk_mount}")
    health = host_health(row, state)
    badge = "" if row.is_unmeasured and health is Health.UNKNOWN else health_badge(health)
    return (
        f"{text(row.name)} {badge}<small>{text(note)}</small>",
        usage("CPU", row.cpu),
        usage("Memory", row.memory),
        usage("Disk", row.disk),
    )
