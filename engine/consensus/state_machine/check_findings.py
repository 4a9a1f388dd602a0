"""State transitions for the findings of direct checks and for the causes that they confirm."""

from collections.abc import Collection

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import CauseState, ConfirmedCause, FindingState
from engine.core.types import (
    AuthorId,
    CauseIdentified,
    Digest,
    Finding,
    FindingsCleared,
    FindingsRaised,
)
from engine.observe.fleet.finding_refs import finding_digest, is_valid_finding

MAX_FINDINGS_PER_AGENT = 256


def apply_raised_findings(state: MachineState, operation: FindingsRaised) -> None:
    """Record an agent's findings. A report of a known finding counts only if its severity differs."""
    if not all(map(is_valid_finding, operation.findings)):
        raise OperationIgnored("a finding has an invalid name, time or severity")
    known = findings_reported_by(state, state.author)
    reported = {finding_digest(it): it for it in operation.findings}
    changed = {
        digest: finding
        for digest, finding in reported.items()
        if digest not in known or known[digest].severity != finding.severity
    }
    if not changed:
        raise OperationIgnored("the agent has already reported these findings")
    if len(known.keys() | changed.keys()) > MAX_FINDINGS_PER_AGENT:
        raise OperationIgnored(f"an agent may report at most {MAX_FINDINGS_PER_AGENT} findings")
    for digest, finding in changed.items():
        state.findings.setdefault(digest, FindingState()).reports[state.author] = finding
        _update_agreement(state, digest)


def apply_cleared_findings(state: MachineState, operation: FindingsCleared) -> None:
    """Withdraw an agent's reports of findings."""
    known = findings_reported_by(state, state.author)
    cleared = [it for it in dict.fromkeys(operation.findings) if it in known]
    if not cleared:
        raise OperationIgnored("the agent has not reported these findings")
    for digest in cleared:
        del state.findings[digest].reports[state.author]
        _update_agreement(state, digest)


def apply_identified_cause(state: MachineState, operation: CauseIdentified) -> None:
    """Count an agent's report of an incident's cause, which replaces that agent's earlier report.

    A cause is confirmed when f+1 agents (at least one of them honest) name it, and stays confirmed
    until f+1 name another one.
    """
    incident = state.incident(operation.incident)
    own = findings_reported_by(state, state.author).get(operation.finding)
    if operation.finding and (own is None or own.service != operation.service):
        raise OperationIgnored("the agent has not reported this finding for this service")
    if not operation.finding and state.manifest.spec(operation.service) is None:
        raise OperationIgnored("the service is not in the fleet")
    if state.causes.get(incident.key, CauseState()).reports.get(state.author) == operation:
        raise OperationIgnored("the agent has already reported this cause")
    cause = state.causes.setdefault(incident.key, CauseState())
    cause.reports[state.author] = operation
    if not state.includes_honest_agent(who for who, it in cause.reports.items() if it == operation):
        return
    finding = state.findings[operation.finding].agreed if operation.finding else None
    is_active = finding is not None or not operation.finding
    if is_active and (cause.confirmed is None or cause.confirmed.report != operation):
        cause.confirmed = ConfirmedCause(operation, finding, state.sequence_number)
        state.emit("cause-confirmed", incident.key, note=operation.service)


def findings_reported_by(state: MachineState, agent: AuthorId) -> dict[Digest, Finding]:
    """Return the findings that ``agent`` has reported and not withdrawn, by digest."""
    return {key: it.reports[agent] for key, it in state.findings.items() if agent in it.reports}


def active_findings(state: MachineState) -> dict[Digest, Finding]:
    """Return the findings that at least f+1 agents report, by digest."""
    return {key: it.agreed for key, it in state.findings.items() if it.agreed is not None}


def forget_agents(state: MachineState, agents: Collection[AuthorId]) -> None:
    """Remove the reports of replaced agents, so that their successors do not inherit them."""
    for agent in agents:
        for digest in findings_reported_by(state, agent):
            del state.findings[digest].reports[agent]
            _update_agreement(state, digest)
        for cause in state.causes.values():
            cause.reports.pop(agent, None)


def _update_agreement(state: MachineState, digest: Digest) -> None:
    """Recompute the version of a finding that the agents agree on, and emit an event if its severity changed."""
    entry = state.findings[digest]
    before, entry.agreed = entry.agreed, _agreed_finding(state, entry)
    if entry.agreed is None and before is not None:
        entry.active_at = 0
        state.emit("finding-inactive", note=digest.hex())
    elif entry.agreed is not None and (before is None or before.severity != entry.agreed.severity):
        entry.active_at = state.sequence_number
        state.emit("finding-active", note=digest.hex())
    if not entry.reports:
        del state.findings[digest]


def _agreed_finding(state: MachineState, entry: FindingState) -> Finding | None:
    """Combine the agents' reports of one finding into the version that they agree on.

    This is the report with the median value, at the highest severity that f+1 agents reach.
    """
    for severity in sorted({it.severity for it in entry.reports.values()}, reverse=True):
        if state.includes_honest_agent(
            who for who, it in entry.reports.items() if it.severity >= severity
        ):
            reports = [it for it in entry.reports.values() if it.severity == severity]
            return sorted(reports, key=lambda it: it.value)[len(reports) // 2]
    return None
