"""Builds the UI rows of the map, its sites and its external dependencies. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice

from msgspec.structs import replace

from engine.agents.symptoms.external_faults import LoggedFault
from engine.observe.checks.model import CheckFinding, CheckReport
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.sites.history import KNOWN_PROBLEM_INTERVAL_MS, MAX_GAP_MS
from engine.observe.checks.store_roles import Role
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.check_results import REPORT_STALE_MS
from engine.observe.topology.builder import is_external, known_connections
from engine.observe.topology.health import Availability, ExternalHealth, SiteHealth
from engine.observe.topology.model import DISCOVERY_SUBJECT, Service, Site, SystemMap
from engine.observe.topology.nodes import combined
from engine.observe.topology.tree import branches, omission_lines, tree_of
from engine.outputs.summary.findings import failing_sites
from engine.outputs.summary.phrases import describe_external_fault
from engine.reports.incidents.views.work import work_rows
from engine.stream.findings import FindingsByIncident
from engine.stream.service_status import with_service_status
from engine.stream.state import (
    ExternalRow,
    Health,
    MapLine,
    MapRow,
    NodeRole,
    ScreenState,
    ServiceRow,
    SiteRow,
    WorkRow,
)
from engine.stream.system_map import STATE_WORDS

REFRESH_MS = 1_000
MAX_ROWS, MAX_LINES, MAX_OMISSIONS = 1_000, 3_000, 64
_HEALTH = {
    Availability.UP: Health.OK,
    Availability.DOWN: Health.BROKEN,
    Availability.UNKNOWN: Health.UNKNOWN,
}
_STALE = "the check results are stale"


class MapView:
    """The map of all machines with its health. Unchanged parts stay the same objects."""

    def __init__(self) -> None:
        self._built_ms = -REFRESH_MS
        self._arrivals: dict[str, tuple[int, int]] = {}
        """By node, the time in its newest report, and when that arrived. Its clock may differ."""
        self._maps: dict[str, SystemMap] = {}
        """By node. A map outlasts a restart of the actuator, whose first reports have none."""
        self._inputs: object = None
        self._map = MapRow()
        self._outer: set[tuple[str, str]] = set()
        """The node and name of each site that is not behind another machine's site."""
        self._sites: dict[str, SiteRow] = {}
        self._externals: dict[str, ExternalRow] = {}
        self._work: dict[str, WorkRow] = {}

    def in_state(
        self,
        state: ScreenState,
        manifest: Manifest,
        reports: Mapping[str, CheckReport],
        findings: FindingsByIncident,
        *,
        has_checks: bool = True,
        logged: Callable[[], Mapping[str, LoggedFault]] = dict[str, LoggedFault],
    ) -> ScreenState:
        """Return ``state`` with the map, and with each service's final status, which depends on the map.

        ``has_checks`` is False if no check reports are expected from the engine's machine.
        ``logged`` returns the faults of external dependencies that their callers log.
        """
        if not 0 <= state.at_ms - self._built_ms < REFRESH_MS:
            self._built_ms = state.at_ms
            nodes = [it.name for it in state.nodes.values() if it.role is NodeRole.NODE]
            known = {it: reports[it] for it in ("", *nodes) if it in reports}
            current = self._current(known, state.at_ms)
            self._update_map(manifest, known)
            self._update_health(current, _incidents_by_site(state, findings), logged())
            rows = sorted(work_rows(known, current), key=lambda it: it.is_packaged)
            if (work := {it.key: it for it in rows[:MAX_ROWS]}) != self._work:
                self._work = work
            stale = tuple(_why_stale(["", *nodes] if has_checks else nodes, known, current))
            if stale != self._map.stale:
                self._map = replace(self._map, stale=stale)
        services = _with_roles(state.services, reports)
        return with_service_status(
            replace(
                state,
                map=self._map,
                sites=self._sites,
                externals=self._externals,
                work=self._work,
                services=services,
            )
        )

    def _current(self, reports: Mapping[str, CheckReport], now_ms: int) -> dict[str, CheckReport]:
        before = self._arrivals
        self._arrivals = {
            node: before[node]
            if node in before and before[node][0] == it.at_ms
            else (it.at_ms, now_ms)
            for node, it in reports.items()
        }
        return {
            node: it
            for node, it in reports.items()
            if now_ms - self._arrivals[node][1] <= REPORT_STALE_MS
        }

    def _update_map(self, manifest: Manifest, reports: Mapping[str, CheckReport]) -> None:
        self._maps = {
            node: found
            for node, it in reports.items()
            if (found := it.system_map or self._maps.get(node))
        }
        if (manifest, self._maps) != self._inputs:
            self._inputs = manifest, self._maps
            whole = combined([_declared_map(manifest), *self._maps.values()])
            self._map, self._outer = _map_row(whole), {(it.node, it.name) for it in whole.sites}

    def _update_health(
        self,
        current: Mapping[str, CheckReport],
        incidents: Mapping[str, str],
        logged: Mapping[str, LoggedFault],
    ) -> None:
        maps = [(it, current.get(node)) for node, it in self._maps.items()]
        rows = (row for it in maps for row in _site_rows(*it, incidents))
        sites = _worst_by_name(it for it in rows if (it.node, it.name) in self._outer)
        externals = _worst_by_name(row for it in maps for row in _external_rows(*it, logged))
        if (sites, externals) != (self._sites, self._externals):
            self._sites, self._externals = sites, externals


def _declared_map(manifest: Manifest) -> SystemMap:
    """Return what the manifest knows, which is all that a fleet without a machine's map has."""
    calls = (it for it in manifest.call if manifest.spec(it.caller) is not None)
    return SystemMap(
        services=tuple(
            Service(it.name, it.kind, bool(it.job), node=it.node) for it in manifest.service
        ),
        connections=tuple(known_connections((it.caller, it.callee, it.known_by) for it in calls)),
    )


def _map_row(system_map: SystemMap) -> MapRow:
    lines = [
        MapLine(
            branch,
            it.kind,
            it.name,
            it.detail,
            it.detail if it.detail_without_node is None else it.detail_without_node,
        )
        for branch, it in branches(tree_of(system_map))
    ]
    omissions = list(omission_lines(system_map.omissions))
    limits = (
        ("lines of the map", len(lines) - MAX_LINES),
        ("sites", len({it.name for it in system_map.sites}) - MAX_ROWS),
        ("omissions", len(omissions) - MAX_OMISSIONS),
    )
    return MapRow(
        tuple(lines[:MAX_LINES]),
        tuple((it.caller, it.callee) for it in system_map.connections[:MAX_LINES]),
        (
            *omissions[:MAX_OMISSIONS],
            *(f"{more} more {what} are not shown." for what, more in limits if more > 0),
        ),
    )


def _why_stale(
    nodes: Iterable[str], known: Mapping[str, CheckReport], current: Mapping[str, CheckReport]
) -> Iterator[str]:
    for node in nodes:
        where = f"node {node}" if node else "the engine's machine"
        if node not in known:
            yield f"No check results have arrived from {where}."
        elif node not in current:
            yield f"The check results of {where} are stale (older than {REPORT_STALE_MS // 1_000} s)."
        elif known[node].system_map is None and any(
            SITE_DOWN.id in it.checks and not it.is_unsupported for it in known[node].collectors
        ):
            yield f"The map of {where} has not been read."
        else:
            failed = (it for it in known[node].collectors if it.name == DISCOVERY_SUBJECT)
            yield from (f"{it.problem} on {where}." for it in failed)


def _incidents_by_site(state: ScreenState, findings: FindingsByIncident) -> dict[str, str]:
    rows = [it for it in (state.incident, *state.beside.values()) if it and not it.closed_ms]
    rows.sort(key=lambda it: it.opened_ms)
    return {site: it.key for it in rows for site in failing_sites(findings.get(it.key, ()))}


def _worst_by_name[Row: (SiteRow, ExternalRow)](rows: Iterable[Row]) -> dict[str, Row]:
    """Keep the least healthy row of each name, because several machines can report the same one."""
    found: dict[str, Row] = {}
    for row in sorted(rows, key=lambda it: list(STATE_WORDS).index(it.health)):
        found.setdefault(row.name, row)
    return dict(islice(found.items(), MAX_ROWS))


def _external_rows(
    system_map: SystemMap, report: CheckReport | None, logged: Mapping[str, LoggedFault]
) -> Iterator[ExternalRow]:
    known = {it.name: it for it in report.externals} if report else {}
    for external in system_map.externals:
        name = external.name
        health = known.get(name) or ExternalHealth(name, detail="not checked" if report else _STALE)
        state, detail = _HEALTH[health.state], health.detail
        # The test has no login and sends no request, so what a caller really gets outranks its success.
        if state is not Health.BROKEN and (fault := logged.get(name)) is not None:
            state = Health.BROKEN if fault.is_outage else Health.WARN
            detail = describe_external_fault(fault.cause, fault.caller, over=False)
        yield ExternalRow(name, state, detail, external.kind)


def _site_rows(
    system_map: SystemMap, report: CheckReport | None, incidents: Mapping[str, str]
) -> Iterator[SiteRow]:
    known = {it.name: it for it in report.sites if _is_recent(it, report.at_ms)} if report else {}
    outages = {
        it.object.name: it for it in (report.findings if report else ()) if it.check == SITE_DOWN.id
    }
    for site in system_map.sites:
        why = "no recent probe" if report else _STALE
        health = known.get(site.name) or SiteHealth(site.name, detail=why)
        state = Availability.UNKNOWN if health.is_doubted else health.state
        yield SiteRow(
            name=site.name,
            health=Health.WARN if health.is_degraded else _HEALTH[state],
            detail=health.detail,
            is_stale=site.name not in known,
            since_ms=health.since_ms,
            latency_ms=health.latency_ms,
            availability_permille=health.availability_permille,
            requests=health.requests,
            failed=health.failed,
            incident=incidents.get(site.name, ""),
            proxy=site.proxy,
            backends=site.callees,
            failing_services=_failing_services(site, health, outages.get(site.name)),
            node=site.node,
        )


def _is_recent(health: SiteHealth, now_ms: int) -> bool:
    """Check whether a probe's result is current. After a restart, reports have the stored results."""
    interval_ms = 0 if health.has_worked else KNOWN_PROBLEM_INTERVAL_MS
    return not health.probed_ms or now_ms - health.probed_ms <= MAX_GAP_MS + interval_ms


def _failing_services(
    site: Site, health: SiteHealth, outage: CheckFinding | None
) -> tuple[str, ...]:
    """Return the backends of the route that fails or, if that is not known, all that serve the site."""
    if health.state is not Availability.DOWN:
        return ()
    if outage is not None and (outage.affected or outage.service != site.proxy):
        return outage.affected or tuple(filter(None, (outage.service,)))
    backends = tuple(it for it in site.callees if not is_external(it))
    # A forgotten virtual host must not mark the proxy of all other sites for good.
    return (*backends, site.proxy) if health.has_worked and not site.is_ingress else backends


def _with_roles(
    services: dict[str, ServiceRow], reports: Mapping[str, CheckReport]
) -> dict[str, ServiceRow]:
    marked = {
        it.service: replace(row, role=it.role)
        for node, report in reports.items()
        for it in report.roles
        if (row := services.get(it.service)) and row.node_name == node and it.role in tuple(Role)
    }
    return services | marked if marked else services
