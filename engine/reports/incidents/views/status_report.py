"""The output of ``status``, as text and as JSON. No I/O."""

from collections.abc import Iterable, Iterator
from enum import IntEnum

from engine.core.installation import COMMAND
from engine.core.types import MuteOrigin
from engine.observe.topology.tree import line_text
from engine.stream.incident_status import duration_label, state_label
from engine.stream.labels import status_label
from engine.stream.mutes import describe_mute, labelled_mute
from engine.stream.service_names import line_texts
from engine.stream.state import Health, IncidentRow, MapLine, MapRow, ScreenState, WorkRow
from engine.stream.system_map import (
    SERVICE_WORDS,
    MapStatus,
    line_status,
    site_figures,
    site_status,
    sites_in_order,
    state_counts,
    status_of,
)
from engine.stream.work import (
    WORK_FIGURES,
    WORK_WORDS,
    work_counts,
    work_figures,
    work_in_order,
    work_note,
)

_SYMBOLS = {Health.OK: "✓", Health.WARN: "▲", Health.BROKEN: "✗", Health.UNKNOWN: "?"}


class FleetStatus(IntEnum):
    """The overall result. The values are exit codes, with the meanings of a Nagios plugin's."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


def fleet_status(state: ScreenState) -> FleetStatus:
    """Return the overall result. A mute lowers a failure to a warning, and never to OK."""
    services = _healths(status_of(state, "service", it) for it in state.services)
    sites = _healths(site_status(state, it) for it in state.sites.values())
    if Health.BROKEN in services | sites or any(
        not _is_muted(state, it) for it in _incidents(state)
    ):
        return FleetStatus.CRITICAL
    is_stale = (state.map or MapRow()).stale or any(it.is_stale for it in state.sites.values())
    if is_stale or Health.UNKNOWN in services or state.swarm is None:
        return FleetStatus.UNKNOWN
    is_waiting = any(it.health is Health.BROKEN for it in state.externals.values())
    is_unaccepted = any(it.origin == MuteOrigin.KNOWN_PROBLEM for it in state.mutes.values())
    needs_attention = is_waiting or is_unaccepted or state.unmuted_warnings or _incidents(state)
    if Health.WARN in services | sites or needs_attention or not state.swarm.ready:
        return FleetStatus.WARNING
    return FleetStatus.OK


def status_lines(state: ScreenState) -> Iterator[str]:
    """Yield a summary, the map with its health, what needs attention, and what is not known."""
    system_map, incidents = state.map or MapRow(), _incidents(state)
    counts = {
        "Sites": state_counts(it.health for it in state.sites.values()),
        "Services": state_counts((it.health for it in state.services.values()), SERVICE_WORDS),
        "Background work": work_counts(state),
        "Open incidents": str(len(incidents)),
        "Warnings": len(state.unmuted_warnings),
        "Muted or known": len(state.mutes),
    }
    yield " ".join(
        (f"{fleet_status(state).name}.", *(f"{key}: {it}." for key, it in counts.items() if it))
    )
    yield from (f"{it} Run: {COMMAND} doctor" for it in system_map.stale)
    if state.swarm is not None and not state.swarm.ready:
        yield "The agents have no quorum, so no incident can open."
    if state.swarm is not None and state.swarm.frozen:
        yield f"Automation is frozen, so no fix runs. Run: {COMMAND} unfreeze"
    yield ""
    for line in system_map.lines:
        name, detail = line_texts(state, line)
        yield line.branch + line_text(name, _state_text(state, line), detail)
    sections = {
        "background work": [_work_line(it, state.at_ms) for it in work_in_order(state)],
        "mutes and known problems": [
            f"{labelled_mute(it, state).statement} ({describe_mute(it)})"
            for it in state.mutes.values()
        ],
        "open incidents": [line for it in incidents for line in _incident_lines(state, it)],
        "warnings": [
            it.statement + (it.mute_id and f" (id {it.mute_id})") for it in state.unmuted_warnings
        ],
        "notices": list(state.notices),
        "left out": list(system_map.omissions),
        "not checked": [f"{it.unchecked or it.summary}. {it.remedy}" for it in state.gaps.values()],
    }
    for title, lines in sections.items():
        if lines:
            yield from ("", f"{title}:", *(f"  {line_text(it)}" for it in lines))


def status_object(state: ScreenState, error: str = "") -> dict[str, object]:
    """Return the value that ``--json`` prints. It has the same keys if the engine does not respond."""
    system_map = state.map or MapRow()

    def entry(kind: str, name: str) -> dict[str, object]:
        it = status_of(state, kind, name)
        return {"name": name, "state": it.word, "detail": it.detail, "is_muted": bool(it.mute)}

    figures = ("latency_ms", "availability_permille", "requests", "failed")
    columns = ("is_stale", "since_ms", *figures, "incident", "proxy", "backends", "node")
    return {
        "status": fleet_status(state).name.lower(),
        "error": error,
        "at_ms": state.at_ms,
        "stale": system_map.stale,
        "is_frozen": state.swarm is not None and state.swarm.frozen,
        "sites": [
            entry("site", it.name) | {key: getattr(it, key) for key in columns}
            for it in sites_in_order(state)
        ],
        "services": [
            entry("service", name)
            | {"service": it.service or name, "node": it.node, "role": it.role}
            for name, it in sorted(state.services.items())
        ],
        "externals": [entry("external", it) for it in sorted(state.externals)],
        "work": [
            {key: getattr(it, key) for key in it.__struct_fields__ if key != "health"}
            | {"state": WORK_WORDS[it.health]}
            for _, it in sorted(state.work.items())
        ],
        "tree": [
            {"depth": it.depth, "kind": it.kind, "name": it.name, "detail": it.detail}
            for it in system_map.lines
        ],
        "connections": [
            {"caller": caller, "callee": callee} for caller, callee in system_map.connections
        ],
        "mutes": list(state.mutes.values()),
        "incidents": [
            {
                "key": it.key,
                "headline": _headline(it),
                "status": status_label(it.status),
                "opened_ms": it.opened_ms,
                "needs_approval": it.needs_approval,
                "is_muted": _is_muted(state, it),
            }
            for it in _incidents(state)
        ],
        "warnings": state.unmuted_warnings,
        "notices": state.notices,
        "left_out": system_map.omissions,
        "not_checked": list(state.gaps.values()),
    }


def _healths(statuses: Iterable[MapStatus]) -> set[Health]:
    """Return how the statuses count for the overall result."""
    healths = set()
    for status in statuses:
        if status.mute is None:
            healths.add(status.health)
        elif status.health in (Health.BROKEN, Health.WARN):
            healths.add(Health.WARN)
    return healths


def _state_text(state: ScreenState, line: MapLine) -> str:
    if (status := line_status(state, line)) is None:
        return ""
    parts = [f"{_SYMBOLS[status.health]} {status.text}"]
    if line.kind == "site" and (site := state.sites.get(line.name)):
        latency, availability, traffic = site_figures(site)
        parts += [latency, availability and f"{availability} available", traffic]
    return ", ".join(filter(None, parts))


def _work_line(row: WorkRow, now_ms: int) -> str:
    figures = zip(WORK_FIGURES, work_figures(row, now_ms), strict=True)
    status = (
        f"{_SYMBOLS[row.health]} {WORK_WORDS[row.health]}",
        *(f"{name} {it}" for name, it in figures if it),
    )
    return line_text(f"{row.kind} {row.label}", ", ".join(status), work_note(row))


def _incidents(state: ScreenState) -> list[IncidentRow]:
    rows = (it for it in (state.incident, *state.beside.values()) if it and not it.closed_ms)
    return sorted(rows, key=lambda it: it.opened_ms)


def _is_muted(state: ScreenState, incident: IncidentRow) -> bool:
    return any(incident.key in it.incidents for it in state.mutes.values())


def _headline(incident: IncidentRow) -> str:
    return incident.brief.headline if incident.brief else incident.title


def _incident_lines(state: ScreenState, incident: IncidentRow) -> Iterator[str]:
    number = incident.key.rpartition("#")[2]
    stage = incident.brief.state if incident.brief else state_label(incident.status)
    muted = ", muted" if _is_muted(state, incident) else ""
    age = duration_label(incident, state.at_ms)
    yield f"#{number} {_headline(incident)}"
    yield f"   {stage}{muted}, open for {age}. Run: {COMMAND} incident show {number}"
