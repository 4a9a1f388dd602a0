"""Formats node information for ``node list``, ``node move`` and ``doctor``. No I/O."""

from collections.abc import Iterator, Mapping

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.observe.fleet.manifest import Manifest
from engine.stream.state import NodeRole, NodeRow, ScreenState

ENGINE = "engine"
HEADINGS = ("NODE", "ROLE", "LAST CONTACT", "VERSION", "FROZEN", "BUS SERVER", "SERVICES")
RECENT_MS = 10_000
"""A contact within this time is shown as "now". Contact times are rounded down to five seconds."""


def node_table(rows: Mapping[str, NodeRow], now_ms: int) -> Iterator[str]:
    """Yield the lines of the table of nodes that ``node list`` prints."""
    table = [HEADINGS, *(_cells(row, now_ms) for row in rows.values())]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for cells in table:
        yield "  ".join(map(str.ljust, cells, widths, strict=False)).rstrip()
    for row in rows.values():
        for service in row.duplicates:
            yield f"warning: {_duplicate(service, row)}; stop and disable it there"


def _cells(row: NodeRow, now_ms: int) -> tuple[str, ...]:
    frozen = {True: "yes", False: "no", None: "unknown"}[row.frozen]
    if row.role is NodeRole.MONITOR:
        frozen = "-"
    elif row.frozen is not None and not row.reachable:
        frozen += " (last known)"
    contact = _last_contact(row, now_ms)
    return (
        row.name,
        row.role,
        contact if row.reachable else f"{contact} (unreachable)",
        row.version or "unknown",
        frozen,
        "yes" if row.bus_server else "no",
        ", ".join(row.services) or "-",
    )


def _last_contact(row: NodeRow, now_ms: int) -> str:
    if not row.last_contact_ms:
        return "never" if row.role is NodeRole.MONITOR else "none since the engine started"
    age_ms = now_ms - row.last_contact_ms
    return "now" if age_ms < RECENT_MS else f"{format_time_span(age_ms)} ago"


def _duplicate(service: str, row: NodeRow) -> str:
    runs = "runs" if row.reachable else "ran at the last contact"
    return f"{service} was moved, but a second copy {runs} on {row.name}"


def node_findings(state: ScreenState) -> Iterator[DoctorFinding]:
    """Yield the ``doctor`` findings about nodes.

    They cover moved services that still run on their old node, nodes whose freeze state differs
    from the fleet's, and the status of external monitors.
    """
    frozen = state.swarm is not None and state.swarm.frozen
    for row in state.nodes.values():
        for service in row.duplicates:
            fix = f"on {row.name}: stop and disable {service}"
            yield DoctorFinding("node", DoctorStatus.WARN, _duplicate(service, row), fix)
        if row.role is NodeRole.MONITOR:
            yield _monitor(row, state.at_ms)
        elif row.frozen and not frozen:
            detail = f"{row.name} is still frozen, but the fleet is not: nothing is fixed there"
            fix = (
                f"{COMMAND} unfreeze"
                if row.reachable
                else f"reconnect {row.name}; it then unfreezes"
            )
            yield DoctorFinding("node", DoctorStatus.MISSING, detail, fix)
        elif frozen and row.frozen is None and row.reachable and not row.version:
            detail = (
                f"{row.name} runs an older release: it cannot confirm the freeze, and "
                "applies only a freeze signed by an operator"
            )
            yield DoctorFinding(
                "node",
                DoctorStatus.WARN,
                detail,
                f"run {COMMAND} freeze on this host, and upgrade {row.name}",
            )
        elif frozen and not row.frozen:
            detail = (
                f"the fleet is frozen, but {row.name} has not confirmed the freeze and may "
                "still run fixes"
            )
            yield DoctorFinding(
                "node", DoctorStatus.WARN, detail, f"on {row.name}: {COMMAND} freeze"
            )


def _monitor(row: NodeRow, now_ms: int) -> DoctorFinding:
    name = f"external monitor {row.name}"
    if row.reachable:
        return DoctorFinding("monitor", DoctorStatus.OK, f"{name} is running")
    if row.last_contact_ms:
        detail = f"{name} is unreachable; last contact {_last_contact(row, now_ms)}"
        return DoctorFinding(
            "monitor", DoctorStatus.WARN, detail, f"on {row.name}: {COMMAND} node join"
        )
    fix = (
        f"on {row.name}: {COMMAND} node join --external-monitor --config FILE "
        "(docs/how-to/external-monitor.md)"
    )
    return DoctorFinding("monitor", DoctorStatus.WARN, f"{name} is enrolled but has never run", fix)


def paging_finding(state: ScreenState, *, has_heartbeat: bool, standby: str = "") -> DoctorFinding:
    """Report whether anybody would be paged if the engine's host, which runs the notifier, went down."""
    monitors = (it for it in state.nodes.values() if it.role is NodeRole.MONITOR and it.reachable)
    pagers = [f"external monitor {it.name}" for it in monitors]
    if standby:
        pagers.insert(0, f"the standby notifier on {standby}")
    if has_heartbeat:
        pagers.append("the service that receives the heartbeat")
    if pagers:
        detail = f"if the engine's host goes down, you are notified by {' and '.join(pagers)}"
        return DoctorFinding("paging", DoctorStatus.OK, detail)
    return DoctorFinding(
        "paging",
        DoctorStatus.WARN,
        "nobody would be paged while the engine's host is down",
        "set [notify] heartbeat = true (docs/how-to/notifications.md), or run an external monitor (docs/how-to/external-monitor.md)",
    )


def move_warnings(
    service: str, target: str, fleet: Manifest, state: ScreenState | None, now_ms: int
) -> Iterator[str]:
    """Yield warnings that ``service`` may keep running on its old node after a move to ``target``."""
    old = next(it.node or ENGINE for it in fleet.service if it.name == service)
    if old == target:
        return
    row = state.nodes.get(old) if state is not None else None
    if row is None:
        yield f"the engine does not report whether {old} is reachable."
    elif not row.reachable:
        yield (
            f"{old} is unreachable (last contact: {_last_contact(row, now_ms)}). "
            f"{service} may still run there, and {old} receives the move only when it "
            "reconnects."
        )
    until_ms = max((it.until_ms for it in fleet.permit if it.service == service), default=0)
    if until_ms > now_ms:
        yield (
            f"{old} may restart {service} while disconnected, for another "
            f"{format_time_span(until_ms - now_ms)}. Until {old} receives the move, it "
            f"restarts a copy that you kill. Stop and disable {service} there with its "
            "service manager."
        )
