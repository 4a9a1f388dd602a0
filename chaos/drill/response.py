"""Builds the timeline of how a drill's fault was detected, diagnosed and fixed. No I/O."""

from collections.abc import Iterable, Sequence
from typing import Protocol

import msgspec

from chaos.drill.measurement import ActionTaken, seconds_since
from chaos.fleet.fault_requests import Intervention
from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.core.types import FaultKind, IncidentDiagnosed, OutcomeKind, ServiceName, StepExecuted


class RemediableFailure(Protocol):
    """A failure that certain actions can fix."""

    def is_fixed_by(self, action: str, service: str) -> bool:
        """Check whether running ``action`` on ``service`` fixes the failure."""
        ...


class Expectation(msgspec.Struct, frozen=True):
    """The ground truth of a fault: its correct diagnosis and fix.

    Held only in the drill's memory.
    """

    service: ServiceName
    kind: FaultKind
    repair: str
    """Wire name of the action that fixes the fault.

    If the action targets a different service, a space and that service's name follow. Empty if no
    permitted action fixes it.
    """
    instead: tuple[str, ...] = ()
    """Alternative actions that also fix the fault."""

    def is_fixed_by(self, action: str, service: str) -> bool:
        """Check whether running ``action`` on ``service`` fixes the fault."""
        known = {
            f"{repair} {self.service}" if " " not in repair else repair for repair in self.repairs
        }
        return f"{action} {service}" in known

    @property
    def repairs(self) -> tuple[str, ...]:
        """All actions that fix the fault."""
        return (self.repair, *self.instead) if self.repair else ()


class ReceivedStateEvent(msgspec.Struct, frozen=True):
    """An incident event and the time at which the engine received the ledger entry that caused it."""

    received_ns: int
    event: StateEvent = msgspec.field(name="happening")


class ResponseTimeline(msgspec.Struct, frozen=True):
    """When a drill's fault was detected, diagnosed and acted on, and with which actions.

    Times are CLOCK_MONOTONIC ns, or None if the event did not occur.
    """

    warned_ns: int | None
    """When an agent first forecast that a resource would run out."""
    detected_ns: int | None
    diagnosed_ns: int | None
    """When a diagnosis first ranked the correct service and fault kind highest."""
    decided_ns: int | None
    acted_ns: int | None
    diagnosis_right: bool | None
    """Whether the last diagnosis before the first action was correct. None if there was none."""
    actions: tuple[ActionTaken, ...]
    needless_actions: int
    escalated: bool = msgspec.field(name="handed_over")


def swarm_timeline(
    log: Sequence[ReceivedStateEvent],
    state_machine: IncidentStateMachine,
    truth: Expectation | None,
    injected_ns: int,
    also: Sequence[Expectation] = (),
) -> ResponseTimeline:
    """Return the timeline of the swarm's response since ``injected_ns``.

    Args:
        log: All events that the ledger produced.
        state_machine: The state machine with the ledger applied.
        truth: The injected failure, or None if there was none.
        injected_ns: The injection time.
        also: Any additional injected failures.
    """
    truths = (*([truth] if truth is not None else []), *also)
    after = [stamped for stamped in log if stamped.received_ns >= injected_ns]
    actions = tuple(_actions(after, state_machine, injected_ns))
    return ResponseTimeline(
        warned_ns=_first(after, "warned"),
        detected_ns=_first(after, "open"),
        diagnosed_ns=next(
            (s.received_ns for s in after if _diagnosed_truth(s.event, truths) is not None),
            None,
        ),
        decided_ns=_first(after, "decided"),
        acted_ns=_first(after, "acted on"),
        diagnosis_right=_all_diagnosed(after, truths)
        if also
        else _last_diagnosis_right(after, truths),
        actions=actions,
        needless_actions=count_needless_actions(actions, truth, also),
        escalated=any(
            incident.status is IncidentStatus.ESCALATED
            for incident in state_machine.incidents.values()
        )
        or _first(after, "handed over") is not None,
    )


def scripted_timeline(
    steps: Iterable[Intervention],
    truth: Expectation | None,
    injected_ns: int,
    also: Sequence[Expectation] = (),
) -> ResponseTimeline:
    """Return the timeline of a drill in which a simple script, not the agents, handled the fault.

    Scripts report only their actions, so the timeline has no detection or diagnosis times.
    """
    after = [step for step in steps if step.at_ns >= injected_ns]
    actions = tuple(
        ActionTaken(it.action, it.service, OutcomeKind.DONE, seconds_since(it.at_ns, injected_ns))
        for it in after
    )
    return ResponseTimeline(
        warned_ns=None,
        detected_ns=None,
        diagnosed_ns=None,
        decided_ns=None,
        acted_ns=after[0].at_ns if after else None,
        diagnosis_right=None,
        actions=actions,
        needless_actions=count_needless_actions(actions, truth, also),
        escalated=False,
    )


def count_needless_actions(
    actions: Iterable[ActionTaken],
    truth: RemediableFailure | None,
    also: Sequence[RemediableFailure] = (),
) -> int:
    """Count completed actions that were unnecessary: wrong target, wrong action, or a repeat."""
    left = [*([truth] if truth is not None else []), *also]
    found = 0
    for action in actions:
        if action.outcome != OutcomeKind.DONE:
            continue
        fixed_failure = next(
            (it for it in left if it.is_fixed_by(action.action, action.service)), None
        )
        if fixed_failure is None:
            found += 1
        else:
            left.remove(fixed_failure)
    return found


def _first(log: Iterable[ReceivedStateEvent], kind: str) -> int | None:
    return next((s.received_ns for s in log if s.event.kind == kind), None)


def _diagnosed_truth(event: StateEvent, truths: Sequence[Expectation]) -> Expectation | None:
    """Return the injected failure that the given diagnosis event names as the most likely cause.

    Return None if the event is a wrong diagnosis or not a diagnosis.
    """
    match event:
        case StateEvent(kind="diagnosed", operation=IncidentDiagnosed(hypotheses=(best, *_))):
            return next(
                (it for it in truths if (it.service, it.kind) == (best.service, best.kind)), None
            )
        case _:
            return None


def _last_diagnosis_right(
    log: Iterable[ReceivedStateEvent], truths: Sequence[Expectation]
) -> bool | None:
    """Check whether the last diagnosis before the first action was correct.

    None if there was none.
    """
    right: bool | None = None
    for stamped in log:
        if stamped.event.kind == "diagnosed":
            right = _diagnosed_truth(stamped.event, truths) is not None
        elif stamped.event.kind == "acted on":
            break
    return right


def _all_diagnosed(log: Sequence[ReceivedStateEvent], truths: Sequence[Expectation]) -> bool | None:
    """Check whether every injected failure was correctly diagnosed at some point.

    Return None if there was no diagnosis.
    """
    if _first(log, "diagnosed") is None:
        return None
    found = [_diagnosed_truth(stamped.event, truths) for stamped in log]
    return all(truth in found for truth in truths)


def _actions(
    log: Iterable[ReceivedStateEvent], state_machine: IncidentStateMachine, injected_ns: int
) -> Iterable[ActionTaken]:
    plans = {
        certificate_digest(attempt.body): attempt.certificate.plan
        for incident in state_machine.incidents.values()
        for attempt in incident.attempts
        if attempt.body is not None and attempt.certificate is not None
    }
    for stamped in log:
        match stamped.event:
            case StateEvent(kind="acted", operation=StepExecuted() as acted):
                action = plans[acted.certificate].actions[acted.step]
                yield ActionTaken(
                    action=tag_of(action),
                    service=action.service,
                    outcome=str(acted.outcome),
                    at_s=seconds_since(stamped.received_ns, injected_ns),
                )
            case _:
                pass
