"""Converts the findings of direct checks to the form in which people see them. No I/O.

The ledger has only ids and numbers. ``registry_finding`` words a finding from those alone, so its
result may go to an LLM. The result of ``reported_finding`` has text from the monitored system and
is for people only.
"""

from collections.abc import Iterator, Sequence
from http import HTTPStatus

from msgspec.structs import replace

from engine.agents.diagnosis.citations import cited_id
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.check_findings import active_findings
from engine.consensus.state_machine.state import IncidentLifecycleState, IncidentStatus
from engine.core.installation import COMMAND
from engine.core.types import CitationKind, Digest, Finding, SourceKind
from engine.observe.checks.datastores.replication import PRIMARY_LOST
from engine.observe.checks.mapping.externals import EXTERNAL
from engine.observe.checks.model import (
    MAX_TEXT_CHARS,
    CheckFinding,
    CheckRole,
    FindingSeverity,
    with_texts,
)
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.checks.traffic.findings import ALL_ROUTES
from engine.observe.fleet.finding_refs import (
    check_finding_digest,
    finding_digest,
    is_visitors,
    machine_subject,
)
from engine.observe.telemetry.check_results import TRAFFIC_PREFIX
from engine.outputs.summary.names import labelled_finding
from engine.outputs.summary.phrases import is_finding_anomaly
from engine.stream.changes import UNHEALTHY_CHECK
from engine.stream.findings import DEGRADED_CHECK, REPEATED_CRASH_CHECK, FindingObject, ShownFinding
from engine.stream.state import WarningRow

MAX_DETAILS = 12
MAX_FINDINGS_PER_INCIDENT = 8
INSPECT_COMMAND = f"{COMMAND} inspect"
"""The next command of a finding whose own is not known."""
_DIGEST_NAME = "sha256:"


def registry_finding(finding: Finding) -> ShownFinding:
    """Describe a ledger finding by its check's title, its object and its value."""
    check, found = CHECKS.get(finding.check), finding.object
    name = "" if found.name.startswith(_DIGEST_NAME) else found.name
    parts = (
        f"{found.kind} {name}" if name else "",
        f"service {finding.service}" if finding.service not in ("", name) else "",
        _measurement(finding.value, check.unit) if check is not None else "",
    )
    title = check.title if check is not None else f"The check {finding.check} has found a problem"
    about = ", ".join(filter(None, parts))
    return ShownFinding(
        id=finding_digest(finding).hex(),
        check=finding.check,
        object=FindingObject(found.kind, found.name),
        summary=f"{title} ({about})" if about else title,
        next_command=INSPECT_COMMAND,
        service=finding.service,
        node=found.node,
        is_critical=finding.severity == FindingSeverity.CRITICAL,
        value=finding.value,
        since_ms=finding.since_ms,
    )


def _measurement(value: int, unit: str) -> str:
    unit = unit.partition(";")[0]
    if unit.startswith("per mille"):
        return f"{value / 10:.0f}%{unit.removeprefix('per mille')}"
    return f"{value:,} {unit}" if unit else ""


def describe_without_text(warning: WarningRow) -> str:
    """Describe a warning by its check and its service alone, so that an LLM may receive the result."""
    check = CHECKS.get(warning.check)
    title = check.title if check is not None else "A check has found a problem"
    if warning.check == UNHEALTHY_CHECK:
        title = "A change was judged unhealthy"
    elif warning.check == DEGRADED_CHECK:
        title = "A Kubernetes workload is degraded"
    elif warning.check == REPEATED_CRASH_CHECK:
        title = "A service keeps exiting and restarting"
    return f"{title} ({f'service {warning.service}' if warning.service else 'host'})"


def reported_finding(finding: CheckFinding, node: str) -> ShownFinding:
    """Return a finding from the check report of ``node``, with its texts as single lines."""
    return ShownFinding(
        id=check_finding_digest(finding, node).hex(),
        check=finding.check,
        object=FindingObject(_line(finding.object.kind), _line(finding.object.name)),
        summary=_line(finding.summary),
        past_summary=_line(finding.past_summary),
        next_command=_line(finding.next_command),
        details=tuple(map(_line, finding.details[:MAX_DETAILS])),
        service=finding.service,
        node=node,
        is_critical=finding.severity is FindingSeverity.CRITICAL,
        value=finding.value,
        since_ms=finding.since_ms,
        site=_line(
            finding.site or (finding.cause_sites[0] if len(finding.cause_sites) == 1 else "")
        ),
        chain=tuple(map(_line, finding.chain[:MAX_DETAILS])),
        walk=finding.walk and with_texts(finding.walk, _line),
    )


def _line(text: str) -> str:
    return "".join(it if it.isprintable() else " " for it in text[:MAX_TEXT_CHARS])


def as_past(finding: ShownFinding) -> ShownFinding:
    """Return a finding with its summary for a closed incident."""
    return replace(finding, summary=finding.past_summary or finding.summary, past_summary="")


def failing_sites(findings: Sequence[ShownFinding]) -> list[str]:
    """Return the names of the sites that the findings show to be down."""
    return sorted({it.object.name for it in findings if it.check == SITE_DOWN.id})


def sites_with_error_page(findings: Sequence[ShownFinding]) -> list[str]:
    """Return the sites that are down with a status that an access log counts as a success."""
    return failing_sites(
        [it for it in findings if HTTPStatus.OK <= it.value < HTTPStatus.BAD_REQUEST]
    )


def failing_routes(findings: Sequence[ShownFinding]) -> list[str]:
    """Return the routes that the findings name, or none if a finding is about all requests to a service."""
    objects = [it.object for it in findings if it.check.startswith(TRAFFIC_PREFIX)]
    is_route = (it.kind == "route" and it.name != ALL_ROUTES for it in objects)
    names = [it.name for it in objects if not it.name.startswith(_DIGEST_NAME)]
    return list(dict.fromkeys(names)) if all(is_route) else []


def is_new_worst(finding: ShownFinding, other: ShownFinding) -> bool:
    """Check whether ``finding`` differs from ``other``, an earlier state of it, and is at least as severe."""
    is_as_severe = (finding.is_critical, finding.value) >= (other.is_critical, other.value)
    return is_as_severe and finding != other


def is_symptom(finding: ShownFinding) -> bool:
    """Check whether ``finding`` shows that something fails, but not why."""
    check = CHECKS.get(finding.check)
    return check is None or check.role is CheckRole.SYMPTOM


def ledger_findings(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> Iterator[Finding]:
    """Yield the confirmed cause of ``incident``, then the active findings that f + 1 agents cite for it."""
    if (cause := incident_cause(state_machine, incident).finding) is not None:
        yield cause
    cited, active = _cited(incident, state_machine), active_findings(state_machine)
    yield from (active[it] for it in cited if it in active)
    if not cited and incident.status is IncidentStatus.OPEN:
        # The first notification can be sent before the agents cite what opened the incident.
        opened_by = {it.signal.service for it in incident.anomalies if is_finding_anomaly(it)}
        # Of several sites that fail together, only the first is sure to stay in this incident.
        visited = [it.signal.service for it in incident.anomalies if is_visitors(it.signal.caller)]
        opened_by -= {*visited} - {*visited[:1]}
        taken = {
            it for other in state_machine.open_incidents for it in _cited(other, state_machine)
        }
        for it in (it for digest, it in active.items() if digest not in taken):
            subject = it.service or machine_subject(it.object.node)
            if it.severity == FindingSeverity.CRITICAL and subject in opened_by:
                yield it
    if cause is None and (dependency := suspected_dependency(incident, state_machine)):
        yield dependency


def suspected_dependency(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> Finding | None:
    """Return the finding about an external dependency on which the leading suspicion rests."""
    diagnosis = incident.last_conclusive_diagnosis
    for top in diagnosis.hypotheses[:1] if diagnosis is not None else ():
        checks = {cited_id(it, CitationKind.CHECK) for it in top.evidence[:1]}
        for it in active_findings(state_machine).values():
            if it.object.kind == EXTERNAL and it.service == top.service and it.check in checks:
                return it
    return None


def _cited(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> list[Digest]:
    case = state_machine.cases.get(incident.key)
    return [
        Digest(source.digest)
        for source, agents in (case.sources.items() if case is not None else ())
        if source.kind is SourceKind.CHECK and state_machine.includes_honest_agent(agents)
    ]


def findings_of(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine | None,
    texts: Sequence[ShownFinding] = (),
) -> tuple[ShownFinding, ...]:
    """Return the findings of ``incident``, with its confirmed cause first.

    ``texts`` holds the incident's findings as the engine received them. Any other finding is
    described from the registry.
    """
    recorded = ledger_findings(incident, state_machine) if state_machine is not None else ()
    found = {it.id: it for it in map(registry_finding, recorded)} | {it.id: it for it in texts}
    kept = tuple(it for it in found.values() if not is_failover(it))[:MAX_FINDINGS_PER_INCIDENT]
    return (
        kept
        if state_machine is None
        else tuple(labelled_finding(state_machine.manifest, it) for it in kept)
    )


def is_failover(finding: ShownFinding) -> bool:
    """Check whether ``finding`` is a replica's advice on a failover, and so no evidence of a cause."""
    return finding.check == PRIMARY_LOST.id
