"""Selects the findings that are warnings: something is at risk, but no incident is open. No I/O."""

from collections.abc import Collection, Iterable, Mapping

from engine.agents.diagnosis.scope import scope_of
from engine.agents.symptoms.forecasts import POSTPONED_LEAKS
from engine.agents.symptoms.mute_targets import warning_key
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.consensus.state_machine.check_findings import active_findings
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.work import JOB_CHECK_IDS
from engine.observe.fleet.finding_refs import finding_digest, machine_subject
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.notify.engine_status import ActiveWarning
from engine.outputs.summary.findings import ledger_findings, registry_finding
from engine.outputs.summary.names import labelled_finding
from engine.stream.findings import ShownFinding
from engine.stream.mutes import short_id
from engine.stream.state import WarningRow

MAX_WARNINGS = 64


def active_warnings(
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    texts: Mapping[str, ShownFinding],
    now_ms: int,
) -> tuple[ActiveWarning, ...]:
    """Return the health check findings that enough agents report to be trusted, oldest first.

    That takes one more agent than the number that may be faulty.
    """
    recorded = active_findings(state_machine)
    if not recorded:
        return ()
    incidents = [
        it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
    ]
    cited = {finding_digest(it) for one in incidents for it in ledger_findings(one, state_machine)}
    troubled = {name for it in incidents for name in scope_of(it, state_machine.manifest).shows_at}
    # A failing job explains no other warning of its machine.
    subjects = {
        one.subject
        for one in incidents
        if not any(it.check in JOB_CHECK_IDS for it in ledger_findings(one, state_machine))
    }
    found: dict[str, ActiveWarning] = {}
    cleared = cleared_ids(state_machine, window, now_ms)
    for digest, finding in sorted(
        recorded.items(), key=lambda it: (it[0].hex() in cleared, it[1].since_ms, it[0])
    ):
        shown = texts.get(digest.hex()) or labelled_finding(
            state_machine.manifest, registry_finding(finding)
        )
        check, node, key = CHECKS.get(finding.check), finding.object.node, warning_key(finding)
        is_incident = digest in cited or (
            shown.is_critical and (check is None or check.opens_incident)
        )
        is_muted = (
            is_incident
            or finding.service in troubled
            or (not finding.service and machine_subject(node) in subjects)
            or _is_in_maintenance(shown, state_machine)
            # The clearing of such a warning ends an incident.
            or (finding.check in POSTPONED_LEAKS and digest.hex() in cleared)
        )
        found.setdefault(key, ActiveWarning(key, shown, is_muted, is_incident))
    return tuple(found.values())[:MAX_WARNINGS]


def _is_in_maintenance(finding: ShownFinding, state_machine: IncidentStateMachine) -> bool:
    """Check whether a maintenance window covers the service that a health check finding is about.

    For a finding about a machine, all of the machine's services must be covered.
    """
    services = [it.name for it in state_machine.manifest.service if it.node == finding.node]
    concerned = [finding.service] if finding.service else services
    return bool(concerned) and all(it in state_machine.planned for it in concerned)


def cleared_ids(
    state_machine: IncidentStateMachine, window: SlidingWindow, now_ms: int
) -> set[str]:
    """Return the ids of the findings that the ledger still has, but that their checks no longer report.

    The agents withdraw a warning only after a minute, so that it does not flap in notifications.
    """
    recorded = active_findings(state_machine).items()
    return {digest.hex() for digest, it in recorded if window.checks.has_cleared(it, now_ms)}


def warning_rows(
    warnings: Iterable[ActiveWarning], cleared: Collection[str] = ()
) -> dict[str, WarningRow]:
    """Return a UI row for each warning that has not become an incident and whose id is not in ``cleared``."""
    return {
        it.id: WarningRow(
            *(it.id, it.check, it.object.kind, it.object.name, it.summary, it.next_command),
            *(it.service, it.node, it.since_ms, short_id(key)),
        )
        for key, it in (
            (warning.key, warning.finding) for warning in warnings if not warning.is_incident
        )
        if it.id not in cleared
    }
