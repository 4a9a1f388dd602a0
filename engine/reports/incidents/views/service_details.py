"""Builds a service's routes, replicas and findings for UI clients. No I/O."""

from collections.abc import Iterable, Iterator

from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.fleet.replica_status import ReplicaHealth
from engine.observe.telemetry.check_results import REPORT_STALE_MS
from engine.outputs.summary.findings import reported_finding
from engine.reports.incidents.views.operation_text import describe_process_instance
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.queries import ReplicaDetails, RouteTraffic, ServiceDetails
from engine.stream.state import Health, ScreenState, ServiceRow

MAX_FINDINGS = 32
_REPLICA_HEALTH = {
    ReplicaHealth.HEALTHY: (Health.OK, ""),
    ReplicaHealth.FAILING: (Health.BROKEN, "failing"),
    ReplicaHealth.UNCERTAIN: (Health.UNKNOWN, "starting, or not known to be healthy"),
    ReplicaHealth.STOPPED: (Health.WARN, "stopped"),
    ReplicaHealth.DRAINED: (Health.WARN, "out of rotation"),
}


def service_details(
    row: ServiceRow, status: ServiceStatus | None, reports: Iterable[CheckReport], now_ms: int
) -> ServiceDetails:
    """Return the details of the service in ``row``, from its status and the machines' check reports."""
    current = [it for it in reports if now_ms - it.at_ms <= REPORT_STALE_MS]
    findings = [
        reported_finding(it, report.node)
        for report in current
        for it in report.findings
        if it.severity > FindingSeverity.INFO and row.name in (it.service, *it.affected)
    ]
    findings.sort(key=lambda it: not it.is_critical)
    return ServiceDetails(
        row.name,
        routes=tuple(
            RouteTraffic(
                it.route,
                round(1_000 * it.requests / it.span_ms, 2),
                round(min(1, it.failed / it.requests), 3),
                it.p95_ms,
            )
            for report in current
            for it in report.routes
            if it.service == row.name and it.requests > 0 and it.span_ms > 0
        ),
        replicas=tuple(_replicas(row, status)),
        findings=tuple(findings[:MAX_FINDINGS]),
    )


def _replicas(row: ServiceRow, status: ServiceStatus | None) -> Iterator[ReplicaDetails]:
    if status is None:
        return
    for it in status.replicas:
        yield ReplicaDetails(it.name, *_REPLICA_HEALTH[it.health])
    if not status.replicas and status.process_instance is not None:
        restarts = f"restarts: {status.restarts}" if status.restarts else ""
        note = "; ".join(filter(None, (row.note, restarts)))
        yield ReplicaDetails(describe_process_instance(status.process_instance), row.health, note)


def findings_in_state(service: str, state: ScreenState) -> tuple[ShownFinding, ...]:
    """Return the findings about ``service`` among a UI state's open incidents and warnings."""
    rows = (it for it in (state.incident, *state.beside.values()) if it and not it.closed_ms)
    found = [it.finding for it in rows if it.finding is not None]
    found += [
        ShownFinding(
            *(it.id, it.check, FindingObject(it.object_kind, it.object_name), it.summary),
            next_command=it.next_command,
            service=it.service,
            node=it.node,
            since_ms=it.since_ms,
        )
        for it in state.warnings.values()
    ]
    return tuple({it.id: it for it in found if it.service == service}.values())
