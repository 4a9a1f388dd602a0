"""The part of a decision that compares its causes with the ledger's confirmed cause. No I/O."""

from collections.abc import Sequence

from engine.agents.diagnosis.direct_causes import may_be_effect, may_follow
from engine.agents.diagnosis.incident_evidence import Evidence
from engine.agents.diagnosis.model import Candidate, Mechanism, Strength
from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST
from engine.core.types import FaultKind
from engine.observe.telemetry.check_results import TrackedFinding


def confirmed_candidate(
    causes: Sequence[Candidate], active_candidates: Sequence[Candidate], evidence: Evidence
) -> Candidate | None:
    """Return the leading finding if it is confirmed, or else the dead process that the ledger suspects."""
    for it in causes:
        if it.finding is not None:
            is_confirmed = it.strength is Strength.CONFIRMED and _may_replace(it.finding, evidence)
            return it if is_confirmed else None
    suspect = evidence.last_agreed
    if suspect is None or evidence.confirmed is not None:
        return None
    matching = (
        it
        for it in active_candidates
        if it.mechanism is Mechanism.PROCESS and it.strength is Strength.CONFIRMED
        if (it.service, it.fault) == (suspect.service, suspect.kind)
    )
    return next(matching, None)


def is_hidden(causes: Sequence[Candidate], evidence: Evidence) -> bool:
    """Check whether the ledger's confirmed cause has ended, and the leading cause is another fault."""
    shown = evidence.confirmed
    if shown is None or not causes:
        return False
    first = causes[0]
    if shown.finding:
        return evidence.has_confirmed_ended and first.fault is not shown.fault
    process = evidence.services.get(shown.service)
    is_back = process is not None and not (process.was_down or process.is_forgotten)
    return is_back and first.service != shown.service and first.fault is FaultKind.ERRORS


def _may_replace(finding: TrackedFinding, evidence: Evidence) -> bool:
    """Check whether ``finding`` may take the place of the ledger's confirmed cause, if there is one.

    An effect may outlast its cause, as a queue does, and must not become the cause then.
    """
    confirmed = evidence.confirmed
    if confirmed is None or confirmed.finding == finding.digest:
        return True
    if finding.check.id == OVERLOADED_HOST:
        return False
    if not confirmed.finding:
        is_near = confirmed.service in (finding.service, *finding.affected)
        return is_near and not may_be_effect(finding)
    if evidence.has_confirmed_ended and not may_be_effect(finding):
        return True
    return any(
        may_follow(it, finding, evidence.manifest)
        for it in evidence.findings
        if it.digest == confirmed.finding and it.is_critical
    )
