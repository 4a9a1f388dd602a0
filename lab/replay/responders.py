"""The operator and the actuator of a replay, which repeat what they did in the recorded run. No I/O.

Recorded telemetry shows the effect of the recorded fixes. A replay is therefore valid only while it
runs the same fixes at about the same times.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from engine.consensus.cluster.certificate import certificate_digest, plan_digest
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, StateEvent
from engine.core.types import (
    AttemptApproved,
    AuthorId,
    CommandId,
    Digest,
    IncidentKey,
    LedgerEntry,
    Operation,
    PlanApproved,
    PlanRejected,
    RemediationPlan,
    StepExecuted,
    StepFailureExplained,
    StepStarted,
    UndoStepExecuted,
)

GRACE_MS = 2_000
"""How long after a recorded fix the telemetry is still taken to show the fault."""
Answer = PlanApproved | PlanRejected | AttemptApproved
StepReport = StepExecuted | UndoStepExecuted | StepStarted | StepFailureExplained


def plan_label(plan: RemediationPlan) -> str:
    """Return the kind and the service of each action of a plan, such as ``restart web``."""
    return ", ".join(f"{it.__struct_config__.tag} {it.service}" for it in plan.actions)


@dataclass
class _Execution:
    plan: str
    reports: deque[tuple[int, AuthorId, StepReport]] = field(default_factory=deque)
    certificate: Digest | None = None
    """The replay's certificate for the same plan, once there is one."""


@dataclass(frozen=True)
class _RecordedAnswer:
    at_ms: int
    operator: AuthorId
    command: CommandId
    plan: str
    is_approved: bool


class RecordedResponses:
    """Collects what operators, the engine and the actuator submitted, from the recorded ledger."""

    def __init__(self, state_machine: IncidentStateMachine, start_ms: int) -> None:
        self._state_machine = state_machine
        self._start_ms = start_ms
        self._plans: dict[Digest, str] = {}
        """The label of each plan, by the digest of the plan and of its certificate."""
        self.answers: list[_RecordedAnswer] = []
        self.executions: dict[Digest, _Execution] = {}
        self.others: deque[tuple[int, AuthorId, Operation]] = deque()

    def on_entry(self, _entry: LedgerEntry, events: Sequence[StateEvent], at_ms: int) -> None:
        """Record the operations of a ledger entry that the state machine has applied."""
        for incident in self._state_machine.open_incidents:
            attempt = incident.attempt
            for it in attempt.proposals.values():
                self._plans[plan_digest(it.plan)] = plan_label(it.plan)
            if attempt.body is not None:
                self._plans[certificate_digest(attempt.body)] = self._plans.get(
                    attempt.body.plan, ""
                )
        agents = self._state_machine.genesis.agent_keys()
        for event in events if at_ms >= self._start_ms else ():
            operation = event.operation
            is_own_event = operation is not None and event.kind == operation.__struct_config__.tag
            if operation is not None and is_own_event and event.author not in agents:
                self._add(at_ms, event.author, operation)

    def _add(self, at_ms: int, author: AuthorId, operation: Operation) -> None:
        if isinstance(operation, Answer):
            is_approved = getattr(operation, "approved", isinstance(operation, PlanApproved))
            plan = self._plans.get(operation.plan, "")
            self.answers.append(
                _RecordedAnswer(at_ms, author, operation.command, plan, is_approved)
            )
        elif isinstance(operation, StepReport):
            plan = self._plans.get(operation.certificate, "")
            execution = self.executions.setdefault(operation.certificate, _Execution(plan))
            execution.reports.append((at_ms, author, operation))
        else:
            self.others.append((at_ms, author, operation))


class Responders:
    """Answers and executes the plans of a replay as the recorded run did, and no others."""

    def __init__(
        self, state_machine: IncidentStateMachine, recorded: RecordedResponses, delay_ms: int
    ) -> None:
        """Repeat the ``recorded`` responses. The agents get their inputs up to ``delay_ms`` late."""
        self._state_machine = state_machine
        self._answers = list(recorded.answers)
        self._others = deque(recorded.others)
        self._executions = [
            _Execution(it.plan, deque(it.reports)) for it in recorded.executions.values()
        ]
        self._grace_ms = GRACE_MS + delay_ms
        self._answered: set[tuple[IncidentKey, int]] = set()
        self.divergence = ""
        """Why the rest of the recording does not apply to this replay. Empty while it does."""

    def due(self, now_ms: int) -> Iterator[tuple[AuthorId, Operation]]:
        """Yield the operations that the operator and the actuator submit now."""
        while self._others and self._others[0][0] <= now_ms:
            yield self._others.popleft()[1:]
        yield from self._answer(now_ms)
        self._match_certificates()
        for execution in self._executions:
            reports = execution.reports
            if execution.certificate is None:
                if reports[0][0] + self._grace_ms < now_ms:
                    self.divergence = f"only the recorded run executed “{execution.plan}”"
                continue
            while reports and reports[0][0] <= now_ms:
                _, author, report = reports.popleft()
                yield author, replace(report, certificate=execution.certificate)

    def _answer(self, now_ms: int) -> Iterator[tuple[AuthorId, Operation]]:
        for incident in self._state_machine.open_incidents:
            attempt = incident.attempt
            is_waiting = incident.status is IncidentStatus.AWAITING_APPROVAL
            if (
                not is_waiting
                or attempt.live is None
                or (incident.key, attempt.number) in self._answered
            ):
                continue
            label, digest = plan_label(attempt.live.plan), plan_digest(attempt.live.plan)
            answer = next((it for it in self._answers if it.plan == label), None)
            if answer is not None and answer.at_ms <= now_ms:
                self._answers.remove(answer)
                self._answered.add((incident.key, attempt.number))
                yield (
                    answer.operator,
                    AttemptApproved(
                        answer.command, incident.key, attempt.number, digest, answer.is_approved
                    ),
                )

    def _match_certificates(self) -> None:
        for incident in self._state_machine.open_incidents:
            certificate = incident.attempt.certificate
            if incident.status is not IncidentStatus.CERTIFIED or certificate is None:
                continue
            digest, label = certificate_digest(certificate.body), plan_label(certificate.plan)
            if any(it.certificate == digest for it in self._executions):
                continue
            same = (it for it in self._executions if it.certificate is None and it.plan == label)
            if (execution := next(same, None)) is None:
                self.divergence = f"only the replay executed “{label}”"
            else:
                execution.certificate = digest
