"""Reports which loss of a host the installation survives, for ``doctor`` and ``node spread``."""

import socket
from collections.abc import Iterator

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.cli.doctor.node_report import paging_finding
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.quantities import pluralize
from engine.core.types import AgentId, AuthorId
from engine.server.nodes.agent_placement import ENGINE_HOST
from engine.server.nodes.enrolment import server_at
from engine.server.nodes.redundancy import REDUNDANT_BUS_SERVERS, Layout, survival
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.server.views.notifier_client import notify_settings_of
from engine.stream.state import Health, NodeRole, ScreenState

CONNECT_TIMEOUT_S = 2.0
SPREAD = f"{COMMAND} node spread"


def layout_of(state: ScreenState, paths: DataPaths) -> Layout:
    """Return where the healthy agents, the reachable bus servers and the working standby are."""
    nodes = [it for it in state.nodes.values() if it.role is NodeRole.NODE and it.reachable]
    healthy = (it for it in state.agents.values() if it.health is Health.OK)
    registry = StandbyRegistry(paths)
    return Layout(
        {AgentId(AuthorId(it.id)): it.node_name for it in healthy},
        state.swarm.quorum if state.swarm is not None else 0,
        (ENGINE_HOST, *(it.name for it in nodes if it.bus_server and _accepts(paths, it.name))),
        tuple(it.name for it in nodes),
        registry.node() if registry.can_page(state.at_ms) else "",
    )


def _accepts(paths: DataPaths, node: str) -> bool:
    """Check whether this host can connect to both ports of the node's bus server."""
    server = server_at(paths, node)
    try:
        for address in (server.callers, server.servers) if server is not None else ():
            host, _, port = address.rpartition(":")
            socket.create_connection((host.strip("[]"), int(port)), CONNECT_TIMEOUT_S).close()
    except OSError:
        return False
    return server is not None


def redundancy_findings(state: ScreenState, paths: DataPaths) -> Iterator[DoctorFinding]:
    """Yield whether detection and fixes, paging and the console survive the loss of one host."""
    layout = layout_of(state, paths)
    result = survival(layout)
    nodes = [it for it in state.nodes.values() if it.role is NodeRole.NODE]
    hosts = 1 + len(nodes)
    for row in nodes:
        server = server_at(paths, row.name)
        if server is not None and row.reachable and row.name not in layout.buses:
            detail = f"the bus server on {row.name} does not accept connections"
            fix = f"allow {server.callers} and {server.servers} in the firewall of {row.name}"
            yield DoctorFinding("redundancy", DoctorStatus.WARN, detail, fix)
    if nodes and state.swarm is not None and state.swarm.ready:
        yield _decisions(result.stops_fixes, hosts, state.swarm.n)
    yield from _paging(state, paths, result.standby, hosts)
    if nodes:
        detail = "the console, the web interface and approvals stop while the engine's host is down"
        yield DoctorFinding("console", DoctorStatus.OPTIONAL, detail)


def _decisions(critical: tuple[str, ...], hosts: int, agents: int) -> DoctorFinding:
    if not critical:
        detail = "the agents keep a quorum if any one machine fails: detection and fixes continue"
        return DoctorFinding("redundancy", DoctorStatus.OK, detail)
    named = ", ".join(it or "the engine's host" for it in critical)
    missing = agents - hosts
    more = f"add {pluralize(missing, 'more node')}, then run: {SPREAD}"
    return DoctorFinding(
        "redundancy",
        DoctorStatus.WARN,
        f"single points of failure for all decisions: {named}. Detection and fixes stop while "
        f"{'one of them' if len(critical) > 1 else 'that host'} is down",
        more if missing > 0 else SPREAD,
    )


def _paging(
    state: ScreenState, paths: DataPaths, standby: str, hosts: int
) -> Iterator[DoctorFinding]:
    """Report whether anybody is paged if the engine's host goes down."""
    if paths.apart is not None or not paths.settings.exists():
        return  # An AWS deployment has its own alarms, and the demo needs none.
    try:
        config = notify_settings_of(paths)
    except Malformed:
        return  # The check of the notifications reports it.
    has_heartbeat = config is not None and config.notify is not None and config.notify.heartbeat
    finding = paging_finding(state, has_heartbeat=has_heartbeat, standby=standby)
    registry = StandbyRegistry(paths)
    if (assigned := registry.node()) and not standby:
        why, fix = {
            None: ("is not reporting", f"on {assigned}: {COMMAND} node join"),
            False: ("has no paging channel that works there", f"{SPREAD} gives the reasons"),
            True: ("needs a bus server and a second reachable node", SPREAD),
        }[registry.can_page(state.at_ms)]
        detail = f"the standby notifier on {assigned} {why}"
        yield DoctorFinding("standby", DoctorStatus.WARN, detail, fix)
    elif finding.status is not DoctorStatus.OK and hosts >= REDUNDANT_BUS_SERVERS:
        finding = DoctorFinding(
            "paging", finding.status, finding.detail, f"{SPREAD} sets up a standby notifier"
        )
    yield finding
