"""Reports which services have no telemetry at the moment, and why. No I/O.

A source that was never configured is not an error. But the user must be able to tell whether a
service's row is empty for lack of data or because the service is healthy.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec.structs import replace

from engine.core.limitation import Limitation
from engine.core.types import DropReason, InstanceId, RestartService, ServiceName
from engine.observe.changes.model import ChangeReport
from engine.observe.checks.model import CheckReport
from engine.observe.checks.traffic.findings import ROUTE_ERRORS
from engine.observe.fleet.manifest import ServiceSpec
from engine.observe.telemetry.shedding import OVERLOAD_MESSAGE
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.telemetry.source_register import SourceRegister, SourceState
from engine.remediation.resources.bindings import Binding, supports
from engine.stream.labels import source_label
from engine.stream.state import CHECK_SOURCE_PREFIX, Health, ServiceRow, SourceRow

RECENT_DATA_MS = 8_000
LOGS_WINDOW_MS = 120_000
ROUND_TO_MS = 5_000
"""A source's last-seen time is rounded down to this, so that rows do not change on every refresh."""
MAX_SILENT_SOURCES = 2
"""Maximum number of silent sources named in notices. The rest are only counted."""
MAX_UNAVAILABLE_CHECKS = 64
MAX_NAMED_SERVICES = 3
"""Maximum number of services named in a notice. The rest are only counted."""


def blind_spots(window: SlidingWindow, bound: Collection[str], now_ms: int) -> list[str]:
    """Return notices that explain why some services' state is unknown. Empty if all states are known.

    The caller passes the services that the settings link to a container, process or other resource.
    """
    if window.cadence.status_ms:
        return ["the engine's telemetry is stale"] if _has_gone_blind(window, now_ms) else []
    unknown = [it for it in window.manifest.service if not window.knows_status(it.name, now_ms)]
    never = [it for it in unknown if it.name not in bound and not it.node]
    # Right after startup, no status has arrived yet.
    awaited = window.watched_ms(now_ms) >= RECENT_DATA_MS
    silent = [it for it in unknown if it.name in bound and not it.node and awaited]
    # A cloud's collector reports the reason itself.
    silent = [it for it in silent if it.name not in window.checks.delayed]
    found = []
    if never:
        found.append(f"no status for {name_services(never)}: no orchestrator is configured")
    away = [it for it in unknown if it.node and awaited]
    for node in dict.fromkeys(it.node for it in away):
        here = [it for it in away if it.node == node]
        found.append(f"no status for {name_services(here)}: node {node} is unreachable")
    if silent:
        found.append(f"no status for {name_services(silent)}: the orchestrator is not responding")
    return found


def with_coverage(
    rows: Mapping[str, ServiceRow],
    window: SlidingWindow,
    resources: Mapping[str, Binding],
    now_ms: int,
) -> dict[str, ServiceRow]:
    """Add to each service's UI row which kinds of telemetry cover the service and what can restart it.

    In the demo, the rows are returned unchanged.
    """
    if window.cadence.status_ms:
        return dict(rows)
    in_calls = _in_calls(window, now_ms)
    return {
        name: replace(
            row,
            seen_by=""
            if row.node_name and row.health is Health.UNKNOWN
            else ", ".join(active_signals(window, ServiceName(name), now_ms, in_calls)),
            managed_by=_node_executor(row)
            or (_restart_tool(resources[name]) if name in resources else ""),
        )
        for name, row in rows.items()
    }


def _node_executor(row: ServiceRow) -> str:
    return f"executor on {row.node_name}" if row.node_name else ""


def _in_calls(window: SlidingWindow, now_ms: int) -> frozenset[str]:
    """Return the services that are the caller or callee of a call with recent telemetry."""
    linked = (it for link in window.links if window.is_link_current(link, now_ms) for it in link)
    return frozenset(linked) | _in_access_logs(window, now_ms)


def _in_access_logs(window: SlidingWindow, now_ms: int) -> set[str]:
    """Return the proxies and upstreams for which an access log has recently counted requests."""
    steps = window.checks.requests.since(now_ms - RECENT_DATA_MS)
    return {name for it in steps for name in (it.service, it.upstream) if name}


def active_signals(
    window: SlidingWindow,
    service: ServiceName,
    now_ms: int,
    in_calls: Collection[str] | None = None,
) -> list[str]:
    """Return the kinds of telemetry that currently cover ``service`` and would reveal a failure.

    ``in_calls`` is the set of services with recent call telemetry, if the caller has already computed it.
    """
    if in_calls is None:
        in_calls = _in_calls(window, now_ms)
    found = {
        "status": window.knows_status(service, now_ms),
        "health": bool(window.answers(service, now_ms - RECENT_DATA_MS, now_ms)),
        "calls": service in in_calls,
        "logs": window.logged_ms(service) >= now_ms - LOGS_WINDOW_MS,
        "alerts": bool(window.alerts(service)),
    }
    return [sign for sign, is_there in found.items() if is_there]


def source_rows(register: SourceRegister, now_ms: int) -> dict[str, SourceRow]:
    """Return a UI row for each telemetry source."""
    return {
        it.name: SourceRow(
            it.name,
            _health_of(it),
            it.spoke_ms // ROUND_TO_MS * ROUND_TO_MS,
            it.taken,
            it.left_out,
            it.why,
            it.unread,
            it.setting,
            drop_reason=it.drop_reason,
        )
        for it in register.states(now_ms)
    }


def unavailable_check_rows(reports: Iterable[CheckReport]) -> dict[str, SourceRow]:
    """Return a UI row for each collector that cannot run, with the reason and the missing permission."""
    rows = {}
    for report in reports:
        for it in (it for it in report.collectors if it.error and not it.is_unsupported):
            name = f"{CHECK_SOURCE_PREFIX}{it.name}"
            is_named = it.service.lower() in name.lower().split()
            name += f" of {it.service}" if it.service and not is_named else ""
            name += f" on {report.node}" if report.node else ""
            needs = f"; needs {it.permission}" if it.permission else ""
            why = f"cannot run: {it.error.rstrip('.')}{needs}"
            is_log = it.service and ROUTE_ERRORS.id in it.checks and not it.is_omission
            uncounted = (it.service, it.problem) if is_log else ()
            rows[name] = SourceRow(name, Health.WARN, 0, 0, 0, why, uncounted=uncounted)
    return dict(list(rows.items())[:MAX_UNAVAILABLE_CHECKS])


def unseen_change_rows(reports: Iterable[ChangeReport]) -> dict[str, SourceRow]:
    """Return a UI row for each thing whose changes a machine cannot see."""
    return {
        name: SourceRow(name, Health.WARN, 0, 0, 0, f"limited: {it.text.rstrip('.')}")
        for name, it in unseen_changes(reports).items()
    }


def unseen_changes(reports: Iterable[ChangeReport]) -> dict[str, Limitation]:
    """Return why a machine cannot see some changes, by the name of the UI row."""
    rows = {}
    for report in reports:
        for number, limitation in enumerate(report.limitations, 1):
            name = f"{CHECK_SOURCE_PREFIX}changes" + (f" on {report.node}" if report.node else "")
            name += f" ({number})" if len(report.limitations) > 1 else ""
            rows[name] = limitation
    return dict(list(rows.items())[:MAX_UNAVAILABLE_CHECKS])


def silent_sources(rows: Mapping[str, SourceRow]) -> list[str]:
    """Return UI notices about telemetry sources that have gone silent or drop data due to overload."""
    if any(
        row.health is Health.WARN and row.drop_reason == DropReason.OVERLOAD
        for row in rows.values()
    ):
        return [
            f"telemetry is being dropped: {OVERLOAD_MESSAGE}; no alerts are dropped",
            *_silent(rows),
        ]
    return _silent(rows)


def _silent(rows: Mapping[str, SourceRow]) -> list[str]:
    silent = [row for row in rows.values() if row.health is Health.BROKEN]
    found = [
        f"no data from {source_label(row.name)}: {row.why}" for row in silent[:MAX_SILENT_SOURCES]
    ]
    more = len(silent) - MAX_SILENT_SOURCES
    return [*found, f"no data from {more} more sources"] if more > 0 else found


def _health_of(source: SourceState) -> Health:
    if source.speaks is None:
        return Health.WARN if source.loses else Health.UNKNOWN
    if not source.speaks:
        return Health.BROKEN
    return Health.WARN if source.loses or source.warns else Health.OK


def _restart_tool(binding: Binding) -> str:
    """Return the type of tool, such as Docker or systemd, that the settings name for restarting a service.

    Return an empty string if the service is only monitored.
    """
    restart = RestartService(ServiceName(""), InstanceId(0, 0, ""))
    return str(binding.__struct_config__.tag) if supports(binding, restart) else ""


def _has_gone_blind(window: SlidingWindow, now_ms: int) -> bool:
    """Check whether telemetry arrived earlier and has now stopped."""
    return bool(window.watched_ms(now_ms)) and window.is_stale(now_ms)


def name_services(services: Sequence[ServiceSpec]) -> str:
    """Return the first few names of ``services``, followed by the number of the others."""
    names = ", ".join(service.name for service in services[:MAX_NAMED_SERVICES])
    more = len(services) - MAX_NAMED_SERVICES
    return f"{names} and {more} more" if more > 0 else names
