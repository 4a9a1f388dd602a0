"""Keeps the causes of two incidents apart when one backend fails different sites. No I/O.

The backend's log and its changes do not show which site they concern. A cause belongs to the
incident that named it first.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from engine.agents.diagnosis.citations import cited_id
from engine.agents.diagnosis.scope import siblings
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.core.types import CitationKind, FaultKind, Hypothesis, SignalKind
from engine.observe.changes.verdicts.blame import Suspicion, blamed_changes


def causes_of_siblings(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> list[Hypothesis]:
    """Return the top suspect of each other incident in which the same backend fails another site."""
    found = (
        it.last_conclusive_diagnosis for it in siblings(incident, state_machine.open_incidents)
    )
    return [it.hypotheses[0] for it in found if it is not None]


def unclaimed_deployments(
    deployments: Iterable[Suspicion], claimed: Sequence[Hypothesis]
) -> tuple[Suspicion, ...]:
    """Return the deployments that none of the ``claimed`` causes blames."""
    blamed = {change for it in claimed for change in blamed_changes(it)}
    return tuple(it for it in deployments if blamed.isdisjoint(it.changes))


def without_claimed_lines(hypothesis: Hypothesis, claimed: Sequence[Hypothesis]) -> Hypothesis:
    """Reduce a hypothesis to its symptom if it rests on the log lines of a ``claimed`` cause."""
    if all(_lines(hypothesis).isdisjoint(_lines(it)) for it in claimed):
        return hypothesis
    evidence = tuple(it for it in hypothesis.evidence if it.signal.kind is not SignalKind.LOGS)
    return replace(hypothesis, kind=FaultKind.ERRORS, evidence=evidence)


def _lines(hypothesis: Hypothesis) -> set[tuple[str, str]]:
    return {
        (it.signal.service, cited_id(it, CitationKind.LOG) or it.template)
        for it in hypothesis.evidence
        if it.signal.kind is SignalKind.LOGS
    }
