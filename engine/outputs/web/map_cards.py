"""The overview's cards of the sites, the background work and the map. No I/O."""

from collections.abc import Sequence

from engine.outputs.web.layout import (
    NOT_MEASURED,
    card,
    health_badge,
    incident_number,
    incident_url,
    items,
    service_link,
    text,
)
from engine.stream.service_names import line_texts
from engine.stream.state import Health, MapLine, ScreenState, SiteRow, WorkRow
from engine.stream.system_map import (
    STATE_WORDS,
    line_status,
    site_figures,
    site_note,
    sites_in_order,
    state_counts,
    trees_in_order,
)
from engine.stream.work import WORK_FIGURES, WORK_WORDS, work_figures, work_in_order, work_note

UNFOLDED, MAX_UNFOLDED = 8, 20
"""The number of entries before the rest is folded away. Sites that are down extend it."""


def sites_card(state: ScreenState) -> str:
    """Render the sites, failing ones first, or nothing if there are none."""
    sites = sites_in_order(state)
    count = min(MAX_UNFOLDED, max(UNFOLDED, sum(it.health is Health.BROKEN for it in sites)))
    rows = [_site(state, it) for it in sites]
    label = f"More sites: {state_counts(it.health for it in sites[count:])}"
    return card("Sites", _collapsible_list(rows, count, "sites", label))


def work_card(state: ScreenState) -> str:
    """Render the workers, queues and jobs, failing ones first, or nothing if there are none."""
    rows = [_work(it, state.at_ms) for it in work_in_order(state)]
    return card(
        "Background work",
        _collapsible_list(rows, MAX_UNFOLDED, "sites", f"{len(rows) - MAX_UNFOLDED} more"),
    )


def map_card(state: ScreenState) -> str:
    """Render the map as trees, or nothing if the fleet has no sites."""
    trees = [_tree(state, it) for it in trees_in_order(state)] if state.sites else []
    return card("Map", _collapsible_list(trees, UNFOLDED, "tree", f"{len(trees) - UNFOLDED} more"))


def _collapsible_list(entries: Sequence[str], count: int, css_class: str, label: str) -> str:
    first, rest = (items(it, f"rows {css_class}") for it in (entries[:count], entries[count:]))
    return first + (rest and f"<details><summary>{label}</summary>{rest}</details>")


def _site(state: ScreenState, site: SiteRow) -> str:
    note = site_note(state, site)
    note = note and text(note)
    if key := site.incident:
        note = f'<a href="{incident_url(key)}">Incident #{text(incident_number(key))}</a> {note}'
    figures = zip(site_figures(site), ("latency", "up in 24 h", "traffic"), strict=True)
    return (
        f"<div><b>{text(site.name)}</b>{health_badge(site.health, STATE_WORDS[site.health])}</div>"
        + "".join(
            f"<p>{text(it or NOT_MEASURED)} <small>{label}</small></p>" for it, label in figures
        )
        + (note and f"<small>{note}</small>")
    )


def _work(row: WorkRow, now_ms: int) -> str:
    figures = zip(work_figures(row, now_ms), WORK_FIGURES, strict=True)
    note = " · ".join(filter(None, (row.kind, row.schedule, work_note(row))))
    return (
        f"<div><b>{text(row.label)}</b>{health_badge(row.health, WORK_WORDS[row.health])}</div>"
        + "".join(
            f"<p>{it and f'<small>{label}</small><br>{text(it)}'}</p>" for it, label in figures
        )
        + f"<small>{text(note)}</small>"
    )


def _tree(state: ScreenState, lines: Sequence[MapLine]) -> str:
    """Render a root and its descendants as nested lists."""
    html, depth = _line(state, lines[0]), 0
    for line in lines[1:]:
        html += "<ul>" if line.depth > depth else "</li></ul>" * (depth - line.depth) + "</li>"
        html += f"<li>{_line(state, line)}"
        depth = line.depth
    return html + "</li></ul>" * depth


def _line(state: ScreenState, line: MapLine) -> str:
    name, detail = line_texts(state, line)
    html = service_link(line.name, name) if line.kind == "service" else text(name)
    notes = [detail]
    if status := line_status(state, line):
        word = "" if status.is_service else status.word  # As in the list of services.
        html = f"<b>{html}</b> {health_badge(status.health, word)}"
        notes[:0] = [status.mute_label]
        if line.kind == "external" and status.health is not Health.OK:
            notes.insert(1, status.detail)  # Sites and services have their own cards.
    return f"{html} <small>{text('; '.join(filter(None, notes)))}</small>"
