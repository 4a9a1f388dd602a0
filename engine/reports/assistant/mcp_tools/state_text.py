"""Describes the state and the answers to queries for a model. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence

from engine.core.quantities import format_time_span
from engine.core.types import ChangeKind
from engine.reports.assistant.mcp_tools.moment import Moment
from engine.reports.incidents.diagnostics.wording import (
    clock_time,
    date_time,
    joined,
    number,
    series,
    when,
)
from engine.reports.incidents.postmortem.wording import describe_status
from engine.stream.briefs import IncidentBrief
from engine.stream.changes import SHORT_ID_CHARS
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import ChangeDetails, Diagnostics, RouteTraffic
from engine.stream.state import (
    NO_DATA,
    ChangeRow,
    Health,
    LinkRow,
    ScreenState,
    ServiceRow,
    TimelineEntry,
    TrendRow,
)

MAX_SERVICES = 40
MAX_CHANGES = 8
MAX_WARNINGS = 12
MAX_GAPS = 10
MAX_TIMELINE = 50
POINTS_PER_VALUE = 3
MIN_FAILING_SHARE = 0.05
_URGENCY = (Health.BROKEN, Health.WARN, Health.UNKNOWN, Health.OK)
_ANY_VALUE = re.compile(r"(?P<name>[-+ ]\s*(?:export )?[\w./ -]{1,200}?(?:=|: )).+")
_VARIABLE = re.compile(
    r"""(?P<name>[-+ ]\s*(?:- |export |ENV |[Ee]nvironment ?= ?)?["']?[A-Z][A-Z0-9_]+(?:=|: )).+"""
)
_HEADER = ("--- ", "+++ ", "@@", "(The content", "…")


def overview(moment: Moment) -> Diagnostics:
    """Return the open incidents, the services, the recent changes and what is not monitored."""
    state = moment.state
    lines = [f"Time: {date_time(state.at_ms)}. All times are UTC."]
    for row in moment.open_rows:
        opened = when(row.opened_ms, state.at_ms)
        lines.append(f"Open incident {row.key}, since {opened}: {row.title}")
        lines += [f"  {it}" for it in brief_lines(row.brief)] if row.brief else []
    if not moment.open_rows:
        lines.append("No incident is open. A fault may still exist; incidents lists past ones.")
    lines += [f"Notice: {it}" for it in state.notices]
    services = sorted(state.services.values(), key=lambda it: (_URGENCY.index(it.health), it.name))
    lines += ["Services:", *(f"  {service_line(it)}" for it in services[:MAX_SERVICES])]
    if rest := services[MAX_SERVICES:]:
        lines.append(f"  and {len(rest)} more, which topology lists")
    links = [it for it in state.links.values() if it.errors or it.health is not None]
    lines += _section("Probes and failing calls:", map(link_line, links[:MAX_SERVICES]))
    lines += _section("Hosts:", _hosts(state))
    warnings = list(state.warnings.values())[:MAX_WARNINGS]
    lines += _section(
        "Warnings of checks:",
        (f"{it.check}, since {when(it.since_ms, state.at_ms)}: {it.statement}" for it in warnings),
    )
    changes = sorted(state.changes.values(), key=lambda it: -it.at_ms)[:MAX_CHANGES]
    lines += _section("Newest changes:", (change_line(it, state.at_ms) for it in changes))
    missing = [it.summary for it in state.gaps.values()]
    missing += [
        f"The source {it.name} is not working: {it.why}"
        for it in state.sources.values()
        if it.health is Health.BROKEN
    ]
    return Diagnostics(tuple(lines), tuple(missing[:MAX_GAPS]))


def _section(heading: str, lines: Iterable[str]) -> list[str]:
    indented = [f"  {it}" for it in lines]
    return [heading, *indented] if indented else []


def _hosts(state: ScreenState) -> Iterator[str]:
    for it in state.hosts.values():
        usage = (("CPU", it.cpu), ("memory", it.memory), (f"fullest disk {it.disk_mount}", it.disk))
        measured = (f"{name} {value}%" for name, value in usage if value != NO_DATA)
        yield f"{it.name}: {joined(it.health, *measured, it.note)}"


def brief_lines(brief: IncidentBrief) -> Iterator[str]:
    """Yield what the agents have concluded about an incident. A model's opinion is left out."""
    facts = [
        ("State", brief.state),
        ("Impact", brief.impact),
        ("Cause according to the agents", brief.cause),
        *(("Evidence", it) for it in brief.evidence),
        *(("Changed", it) for it in brief.what_changed),
        *(("Fix (proposed or applied)", it.text) for it in brief.fix),
        *((f"Note by {it.author}", it.text) for it in brief.notes),
    ]
    yield from (f"{label}: {text}" for label, text in facts if text)


def timeline_lines(entries: Sequence[TimelineEntry]) -> Iterator[str]:
    """Yield a timeline in which a statement of several agents appears once."""
    first: dict[str, TimelineEntry] = {}
    for it in entries:
        first.setdefault(it.text, it)
    lines = [f"{clock_time(it.at_ms)} {it.who}: {it.text}" for it in first.values()]
    if len(lines) > MAX_TIMELINE:
        half = MAX_TIMELINE // 2
        lines[half:-half] = [f"({len(lines) - MAX_TIMELINE} entries are left out)"]
    yield from lines


def is_ok_but_failing(row: ServiceRow) -> bool:
    """Check whether a service's health, which does not depend on requests, hides failing requests."""
    return row.health is Health.OK and row.errors >= MIN_FAILING_SHARE


def service_line(row: ServiceRow) -> str:
    """Describe a service's health and traffic in one line."""
    is_counted = row.rate or row.counts_requests
    return f"{row.name}: " + joined(
        "ok only by its process and health check" if is_ok_but_failing(row) else row.health,
        row.note,
        row.worked_on,
        row.release and f"release {row.release}",
        _traffic(row) if is_counted else "requests are not measured",
        row.node_name and f"on node {row.node_name}",
    )


def _traffic(row: ServiceRow | LinkRow) -> str:
    latency = f"p95 {number(row.p95_ms)}" if row.p95_ms else f"mean {number(row.mean_ms)}"
    timed = f", {latency} ms" if row.p95_ms or row.mean_ms else ""
    return f"{number(row.rate)} requests/s, {100 * row.errors:.1f}% fail{timed}"


def link_line(row: LinkRow) -> str:
    """Describe the calls from one service to another in one line."""
    if row.health is not None:
        since = row.since_ms and f"since {clock_time(row.since_ms)}"
        latency = row.mean_ms and f"{number(row.mean_ms)} ms"
        measured = joined(f"probe {row.note or row.health}", since, latency)
    else:
        measured = _traffic(row) if row.rate else "no calls are measured"
    return f"{row.caller} -> {row.callee}: {measured}"


def topology(state: ScreenState, service: str) -> Diagnostics:
    """Return the calls between all services, or those of one service, and how each is monitored."""
    links = [it for it in state.links.values() if service in ("", it.caller, it.callee)]
    near = {service, *(name for it in links for name in (it.caller, it.callee))}
    lines = _section("Calls (caller -> dependency):", map(link_line, links))
    lines += _section(
        "Services:",
        (
            f"{it.name}: "
            + joined(
                it.health,
                it.managed_by and f"run by {it.managed_by}",
                it.node_name and f"on node {it.node_name}",
                f"observed through: {it.seen_by}" if it.seen_by else "no telemetry",
            )
            for it in state.services.values()
            if not service or it.name in near
        ),
    )
    unseen = "Only discovered and configured calls are listed. External dependencies may be absent."
    return Diagnostics(tuple(lines), (unseen,))


def trend_lines(row: TrendRow) -> Iterator[str]:
    """Yield a service's request rate, error rate and latency over the last minutes."""
    columns = (row.requests_per_minute, row.errors_permille, row.latency_ms)
    measured = [n for n, it in enumerate(zip(*columns, strict=True)) if max(it) != NO_DATA]
    count = len(row.latency_ms)
    starts = [
        it
        for it in range(count % POINTS_PER_VALUE, count, POINTS_PER_VALUE)
        if measured and it + POINTS_PER_VALUE > measured[0]
    ]

    def means(values: Sequence[int], scale: float = 1.0) -> str:
        groups = ([v for v in values[it : it + POINTS_PER_VALUE] if v != NO_DATA] for it in starts)
        return series(scale * sum(it) / len(it) if it else None for it in groups)

    step_ms = row.step_ms * POINTS_PER_VALUE
    period = f"{clock_time(row.end_ms - len(starts) * step_ms)} to {clock_time(row.end_ms)}"
    source = "probes of" if row.is_probe else "requests to"
    yield f"The {source} {row.service}, {period}, one value every {format_time_span(step_ms)}; - is no data:"
    if not row.is_probe:
        yield f"  requests per minute: {means(row.requests_per_minute)}"
    yield f"  percent failed: {means(row.errors_permille, 0.1)}"
    yield f"  mean latency in ms: {means(row.latency_ms)}"


def route_lines(service: str, routes: Sequence[RouteTraffic]) -> list[str]:
    """Return a service's routes, the failing and slow ones first."""
    return _section(
        f"Routes of {service} in the last minute:",
        (
            f"{it.route}: {number(it.rate)} requests/s, {100 * it.errors:.1f}% fail"
            + (f", p95 up to {number(it.p95_ms)} ms" if it.p95_ms is not None else "")
            for it in sorted(routes, key=lambda it: (-it.errors, -(it.p95_ms or 0)))
        ),
    )


def change_line(row: ChangeRow, now_ms: int) -> str:
    """Describe a change in one line that begins with its id."""
    undone = row.reverted_ms and f"undone {clock_time(row.reverted_ms)}"
    about = joined(row.kind, row.author and f"by {row.author}", f"verdict: {row.verdict}", undone)
    return f"{row.id[:SHORT_ID_CHARS]} at {when(row.at_ms, now_ms)}: {row.summary} ({about})"


def change_lines(details: ChangeDetails, now_ms: int) -> Diagnostics:
    """Return a change with its measurements and its diff, without values of environment variables."""
    is_environment = details.change.kind == ChangeKind.ENVIRONMENT
    diff = [_without_value(it, is_environment=is_environment) for it in details.diff]
    lines = (
        change_line(details.change, now_ms),
        *details.verdict_lines,
        *_section("Diff (a hidden or secret value with - and + has changed):", diff),
    )
    return Diagnostics(lines, () if diff else ("No diff is stored for this change.",))


def _without_value(line: str, *, is_environment: bool) -> str:
    if line.startswith(_HEADER):
        return line
    if found := (_ANY_VALUE if is_environment else _VARIABLE).fullmatch(line):
        return f"{found['name']}<hidden>"
    # Any other line of an environment may continue a value.
    is_name = line.endswith((":", "=")) or not line[1:].strip()
    return f"{line[:1]}<hidden>" if is_environment and not is_name else line


def similar_incidents(
    wanted: PastIncident, rows: Sequence[PastIncident], limit: int
) -> Iterator[str]:
    """Yield the earlier incidents with the same check, service or kind of fault, most similar first."""

    def shared(it: PastIncident) -> list[str]:
        checks = it.finding and wanted.finding and it.finding.check == wanted.finding.check
        reasons = (
            ("check", checks),
            ("suspect", it.service and it.service == wanted.service),
            ("kind of fault", it.kind and it.kind == wanted.kind),
            ("affected services", not set(it.services).isdisjoint(wanted.services)),
        )
        return [name for name, is_same in reasons if is_same]

    earlier = [it for it in rows if it.closed_ms and it.opened_ms < wanted.opened_ms]
    ranked = sorted(filter(shared, earlier), key=lambda it: (-len(shared(it)), -it.opened_ms))
    for it in ranked[:limit]:
        yield f"{it.key} at {date_time(it.opened_ms)} (same {', '.join(shared(it))}): {it.title}"
        outcome = f"{describe_status(it.shown_status)} after {format_time_span(it.ended_ms - it.opened_ms)}"
        yield f"  cause {it.cause_status}; {outcome}; {it.done}"
