"""The state machine of a deployment run, whose state is the replay of its journal. No I/O.

``apply_event(run, event)`` returns the state after an event and the next action. The action depends
only on the state, so a process can resume a crashed run by replaying the journal. The action may
already have been executed before the crash, so every action must be idempotent.

The phases of an ``apply``::

    pre-flight → synthesis → plan → approval → apply → health → bake → done
                                                 └────────┴───────┴──→ rollback → recheck → rolled back
"""

from dataclasses import dataclass, replace
from typing import assert_never

from engine.core.installation import COMMAND
from infra.deploy.run import (
    PRE_CHANGE_PHASES,
    AnyDeployEvent,
    AssemblySynthesised,
    BakeCompleted,
    DeployApproved,
    DeployCheckResult,
    DeployCheckVerdict,
    DeployHealthChecked,
    DeployKind,
    DeployPhase,
    DeployPlanned,
    DeployRunState,
    DeployStarted,
    DeployStepFailed,
    DeployStepSucceeded,
    DeployStopped,
    PreflightCompleted,
)

MAX_ROLLBACKS = 2
"""Maximum rollback attempts.

A failed rollback is retried once after stuck stacks are recovered. Then the run fails and needs an operator.
"""


class InvalidDeployTransition(ValueError):
    """An event is invalid in the run's current phase, because of a bug or an edited journal."""


# --- actions --------------------------------------------------------------------------------------


@dataclass(frozen=True)
class RunPreflight:
    """Action: run the pre-flight checks."""


@dataclass(frozen=True)
class SynthesiseAssembly:
    """Action: synthesise and store the cloud assembly."""


@dataclass(frozen=True)
class MakePlan:
    """Action: create the change sets and build the plan from them."""


@dataclass(frozen=True)
class RequestPlanApproval:
    """Action: wait for a user to approve the plan."""

    plan: str
    needs_name: bool


@dataclass(frozen=True)
class ApplyStacks:
    """Action: execute exactly the planned change sets."""

    plan: str
    stacks: tuple[str, ...]


@dataclass(frozen=True)
class CheckHealth:
    """Action: run the health checks on the deployment."""


@dataclass(frozen=True)
class WatchAlarms:
    """Action: watch the environment's alarms for ``seconds``."""

    seconds: int


@dataclass(frozen=True)
class RollBackToKnownGood:
    """Action: roll back by redeploying the CDK assembly of the last known good deployment."""

    good: int
    again: bool
    """Whether this is a retry, in which case stuck stacks are recovered first."""


@dataclass(frozen=True)
class DestroyStacks:
    """Action: delete all stacks."""


@dataclass(frozen=True)
class RunFinished:
    """Marker that there is no next action, because the deployment run has ended."""


DeployAction = (
    RunPreflight
    | SynthesiseAssembly
    | MakePlan
    | RequestPlanApproval
    | ApplyStacks
    | CheckHealth
    | WatchAlarms
    | RollBackToKnownGood
    | DestroyStacks
    | RunFinished
)


def next_action(run: DeployRunState) -> DeployAction:
    """Return the next step of a deployment run, which depends only on the run's state."""
    match run.phase:
        case DeployPhase.PREFLIGHT:
            return RunPreflight()
        case DeployPhase.SYNTHESIS:
            return SynthesiseAssembly()
        case DeployPhase.PLAN:
            return MakePlan()
        case DeployPhase.APPROVAL:
            return RequestPlanApproval(run.plan, run.needs_name)
        case DeployPhase.APPLY:
            return ApplyStacks(run.plan, run.stacks)
        case DeployPhase.HEALTH | DeployPhase.RECHECK:
            return CheckHealth()
        case DeployPhase.BAKE:
            return WatchAlarms(run.bake_s)
        case DeployPhase.ROLLBACK:
            return RollBackToKnownGood(run.good, run.rollbacks > 1)
        case DeployPhase.DESTROY:
            return DestroyStacks()
        case (
            DeployPhase.DONE
            | DeployPhase.ROLLED_BACK
            | DeployPhase.DESTROYED
            | DeployPhase.REFUSED
            | DeployPhase.FAILED
        ):
            return RunFinished()
        case _:
            assert_never(run.phase)


def initial_state(event: DeployStarted) -> DeployRunState:
    """Return the initial state of the deployment run that ``event`` starts."""
    return DeployRunState(
        number=event.number,
        kind=event.kind,
        environment=event.environment,
        target=event.target,
        build=event.build,
        needs_approval=event.needs_approval,
        needs_name=event.needs_name,
        bake_s=event.bake_s,
        good=event.good,
    )


def apply_event(run: DeployRunState, event: AnyDeployEvent) -> tuple[DeployRunState, DeployAction]:
    """Return the run's state after ``event``, and the next action.

    Raises:
        InvalidDeployTransition: The event is invalid in the run's current phase.
    """
    after = _transition(run, event)
    return after, next_action(after)


def replay_events(events: list[AnyDeployEvent]) -> DeployRunState:
    """Replay a journal's ``events`` and return the resulting state.

    Raises:
        InvalidDeployTransition: The events are not a valid sequence for one run.
    """
    if not events or not isinstance(events[0], DeployStarted):
        raise InvalidDeployTransition("a journal must start with a `began` event")
    run = initial_state(events[0])
    for event in events[1:]:
        run = _transition(run, event)
    return run


def _transition(run: DeployRunState, event: AnyDeployEvent) -> DeployRunState:
    match event:
        case DeployStopped(reason) if not run.over:
            return _after_stop(run, reason)
        case DeployStepFailed() if not run.over:
            return _after_failure(run, event)
        case DeployApproved() | PreflightCompleted() | AssemblySynthesised() | DeployPlanned():
            return _before_changes(run, event)
        case DeployStepSucceeded() | DeployHealthChecked() | BakeCompleted():
            return _during_changes(run, event)
        case _:
            raise _invalid_transition(run, event)


def _before_changes(
    run: DeployRunState,
    event: DeployApproved | PreflightCompleted | AssemblySynthesised | DeployPlanned,
) -> DeployRunState:
    match run.phase, event:
        case DeployPhase.PREFLIGHT, PreflightCompleted(findings):
            return _after_preflight(run, findings)
        case DeployPhase.SYNTHESIS, AssemblySynthesised(assembly):
            return _with(run, phase=DeployPhase.PLAN, assembly=assembly)
        case DeployPhase.PLAN, DeployPlanned():
            return _after_plan(run, event)
        case DeployPhase.APPROVAL, DeployApproved():
            return _after_approval(run, event)
        case _:
            raise _invalid_transition(run, event)


def _during_changes(
    run: DeployRunState, event: DeployStepSucceeded | DeployHealthChecked | BakeCompleted
) -> DeployRunState:
    match run.phase, event:
        case DeployPhase.APPLY, DeployStepSucceeded():
            return _with(run, phase=DeployPhase.HEALTH)
        case DeployPhase.HEALTH, DeployHealthChecked(findings):
            return _after_health(run, findings)
        case DeployPhase.BAKE, BakeCompleted(alarms):
            if alarms:
                return _start_rollback(run, f"alarm during the bake period: {', '.join(alarms)}")
            return _with(run, phase=DeployPhase.DONE)
        case DeployPhase.ROLLBACK, DeployStepSucceeded():
            return _with(run, phase=DeployPhase.RECHECK)
        case DeployPhase.RECHECK, DeployHealthChecked(findings):
            return _after_recheck(run, findings)
        case DeployPhase.DESTROY, DeployStepSucceeded():
            return _with(run, phase=DeployPhase.DESTROYED)
        case _:
            raise _invalid_transition(run, event)


def _invalid_transition(run: DeployRunState, event: AnyDeployEvent) -> InvalidDeployTransition:
    return InvalidDeployTransition(
        f"{type(event).__name__} is not valid in phase {run.phase.value}"
    )


def _with(run: DeployRunState, **changes: object) -> DeployRunState:
    return replace(run, **changes)  # type: ignore[arg-type] # each caller names fields of Run


def _after_preflight(
    run: DeployRunState, findings: tuple[DeployCheckResult, ...]
) -> DeployRunState:
    bad = [finding for finding in findings if finding.verdict is DeployCheckVerdict.FAILED]
    if bad:
        reason = "; ".join(f"{finding.name}: {finding.evidence}" for finding in bad)
        return _with(run, phase=DeployPhase.REFUSED, reason=reason)
    match run.kind:
        case DeployKind.DESTROY:
            return _with(run, phase=DeployPhase.DESTROY)
        case DeployKind.ROLLBACK:
            if not run.good:
                return _with(
                    run,
                    phase=DeployPhase.REFUSED,
                    reason="there is no known good deployment to roll back to",
                )
            return _with(run, phase=DeployPhase.ROLLBACK, rollbacks=1)
        case DeployKind.PLAN | DeployKind.APPLY:
            return _with(run, phase=DeployPhase.SYNTHESIS)


def _after_plan(run: DeployRunState, plan: DeployPlanned) -> DeployRunState:
    run = _with(run, plan=plan.plan, changes=plan.changes, stacks=plan.stacks, dangers=plan.dangers)
    if run.kind is DeployKind.PLAN or (run.needs_approval and plan.changes):
        return _with(run, phase=DeployPhase.APPROVAL)
    # A plan without changes needs no approval. The health checks still run.
    return _with(
        run, phase=DeployPhase.APPLY, approved_by="" if plan.changes else "nothing changes"
    )


def _after_approval(run: DeployRunState, event: DeployApproved) -> DeployRunState:
    if event.plan != run.plan:
        raise InvalidDeployTransition(
            f"the approval is for plan {event.plan[:12]}, but the current plan is {run.plan[:12]}"
        )
    if run.needs_name and event.typed_name != run.environment:
        raise InvalidDeployTransition(
            f"approving a plan for {run.environment} requires typing the environment's name"
        )
    # Approval turns a ``plan`` run into an ``apply`` run.
    return _with(run, phase=DeployPhase.APPLY, kind=DeployKind.APPLY, approved_by=event.by)


def _failures(findings: tuple[DeployCheckResult, ...]) -> str:
    return "; ".join(
        f"{finding.name}: {finding.evidence}"
        for finding in findings
        if finding.verdict is DeployCheckVerdict.FAILED
    )


def _after_health(run: DeployRunState, findings: tuple[DeployCheckResult, ...]) -> DeployRunState:
    run = _with(run, findings=findings)
    failures = _failures(findings)
    return (
        _start_rollback(run, f"health: {failures}")
        if failures
        else _with(run, phase=DeployPhase.BAKE)
    )


def _after_recheck(run: DeployRunState, findings: tuple[DeployCheckResult, ...]) -> DeployRunState:
    run = _with(run, findings=findings)
    failures = _failures(findings)
    if not failures:
        return _with(run, phase=DeployPhase.ROLLED_BACK)
    return _with(
        run,
        phase=DeployPhase.FAILED,
        reason=f"{run.reason or 'rollback'}; after the rollback: {failures}",
        remedy=(
            f"run {COMMAND} deploy health {run.environment} to see what is wrong with the "
            "restored deployment"
        ),
    )


def _start_rollback(run: DeployRunState, reason: str) -> DeployRunState:
    """Move a deployment to the rollback phase, or fail it if there is no good deployment to restore."""
    if run.good:
        return _with(run, phase=DeployPhase.ROLLBACK, reason=reason, rollbacks=run.rollbacks + 1)
    return _with(
        run,
        phase=DeployPhase.FAILED,
        reason=f"{reason} (there is no known good deployment to roll back to)",
        remedy=(
            f"fix the cause and run {COMMAND} deploy apply {run.environment} again, or "
            f"run {COMMAND} deploy destroy {run.environment}"
        ),
    )


def _after_stop(run: DeployRunState, reason: str) -> DeployRunState:
    if run.phase in PRE_CHANGE_PHASES:
        return _with(run, phase=DeployPhase.REFUSED, reason=reason)
    return _with(run, phase=DeployPhase.FAILED, reason=f"stopped in {run.phase.value}: {reason}")


def _after_failure(run: DeployRunState, event: DeployStepFailed) -> DeployRunState:
    """Return the run's state after a step has failed."""
    match run.phase:
        case phase if phase in PRE_CHANGE_PHASES:
            return _with(run, phase=DeployPhase.REFUSED, reason=event.reason, remedy=event.remedy)
        case DeployPhase.APPLY | DeployPhase.HEALTH | DeployPhase.BAKE:
            return _start_rollback(run, f"{run.phase.value}: {event.reason}")
        case DeployPhase.ROLLBACK if run.rollbacks < MAX_ROLLBACKS:
            return _with(run, rollbacks=run.rollbacks + 1)
        case _:
            return _with(
                run,
                phase=DeployPhase.FAILED,
                reason="; ".join(filter(None, (run.reason, f"{run.phase.value}: {event.reason}"))),
                remedy=event.remedy or f"{COMMAND} deploy {run.kind.value} {run.environment}",
            )
