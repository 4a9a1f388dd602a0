"""Reduces the ledger's events during a drill to a few lines of progress. No I/O."""

from collections import Counter
from collections.abc import Iterable
from itertools import islice
from typing import NamedTuple

from chaos.drill.response import ReceivedStateEvent
from chaos.fleet.slo_evaluation import SECOND_NS
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.state import Attempt
from engine.core.types import (
    EquivocationProven,
    Hypothesis,
    IncidentDiagnosed,
    IncidentOpened,
    OutcomeKind,
    RevertChange,
    StepExecuted,
)
from engine.outputs.summary.phrases import FAULT_PHRASES, describe_action, in_tense, join_with_and
from engine.reports.incidents.views.operation_text import anomaly_in_words, hypothesis_in_words

MAX_MILESTONES = 12
"""Lines for one drill. With this limit, a tour fits into 80 lines even if its incidents go badly."""


class Milestone(NamedTuple):
    """One step of the agents' response."""

    after_s: float
    """The time since the fault was injected."""
    stage: str
    text: str

    @property
    def line(self) -> str:
        """The milestone as one line of text."""
        return f"{self.after_s:7.1f} s  {self.stage:<11}  {self.text}"


def milestones(
    log: Iterable[ReceivedStateEvent], state_machine: IncidentStateMachine, injected_ns: int
) -> list[Milestone]:
    """Return the steps since ``injected_ns``, oldest first. A longer log only adds to the list."""
    found: dict[tuple[int, str, str], Milestone] = {}
    certificates = Counter[object]()
    symptoms: dict[object, str] = {}
    for received in log:
        event = received.event
        if isinstance(event.operation, IncidentOpened) and event.operation.anomalies:
            symptoms.setdefault(event.incident, anomaly_in_words(event.operation.anomalies[0]))
        certificates[event.incident] += event.kind == "certificate"
        if received.received_ns < injected_ns:
            continue
        attempt = certificates[event.incident]
        if event.kind == "open":
            step = "detected", symptoms.get(event.incident, "an incident was opened")
        elif (later := _later_step(event, state_machine, attempt)) is not None:
            step = later
        else:
            continue
        key = (attempt if step[0] in ("agreed", "acted") else 0, step[0], step[1])
        found.setdefault(key, Milestone((received.received_ns - injected_ns) / SECOND_NS, *step))
    return list(found.values())[:MAX_MILESTONES]


def _later_step(
    event: StateEvent, state_machine: IncidentStateMachine, attempt: int
) -> tuple[str, str] | None:
    """Return the stage and the text of an event after the detection, or None for a minor event.

    ``attempt`` is the number of the incident's certificates up to this event.
    """
    match event:
        case StateEvent(kind="diagnosed", operation=IncidentDiagnosed(hypotheses=(best, *_))):
            return "diagnosed", _diagnosis(best)
        case StateEvent(kind="certificate"):
            return _agreement(_certified_attempt(event, state_machine, attempt), state_machine)
        case StateEvent(kind="acted", operation=StepExecuted(outcome=outcome)):
            return (
                "acted",
                "the fix was applied" if outcome is OutcomeKind.DONE else "the fix failed",
            )
        case StateEvent(kind="convicted", operation=EquivocationProven(culprit=culprit)):
            return "quarantined", f"{culprit} signed two conflicting messages"
        case StateEvent(kind="convicted"):
            return "quarantined", event.note
        case StateEvent(kind="closed"):
            return "closed", event.note
        case StateEvent(kind="handed over"):
            return "escalated", event.note
        case _:
            return None


def _diagnosis(best: Hypothesis) -> str:
    phrase = FAULT_PHRASES.get(best.kind)
    return (
        in_tense(phrase, over=False).format(best.service) if phrase else hypothesis_in_words(best)
    )


def _certified_attempt(
    event: StateEvent, state_machine: IncidentStateMachine, number: int
) -> Attempt | None:
    incident = state_machine.incidents.get(event.incident) if event.incident is not None else None
    attempts = incident.attempts if incident is not None else ()
    return next(
        islice((it for it in attempts if it.certificate is not None), number - 1, None), None
    )


def _agreement(
    attempt: Attempt | None, state_machine: IncidentStateMachine
) -> tuple[str, str] | None:
    if attempt is None or attempt.certificate is None:
        return None
    actions = [
        f"undo the change of {it.service}"
        if isinstance(it, RevertChange)
        else describe_action(it, over=False)
        for it in attempt.certificate.plan.actions
    ]
    signers = f"{len(attempt.certificate.signatures)} of {len(state_machine.genesis.agents)} agents"
    return "agreed", f"{signers} signed: {join_with_and(actions)}"
