"""The investigation tools: what each is for, and which queries answer it. Only the queries do I/O."""

import re
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.core.quantities import format_time_span
from engine.core.redaction import redact_example
from engine.reports.assistant.mcp_tools import arguments as takes
from engine.reports.assistant.mcp_tools import state_text
from engine.reports.assistant.mcp_tools.moment import Moment
from engine.reports.incidents.diagnostics.period import MAX_PERIOD_MS
from engine.reports.incidents.diagnostics.wording import clock_time, date_time, joined
from engine.stream import queries
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import Diagnostics, LogEntry, QueryFailed, ServiceDetails
from engine.stream.state import Health, ServiceRow

LEAD_MS = 45_000
"""How long before an incident its period begins, because a fault precedes its detection."""
DEFAULT_PERIOD_MS = 300_000
MAX_SEARCHED_SERVICES = 20
MAX_TRAFFIC_SERVICES = 8
MAX_PROXIES = 3
MAX_LOG_LINE_CHARS = 400
MAX_LOG_CHARACTERS = 10_000
LOG_PAGE = 300
MAX_REPEATS = 3
_NUMBER = re.compile(r"\d+")
_STATUS = re.compile(r"any|failed|slow|[1-5](?:xx|[0-9]{2})")
_TIME_OF_DAY = re.compile(r"([01]?[0-9]|2[0-3]):([0-5][0-9])(?::([0-5][0-9]))?")
DAY_MS = 86_400_000
MAX_SIMILAR = 8
_LEVELS = {"any": None, "warning": ("warning", "error", "critical"), "error": ("error", "critical")}


class ToolContext(NamedTuple):
    """What one call of an investigation tool may read."""

    moment: Moment
    incidents: Callable[[], Awaitable[Sequence[PastIncident]]]
    """Returns the confirmed incidents, newest first."""
    log_lines: bool


class InvestigationTool[A: takes.Arguments](msgspec.Struct, frozen=True):
    """One investigation tool. Its function raises ``QueryFailed`` with a reason for a model."""

    name: str
    description: str
    takes: type[A]
    call: Callable[[ToolContext, A], Awaitable[Diagnostics]]
    may_contain_logs: bool = False


async def _overview(context: ToolContext, _: takes.Arguments) -> Diagnostics:
    found, rows = state_text.overview(context.moment), context.moment.state.services.values()
    notes = await _proxy_notes(context.moment, rows)
    return Diagnostics((*found.lines, *notes), found.missing)


async def _proxies(moment: Moment, service: str) -> list[ServiceDetails]:
    """Return the details of the callers of ``service`` whose access logs have routes."""
    callers = [it.caller for it in moment.state.links.values() if it.callee == service]
    known = [it for it in callers if it in moment.state.services][:MAX_PROXIES]
    found = [await moment.queries.service(queries.ServiceQuery(it)) for it in known]
    return [it for it in found if it.routes]


async def _proxy_notes(moment: Moment, rows: Iterable[ServiceRow]) -> list[str]:
    """Explain for services that look healthy how a proxy's own errors count as their failures."""
    notes: list[str] = []
    for row in [*filter(state_text.is_ok_but_failing, rows)][:MAX_PROXIES]:
        notes += [
            f"If {it.service} is a proxy, the failures of {row.name} include the errors that "
            f"{it.service} itself returns, such as HTTP 502 when it cannot reach {row.name}. The "
            "tool requests has the statuses."
            for it in await _proxies(moment, row.name)
        ]
    return notes


async def _topology(context: ToolContext, given: takes.AnyService) -> Diagnostics:
    return state_text.topology(context.moment.state, context.moment.service_or_all(given.service))


async def _incident(context: ToolContext, name: str) -> PastIncident:
    """Return the named incident, or else the newest open one, or else the newest one."""
    rows = await context.incidents()
    known = {it.key for it in rows}
    rows = [*(it for it in context.moment.open_incidents if it.key not in known), *rows]
    ordered = sorted(rows, key=lambda it: bool(it.closed_ms))
    found = next((it for it in ordered if name.lstrip("#") in ("", it.key, it.number)), None)
    if found is None:
        newest = ", ".join(it.key for it in rows[:5])
        reason = f"{name!r}: no such incident; the newest are: {newest}"
        raise QueryFailed(reason if rows else "there is no incident yet")
    return found


async def _timeline(context: ToolContext, given: takes.OneIncident) -> Diagnostics:
    row, moment = await _incident(context, given.incident), context.moment
    details = await moment.queries.incident(queries.IncidentQuery(row.key))
    entries = [it for it in details.timeline if not moment.state.at_ms < it.at_ms or moment.is_live]
    ended = f"closed {date_time(row.closed_ms)}" if row.closed_ms else "still open"
    # The stored brief of a recorded incident describes its end.
    brief = next((it.brief for it in moment.open_rows if it.key == row.key), details.brief)
    lines = (
        f"{row.key}, opened {date_time(row.opened_ms)}, {ended}: {row.title}",
        *(state_text.brief_lines(brief) if brief is not None else ()),
        "Timeline:",
        *state_text.timeline_lines(entries),
    )
    return Diagnostics(lines)


async def _service(context: ToolContext, given: takes.OneService) -> Diagnostics:
    moment = context.moment
    row = moment.service(given.service)
    details = await moment.queries.service(queries.ServiceQuery(row.name))
    status = await moment.queries.diagnose(queries.StatusQuery(row.name))
    links = [it for it in moment.state.links.values() if row.name in (it.caller, it.callee)]
    lines = (
        state_text.service_line(row),
        *await _proxy_notes(moment, [row]),
        *status.lines,
        *(f"Replica {it.name}: {joined(it.health, it.note)}" for it in details.replicas),
        *(f"Finding {it.check}: {it.statement}" for it in details.findings),
        *map(state_text.link_line, links),
        *(f"An operator could request: {it.text} ({it.risk} risk)" for it in details.actions),
    )
    gaps = (it.summary for it in moment.state.gaps.values() if it.service == row.name)
    return Diagnostics(lines, (*status.missing, *filter(None, [details.note]), *gaps))


async def _checks(context: ToolContext, given: takes.ChecksArguments) -> Diagnostics:
    service = context.moment.service_or_all(given.service)
    return await context.moment.queries.diagnose(queries.ChecksQuery(service, given.run_now))


def _most_urgent(moment: Moment, names: Sequence[str], limit: int) -> tuple[list[str], list[str]]:
    """Return the first ``limit`` services, suspects and unhealthy ones first, and a note on the rest."""
    suspects = {it.suspect for it in moment.open_rows}
    ordered = sorted(
        names, key=lambda it: (it not in suspects, moment.service(it).health is Health.OK)
    )
    more = len(ordered) - limit
    return ordered[:limit], [f"{more} further services were not read. Set service."] * (more > 0)


async def _traffic(context: ToolContext, given: takes.AnyService) -> Diagnostics:
    moment, trends = context.moment, context.moment.state.trends
    measured = [it for it in trends if it in moment.state.services]
    names = [moment.service(given.service).name] if given.service else measured
    names, missing = _most_urgent(moment, names, MAX_TRAFFIC_SERVICES)
    lines: list[str] = []
    for name in names:
        details = await moment.queries.service(queries.ServiceQuery(name))
        lines += state_text.trend_lines(trends[name]) if name in trends else ()
        lines += state_text.route_lines(name, details.routes)
        if details.routes:
            continue
        proxies = await _proxies(moment, name) if name in trends else []
        for it in proxies:
            lines.append(
                f"{name} has no routes of its own. If its caller {it.service} is a proxy, the "
                f"routes of {it.service} include those of {name}."
            )
            lines += () if it.service in names else state_text.route_lines(it.service, it.routes)
        if not proxies:
            reason = details.note or "no access log of its own has had a request in the last minute"
            missing.append(f"No routes of {name} are known: {reason}.")
    if not any(it in trends for it in names):
        others = f" Traffic is measured for: {', '.join(measured)}." if measured else ""
        missing.append(f"No requests are measured here.{others}")
    return Diagnostics(tuple(lines), tuple(missing))


async def _logs(context: ToolContext, given: takes.LogsArguments) -> Diagnostics:
    moment, levels = context.moment, _LEVELS[given.level]
    names = [moment.service(given.service).name] if given.service else [*moment.state.services]
    names, missing = _most_urgent(moment, names, MAX_SEARCHED_SERVICES)
    found: list[tuple[str, LogEntry]] = []
    unread = 0
    for name in names:
        query = queries.LogQuery(name, contains=given.contains, limit=LOG_PAGE)
        try:
            page = await moment.queries.log(query)
        except QueryFailed as error:
            # A node that does not answer must not hide the lines of the others.
            if (unread := unread + 1) == len(names):
                raise
            page = queries.LogPage(empty_reason=f"not read: {error}")
        found += [(name, it) for it in page.lines if levels is None or it.level in levels]
        if page.empty_reason:
            missing.append(f"{name}: {page.empty_reason}.")
        elif len(page.lines) >= LOG_PAGE:
            missing.append(
                f"Lines of {name} before {clock_time(page.lines[0].at_ms)} are not kept."
            )
    lines: list[str] = []
    room, repeats = MAX_LOG_CHARACTERS, Counter[tuple[str, str]]()
    for name, it in sorted(found, key=lambda pair: pair[1].at_ms)[::-1]:
        text = redact_example(it.text)
        # Searching again after redaction keeps a search from revealing what was removed.
        if given.contains.casefold() not in text.casefold():
            continue
        repeats[alike := (name, _NUMBER.sub("0", text))] += 1
        if repeats[alike] > MAX_REPEATS:
            continue
        line = f"{clock_time(it.at_ms)} {name} {it.level}: {text[:MAX_LOG_LINE_CHARS]}"
        if len(lines) == given.limit or (room := room - len(line)) < 0:
            missing.append("Older matching lines are left out.")
            break
        lines.append(line)
    if skipped := sum(max(0, it - MAX_REPEATS) for it in repeats.values()):
        missing.append(f"{skipped} lines that differ from shown ones only in numbers are left out.")
    if not lines:
        missing.insert(0, "No recent line matches. log_patterns covers older lines too.")
    return Diagnostics(tuple(reversed(lines)), tuple(missing))


async def _period(context: ToolContext, given: takes.PeriodArguments) -> dict[str, Any]:
    """Return the service and the times of a ``PeriodQuery``."""
    moment = context.moment
    to_ms, from_ms = moment.state.at_ms, moment.state.at_ms - DEFAULT_PERIOD_MS
    if given.incident or moment.open_rows:
        row = await _incident(context, given.incident)
        from_ms, to_ms = row.opened_ms - LEAD_MS, min(to_ms, row.closed_ms or to_ms)
    if given.minutes:
        from_ms = to_ms - 60_000 * given.minutes
    service = moment.service_or_all(given.service)
    return {"service": service, "from_ms": max(from_ms, to_ms - MAX_PERIOD_MS), "to_ms": to_ms}


async def _log_patterns(context: ToolContext, given: takes.LogPatternsArguments) -> Diagnostics:
    query = queries.LogPatternsQuery(
        **await _period(context, given), contains=given.contains, log_lines=context.log_lines
    )
    return await context.moment.queries.diagnose(query)


async def _metrics(context: ToolContext, given: takes.MetricsArguments) -> Diagnostics:
    query = queries.MetricsQuery(**await _period(context, given), metric=given.metric)
    return await context.moment.queries.diagnose(query)


async def _traces(context: ToolContext, given: takes.PeriodArguments) -> Diagnostics:
    query = queries.TracesQuery(**await _period(context, given), log_lines=context.log_lines)
    return await context.moment.queries.diagnose(query)


async def _requests(context: ToolContext, given: takes.RequestsArguments) -> Diagnostics:
    if not _STATUS.fullmatch(status := given.status.lower() or "any"):
        raise QueryFailed(f"{status!r}: status must be any, failed, slow, or such as 5xx or 502")
    period, now_ms = await _period(context, given), context.moment.state.at_ms
    around_ms = _last_time(given.around, now_ms) if given.around else 0
    if around_ms and not period["from_ms"] <= around_ms <= period["to_ms"]:
        period["from_ms"] = around_ms - DEFAULT_PERIOD_MS
        period["to_ms"] = min(now_ms, around_ms + DEFAULT_PERIOD_MS)
    query = queries.RequestsQuery(**period, status=status, around_ms=around_ms, limit=given.limit)
    return await context.moment.queries.diagnose(query)


def _last_time(time_of_day: str, now_ms: int) -> int:
    """Return the last moment up to ``now_ms`` that had a time of day in UTC, such as ``14:03:27``."""
    if time_of_day == "now":
        return now_ms
    if (found := _TIME_OF_DAY.fullmatch(time_of_day)) is None:
        raise QueryFailed(f"{time_of_day!r}: around must be a time such as 14:03:27, or now")
    hours, minutes, seconds = map(int, found.groups("0"))
    return now_ms - (now_ms - 1_000 * (3_600 * hours + 60 * minutes + seconds)) % DAY_MS


async def _sessions(context: ToolContext, given: takes.AnyService) -> Diagnostics:
    query = queries.SessionsQuery(context.moment.service_or_all(given.service))
    return await context.moment.queries.diagnose(query)


async def _walk(context: ToolContext, given: takes.WalkArguments) -> Diagnostics:
    return await context.moment.queries.diagnose(queries.WalkQuery(given.target, context.log_lines))


async def _promql(context: ToolContext, given: takes.PromqlArguments) -> Diagnostics:
    query = queries.PromqlQuery(given.query, given.minutes, given.server)
    return await context.moment.queries.diagnose(query)


async def _changes(context: ToolContext, given: takes.ChangesArguments) -> Diagnostics:
    moment = context.moment
    query = queries.ChangesQuery(moment.service_or_all(given.service), given.limit)
    found, now_ms = (await moment.queries.changes(query)).changes, moment.state.at_ms
    lines = [state_text.change_line(it, now_ms) for it in found] or ["No change is recorded."]
    lines += [
        f"For comparison, {it.key} opened {format_time_span(now_ms - it.opened_ms)} ago."
        for it in moment.open_rows
    ]
    unseen = "Changes of data, of the network and of external systems are not recorded."
    more = ["Older changes may exist. Raise limit."] * (len(found) == given.limit)
    return Diagnostics(tuple(lines), (*more, unseen))


async def _change(context: ToolContext, given: takes.ChangeArguments) -> Diagnostics:
    moment = context.moment
    details = await moment.queries.change(queries.ChangeQuery(given.id))
    if not moment.is_live and details.change.at_ms > moment.state.at_ms:
        raise QueryFailed(f"{given.id}: no such change; changes lists the ids")
    return state_text.change_lines(details, moment.state.at_ms)


async def _processes(context: ToolContext, given: takes.ProcessesArguments) -> Diagnostics:
    moment = context.moment
    service = moment.service_or_all(given.service)
    is_saved = given.incident or (not moment.is_live and moment.open_rows)
    key = (await _incident(context, given.incident)).key if is_saved else ""
    return await moment.queries.diagnose(queries.SnapshotQuery(service, key, context.log_lines))


async def _kubernetes(context: ToolContext, given: takes.KubernetesArguments) -> Diagnostics:
    query = queries.KubernetesQuery(given.kind, given.name, given.namespace, context.log_lines)
    return await context.moment.queries.diagnose(query)


async def _similar(context: ToolContext, given: takes.OneIncident) -> Diagnostics:
    wanted, rows = await _incident(context, given.incident), await context.incidents()
    lines = tuple(state_text.similar_incidents(wanted, rows, MAX_SIMILAR))
    caution = "A similar incident may have had another cause. Verify it with current data."
    return Diagnostics(
        (*lines, caution) if lines else (f"No earlier incident is like {wanted.key}.",)
    )


LOG_TOOL = "logs"
"""The tool that is not offered at all if log lines are switched off."""
TOOLS: Sequence[InvestigationTool[Any]] = (
    InvestigationTool(
        "overview",
        "Start here. Get the open incidents with the monitor's own diagnosis, each service's "
        "health, host usage, warnings, the newest changes and what is not monitored. A "
        "suspected cause is only a guess, and a failing service is often the victim of a "
        "dependency: check it with the other tools.",
        *(takes.Arguments, _overview, True),
    ),
    InvestigationTool(
        "log_patterns",
        "Find what the services began or stopped logging. Groups all log lines of the incident's "
        "period by pattern, compares them with the time before, and lists new errors first, with "
        "a real example and stack trace if one is kept. Usually the quickest way to an unknown "
        "cause. Call it without a service first.",
        *(takes.LogPatternsArguments, _log_patterns, True),
    ),
    InvestigationTool(
        "changes",
        "List what changed, newest first: releases, configuration files, environment variables, "
        "packages, schemas, certificates and Kubernetes objects. A change shortly before an "
        "incident is a prime suspect, even if it belongs to another service. Read it with change.",
        *(takes.ChangesArguments, _changes),
    ),
    InvestigationTool(
        "change",
        "Get one change's diff or commits, and the errors and latency before and after it.",
        *(takes.ChangeArguments, _change),
    ),
    InvestigationTool(
        "checks",
        "Get the findings of direct checks: disks, memory, CPU, certificates, database locks, "
        "connections and slow queries, caches, queues and failing routes. Also lists which checks "
        "ran and found nothing, which rules causes out, and which could not run.",
        *(takes.ChecksArguments, _checks),
    ),
    InvestigationTool(
        "service",
        "Get one service's state from its orchestrator: whether it runs, exit codes, restarts, "
        "who started or stopped it, releases, resource limits, replicas, and what it waits for.",
        *(takes.OneService, _service),
    ),
    InvestigationTool(
        "processes",
        "See what a service's processes are doing: their state, the addresses that they are "
        "connected to or waiting for, their open descriptors by type, their sockets by state and "
        "peer, and the programs that use the most CPU, memory and disk on the machine. Has stack "
        "traces only for Python, Java and PHP-FPM, not for Node.js or Go. Use it when a service "
        "hangs, leaks or is slow and logs nothing.",
        *(takes.ProcessesArguments, _processes, True),
    ),
    InvestigationTool(
        "traffic",
        "Get the request rate, failures and latency of the last 15 minutes, and of each route in "
        "the last minute. Shows when a problem began, whether load rose, and whether one route "
        "or all are affected.",
        *(takes.AnyService, _traffic),
    ),
    InvestigationTool(
        "requests",
        "List single requests from the access logs: time, method, masked route, status, duration "
        "and upstream. By default, shows the first failed or slow requests of the incident's "
        "period and those just before them. Use it to find which request came first.",
        *(takes.RequestsArguments, _requests),
    ),
    InvestigationTool(
        "walk",
        "Follow a failing request hop by hop: DNS, TLS, the proxy, the upstream socket, the "
        "application and its dependencies. Tests each connection and each path in an error as the "
        "service's user, and the firewall. Use it first when a site or a route fails.",
        *(takes.WalkArguments, _walk, True),
    ),
    InvestigationTool(
        "sessions",
        "List the current sessions of a PostgreSQL, MySQL or MariaDB service, grouped by client: "
        "state, age, what each waits for or blocks, and its statement without values. Use it for "
        "used-up connection pools, leaked transactions, locks and slow queries.",
        *(takes.AnyService, _sessions),
    ),
    InvestigationTool(
        "metrics",
        "Find the metrics that changed in the incident's period, most changed first: CPU, memory, "
        "threads and open files of each service, and the metrics that services send. For a slow "
        "leak, set metric and more minutes.",
        *(takes.MetricsArguments, _metrics),
    ),
    InvestigationTool(
        LOG_TOOL,
        "Read or search the newest real log lines, oldest first, with secrets removed. About 300 "
        "lines of each service are kept. Use it for the paths, hosts and numbers that "
        "log_patterns masks.",
        *(takes.LogsArguments, _logs, True),
    ),
    InvestigationTool(
        "topology",
        "Get which service calls which, the failures and latency of those calls, and how each "
        "service is run and observed.",
        *(takes.AnyService, _topology),
    ),
    InvestigationTool(
        "traces",
        "Compare traced operations and outgoing calls with the time before the incident: rate, "
        "failures and duration. Has data only if the services send OpenTelemetry traces.",
        *(takes.PeriodArguments, _traces, True),
    ),
    InvestigationTool(
        "promql",
        "Run a PromQL range query up to now, if a Prometheus server is configured. Returns up to "
        '30 series. To find metric names, query: count by (__name__) ({__name__=~".*word.*"})',
        *(takes.PromqlArguments, _promql),
    ),
    InvestigationTool(
        "kubernetes",
        "List the objects or events of a monitored Kubernetes namespace, unhealthy ones first, or "
        "get one object's spec and status by its name. Secrets cannot be read. The values of "
        "environment variables, arguments, annotations and ConfigMaps are hidden.",
        *(takes.KubernetesArguments, _kubernetes, True),
    ),
    InvestigationTool(
        "timeline",
        "Get one incident's diagnosis and timeline: the first symptoms in order, and the fixes "
        "that were tried, with their outcomes.",
        *(takes.OneIncident, _timeline, True),
    ),
    InvestigationTool(
        "similar_incidents",
        "List earlier incidents that resemble an incident, with their causes and what ended them.",
        *(takes.OneIncident, _similar),
    ),
)
