"""The machine-readable fields of a timeline entry: its outcome, services and agents. No I/O.

Programs use these fields, so that they never need to parse the entry's text.
"""

from collections.abc import Iterable, Sequence

from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    Anomaly,
    EquivocationProven,
    ForecastWarning,
    HypothesisEvidence,
    IncidentCorroborated,
    IncidentDiagnosed,
    IncidentOpened,
    Operation,
    PlanAssessed,
    PlanProposed,
    SignalId,
    StepExecuted,
    UndoStepExecuted,
)
from engine.outputs.summary.names import labelled
from engine.outputs.summary.phrases import describe_action
from engine.reports.incidents.views.operation_text import hypothesis_in_words


def outcome_of(operation: Operation | None) -> str:
    """Return an action's outcome or an assessment's verdict as one word, or "" for other operations."""
    match operation:
        case StepExecuted() | UndoStepExecuted():
            return str(operation.outcome)
        case PlanAssessed():
            return str(operation.verdict)
        case _:
            return ""


def title_of(operation: Operation | None, state_machine: IncidentStateMachine) -> str:
    """Return the top suspect of a diagnosis or the actions of a proposal, or "" for other operations."""
    match operation:
        case IncidentDiagnosed() if operation.hypotheses:
            return hypothesis_in_words(labelled(state_machine, operation.hypotheses[0]))
        case PlanProposed():
            actions = (labelled(state_machine, it) for it in operation.plan.actions)
            return ", then ".join(describe_action(it, over=False) for it in actions)
        case _:
            return ""


def subjects_of(operation: Operation | None) -> tuple[str, ...]:
    """Return the services and agents that ``operation`` concerns, most important first, without duplicates."""
    match operation:
        case IncidentOpened() | IncidentCorroborated():
            names = _of_signals(operation.anomalies)
        case ForecastWarning():
            names = _of_signal(operation.signal)
        case IncidentDiagnosed():
            names = [hypothesis.service for hypothesis in operation.hypotheses]
        case PlanProposed():
            plan = operation.plan
            names = [*(action.service for action in plan.actions), *plan.reached]
        case PlanAssessed():
            names = _of_signals(operation.evidence)
        case EquivocationProven():
            names = [operation.culprit]
        case AgentKeyReplaced():
            names = [operation.agent]
        case _:
            names = []
    return tuple(dict.fromkeys(names))


def quarantined_by(
    events: Sequence[StateEvent], before: frozenset[AgentId], after: frozenset[AgentId]
) -> tuple[str, ...]:
    """Return the agents that a ledger entry quarantined without an explicit proof of misbehaviour.

    Such a proof is an ``EquivocationProven`` operation. The arguments include the sets of
    quarantined agents before and after the entry.
    """
    named = {
        event.operation.culprit
        for event in events
        if isinstance(event.operation, EquivocationProven)
    }
    return tuple(sorted(after - before - named))


def _of_signals(evidence: Iterable[Anomaly | HypothesisEvidence]) -> list[str]:
    return [name for it in evidence for name in _of_signal(it.signal)]


def _of_signal(signal: SignalId) -> list[str]:
    return [signal.service, signal.caller] if signal.caller else [signal.service]
