"""The machine-readable fields of a timeline entry: its outcome and its subjects. No I/O.

Programs use these fields, so that they never need to parse the entry's text.
"""

from collections.abc import Iterable, Sequence

from engine.consensus.state_machine import Happening
from engine.core.types import (
    Acted,
    AgentId,
    Anomaly,
    Assessed,
    Convicted,
    Corroborated,
    Diagnosed,
    Evidence,
    Opened,
    Operation,
    Proposed,
    Replaced,
    Signal,
    Undone,
    Warned,
)

__all__ = ["about", "convicted_by", "outcome_of"]


def outcome_of(operation: Operation | None) -> str:
    """Return an action's outcome or an assessment's verdict as one word, or "" for other operations."""
    match operation:
        case Acted() | Undone():
            return str(operation.outcome)
        case Assessed():
            return str(operation.verdict)
        case _:
            return ""


def about(operation: Operation | None) -> tuple[str, ...]:
    """Return the services and agents that ``operation`` concerns, most important first, without duplicates."""
    match operation:
        case Opened() | Corroborated():
            names = _of_signals(operation.anomalies)
        case Warned():
            names = _of_signal(operation.signal)
        case Diagnosed():
            names = [hypothesis.service for hypothesis in operation.hypotheses]
        case Proposed():
            plan = operation.plan
            names = [*(action.service for action in plan.actions), *plan.reached]
        case Assessed():
            names = _of_signals(operation.evidence)
        case Convicted():
            names = [operation.culprit]
        case Replaced():
            names = [operation.agent]
        case _:
            names = []
    return tuple(dict.fromkeys(names))


def convicted_by(
    happenings: Sequence[Happening], before: frozenset[AgentId], after: frozenset[AgentId]
) -> tuple[str, ...]:
    """Return the agents that one entry quarantined implicitly, without a ``Convicted`` operation."""
    named = {
        happening.operation.culprit
        for happening in happenings
        if isinstance(happening.operation, Convicted)
    }
    return tuple(sorted(after - before - named))


def _of_signals(said: Iterable[Anomaly | Evidence]) -> list[str]:
    return [name for it in said for name in _of_signal(it.signal)]


def _of_signal(signal: Signal) -> list[str]:
    return [signal.service, signal.caller] if signal.caller else [signal.service]
