"""Finds the replicas to which an operator could fail over in an incident. No I/O."""

from collections.abc import Collection

from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.observe.checks.datastores.replication import PRIMARY_LOST
from engine.observe.checks.integration_checks import INTEGRATION_CHECKS
from engine.observe.checks.model import MAX_FINDINGS, CheckReport
from engine.observe.checks.store_roles import primaries_of
from engine.outputs.summary.findings import reported_finding
from engine.outputs.summary.names import labelled_finding
from engine.stream.findings import ShownFinding

MAX_REPLICAS = 3


def failover_findings(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    reports: Collection[CheckReport],
) -> list[ShownFinding]:
    """Return the findings of the replicas whose lost primary, or its host, is the incident's cause."""
    cause = incident_cause(state_machine, incident)
    blamed: set[str] = {cause.service or incident.subject}
    hosts: set[str] = set()
    if (found := cause.finding) is not None and found.object.kind == "host":
        is_node = any(it.node == found.object.name for it in state_machine.manifest.service)
        hosts = {found.object.name if is_node else found.object.node}
    elif found is not None and not found.service:
        hosts = {found.object.node}
    blamed |= {it.name for it in state_machine.manifest.service if it.node in hosts}
    hosts |= {
        it.node
        for it in state_machine.manifest.service
        if it.name == cause.service and PRIMARY_LOST in (INTEGRATION_CHECKS.of(it.kind) or ())
    }
    return [
        labelled_finding(state_machine.manifest, it)
        for it in orphaned_replicas(blamed, hosts, reports)
    ]


def orphaned_replicas(
    services: Collection[str], nodes: Collection[str], reports: Collection[CheckReport]
) -> list[ShownFinding]:
    """Return the findings of the replicas that have lost a primary among ``services``.

    A primary that has not been read since the engine started is recognised by its node's name.
    """
    roles = [it for report in reports for it in report.roles]
    shown: list[ShownFinding] = []
    for report in reports:
        for finding in (it for it in report.findings[:MAX_FINDINGS] if it.check == PRIMARY_LOST.id):
            own = (it for it in report.roles if it.service == finding.service)
            primaries = [name for it in own for name in primaries_of(it, roles)]
            host = finding.object.name.rpartition(":")[0].partition(".")[0]
            is_lost = any(it in services for it in primaries) if primaries else host in nodes
            if is_lost and finding.service not in services:
                shown.append(reported_finding(finding, report.node or _host_name(report)))
    return shown[:MAX_REPLICAS]


def _host_name(report: CheckReport) -> str:
    """Return the name of the engine's machine, because the command must not be run on the old primary."""
    return "".join(it.name for it in report.system_map.hosts[:1]) if report.system_map else ""
