"""Formatting of discovery results for the terminal. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from engine.config.discovery.capabilities import binding_of, supported_actions
from engine.config.discovery.prometheus_metrics import Metrics
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.discovered import (
    DiscoveredCall,
    DiscoveredEntryPoint,
    DiscoveredService,
    DiscoveryResult,
    kind_of,
)
from engine.observe.topology.health import SiteHealth
from engine.observe.topology.model import Omission, SystemMap
from engine.observe.topology.tree import omission_lines, tree_lines, tree_of

HEAD = ("service", "runs in", "state", "monitored by", "fixes", "missing")
GAP = "  "
_UNSEEN = (
    "to detect hangs, set a URL that is reachable from here in [probe], or run the "
    "engine next to the service (--install)"
)

_NO_CALLS = (
    "no calls between these services were found, so finding the root cause may be slow "
    "or impossible. In the settings file, list each service's dependencies: calls = "
    '["NAME"]'
)


def tool_status_lines(discovery: DiscoveryResult) -> Iterator[str]:
    """Yield the line that shows what discovery found in one tool, such as Docker.

    If there is a problem, a second line gives the command that fixes it.
    """
    yield f"{'✓' if discovery.answered else '○'} {discovery.tool:<12}{discovery.summary}"
    if discovery.fix:
        yield f"  {'':<12}{discovery.fix}"


def table_lines(services: Sequence[DiscoveredService], metrics: Metrics) -> Iterator[str]:
    """Yield a table with one line per service, and below it what can be undone for each service."""
    rows = [HEAD, *(_row(it, metrics) for it in services)]
    widths = [max(len(row[at]) for row in rows) for at in range(len(HEAD))]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        yield GAP.join(cells).rstrip()
    if undoable := [it for it in services if it.undoable]:
        yield from ("", "harmful changes to these can be undone:")
        for it in undoable:
            yield f"{GAP}{it.name.ljust(widths[0])}{GAP}{', '.join(it.undoable)}"


def _row(service: DiscoveredService, metrics: Metrics) -> tuple[str, ...]:
    can = () if service.job else supported_actions(service.resource)
    is_process = service.resource.get("type") == "process"
    is_counted = service.name in metrics.services
    seen = {
        "status": bool(can) or is_process or (service.job and bool(service.resource)),
        "port": service.health.startswith("tcp://"),
        "health endpoint": service.health.startswith("http"),
        "health check": service.has_health_check,
        "log": bool(service.log) or _has_orchestrator_log(service),
        "metrics": is_counted,
    }
    missing = [*service.missing]
    is_checked = service.health or service.has_health_check
    if not (is_checked or service.job) and not kind_of(service.program)[1]:
        is_untried = service.ports and not service.web_ports
        missing.append("health endpoint" + (" (no known HTTP port)" if is_untried else ""))
    if not (can or service.job or is_process):
        missing.append("status, restart")
    return (
        service.name,
        service.location,
        service.state or "running",
        ", ".join(name for name, is_there in seen.items() if is_there) or "nothing yet",
        ", ".join(can) or ("none (job)" if service.job else "monitored only"),
        ", ".join(missing),
    )


def _has_orchestrator_log(service: DiscoveredService) -> bool:
    """Check whether the engine reads the log of ``service`` from its orchestrator."""
    binding = binding_of(service.resource) if service.resource else None
    is_missing = any(it.startswith("log ") for it in service.missing)
    return isinstance(binding, OrchestratorBinding) and binding.keeps_log and not is_missing


def calls_lines(
    calls: Iterable[DiscoveredCall], services: Sequence[DiscoveredService] = ()
) -> Iterator[str]:
    """Yield one line per calling service, listing what it calls and how that was discovered.

    If there are several services but no calls, yield a hint on how to declare them.
    """
    by_caller: dict[str, list[str]] = {}
    for call in calls:
        by_caller.setdefault(call.caller, []).append(f"{call.callee} ({call.known_by.in_words})")
    for caller, callees in by_caller.items():
        yield f"{caller} calls {', '.join(callees)}"
    if not by_caller and len(services) > 1:
        yield _NO_CALLS


def map_lines(
    system_map: SystemMap, sites: Iterable[SiteHealth], omissions: Iterable[Omission]
) -> Iterator[str]:
    """Yield the map as a tree, followed by what was left out and why."""
    states = {it.name: f"{it.state}: {it.detail}" for it in sites}
    if system_map.sites or system_map.connections:
        yield from tree_lines(
            tree_of(system_map), lambda it: states.get(it.name, "") if it.kind == "site" else ""
        )
        if any(it.startswith("unknown: HTTP") for it in states.values()):
            yield "to probe a page that needs no login, set its path in [[checks.site]] (docs/how-to/map.md)"
        yield ""
    if lines := list(omission_lines((*omissions, *system_map.omissions))):
        yield from ("left out:", *(GAP + it for it in lines), "")


def probe_lines(entry_point: DiscoveredEntryPoint | None) -> Iterator[str]:
    """Yield a description of the probe target, or instructions if none was found."""
    yield from _address_lines(entry_point)
    if entry_point is None:
        return
    if entry_point.ca_file:
        yield (
            "the site's certificate is verified with the private certificate authority in "
            f"{entry_point.ca_file}"
        )
    if not entry_point.verify_tls:
        yield (
            "the site's certificate cannot be verified on this machine, so only its "
            "dates are checked. To verify it, replace verify_tls with ca_file in [probe]."
        )
    if entry_point.warning:
        yield f"warning: {entry_point.warning}"


def _address_lines(entry_point: DiscoveredEntryPoint | None) -> Iterator[str]:
    if entry_point is None:
        yield "no user-facing URL was found. Add one to [probe], or hangs may go undetected"
        return
    named = f" (as {entry_point.host})" if entry_point.host else ""
    if not entry_point.service:
        what = entry_point.url or "a Prometheus query"
        yield f"[probe] monitors {what}{named}"
        return
    if entry_point.is_reached:
        who = (
            "[probe] monitors"
            if entry_point.is_page
            else "no web page was found, so [probe] monitors the API at"
        )
        yield f"{who} {entry_point.url}{named}, which {entry_point.service} serves"
    elif entry_point.url == entry_point.internal_url:
        yield f"{entry_point.service} is reachable only inside its cluster, at {entry_point.url}: {_UNSEEN}"
    else:
        yield (
            f"{entry_point.service} serves {entry_point.url}{named}, but does not respond to this "
            f"machine: {_UNSEEN}"
        )
