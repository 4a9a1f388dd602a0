"""A machine with sites, and the UI state that the engine builds from its reports."""

from engine.observe.checks.model import CheckReport
from engine.observe.topology.health import Availability, ExternalHealth, SiteHealth
from engine.observe.topology.model import (
    Connection,
    ExternalDependency,
    Omission,
    Provenance,
    Route,
    Service,
    Site,
    SystemMap,
)
from engine.observe.topology.proxy.model import RouteKind
from engine.reports.incidents.views.system_map import MapView
from engine.stream.state import Health, NodeRole, NodeRow, ScreenState, ServiceRow, SwarmRow
from tests.unit.agents.checked_site import FLEET

NOW_MS = 1_800_000_000_000
BANK = "bank.example:443"


def report(up: int = 1, down: str = "", at_ms: int = NOW_MS) -> CheckReport:
    """Return a report with ``up`` working sites and, if it is named, one that is down."""
    states = {f"s{it:02}.example": Availability.UP for it in range(up)}
    states |= {down: Availability.DOWN} if down else {}
    routes = (Route("/", RouteKind.UPSTREAM, callees=("web",)),)
    return CheckReport(
        at_ms=at_ms,
        system_map=SystemMap(
            sites=tuple(Site(it, "nginx", routes=routes) for it in states),
            services=(Service("nginx"), Service("web")),
            externals=(ExternalDependency(BANK),),
            connections=(Connection("web", BANK, (Provenance.OBSERVED,)),),
            omissions=(Omission("caddy", "Its configuration cannot be read."),),
        ),
        sites=tuple(
            SiteHealth(name, it, has_worked=True, probed_ms=NOW_MS, latency_ms=12, requests=50)
            for name, it in states.items()
        ),
        externals=(ExternalHealth(BANK, Availability.UP),),
    )


def shown(*reports: CheckReport, view: MapView | None = None, at_ms: int = NOW_MS) -> ScreenState:
    """Return the state of a fleet whose processes are all healthy."""
    names = ("nginx", "web", *(it.name for it in FLEET.service))
    state = ScreenState(
        at_ms,
        SwarmRow("shop", 0, 5, 1, 4, 0, "", 0, 1, False, "", 0, 0, True),
        services={it: ServiceRow(it, Health.OK, "1", 1, 0.0, 0.0, 0.0) for it in names},
        nodes={
            it.node: NodeRow(it.node, NodeRole.NODE, True, 0, "", None, False, (), ())
            for it in reports
            if it.node
        },
    )
    return (view or MapView()).in_state(
        state, FLEET, {it.node: it for it in reports}, {}, has_checks=bool(reports)
    )
