"""The deployment state machine: every path through it, and every way to resume it."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from infra.deploy.machine import (
    InvalidDeployTransition,
    RequestPlanApproval,
    RollBackToKnownGood,
    RunFinished,
    RunPreflight,
    apply_event,
    initial_state,
    next_action,
    replay_events,
)
from infra.deploy.run import (
    FINAL_PHASES,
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

GOOD = (
    DeployCheckResult("http", DeployCheckVerdict.OK, "200"),
    DeployCheckResult("agents", DeployCheckVerdict.CONTROL_PLANE_ONLY, "-"),
)
BAD = (DeployCheckResult("http", DeployCheckVerdict.FAILED, "503"),)
PLAN = "ab" * 32


def began(
    kind: DeployKind = DeployKind.APPLY,
    *,
    good: int = 3,
    approval: bool = False,
    name: bool = False,
) -> DeployStarted:
    return DeployStarted(4, kind, "prod", "AWS", "b1", approval, name, 60, good)


def planned(changes: int = 2) -> DeployPlanned:
    return DeployPlanned(PLAN, changes, ("S",) if changes else (), 0)


BEFORE: list[AnyDeployEvent] = [PreflightCompleted(GOOD), AssemblySynthesised("aa"), planned()]


def state_after(first: DeployStarted, *events: AnyDeployEvent) -> DeployRunState:
    return replay_events([first, *events])


def test_a_successful_deployment_is_done() -> None:
    run = state_after(
        began(), *BEFORE, DeployStepSucceeded(), DeployHealthChecked(GOOD), BakeCompleted((), 3)
    )

    assert run.phase is DeployPhase.DONE
    assert run.is_successful
    assert next_action(run) == RunFinished()


def test_a_failed_preflight_check_refuses_the_deployment() -> None:
    run = state_after(
        began(),
        PreflightCompleted(
            (DeployCheckResult("account", DeployCheckVerdict.FAILED, "another one"),)
        ),
    )

    assert run.phase is DeployPhase.REFUSED
    assert "another one" in run.reason


def test_a_skipped_check_does_not_refuse_the_deployment() -> None:
    run = state_after(
        began(),
        PreflightCompleted((DeployCheckResult("types", DeployCheckVerdict.NOT_CHECKED, "-"),)),
    )

    assert run.phase is DeployPhase.SYNTHESIS


@pytest.mark.parametrize("kind", [DeployKind.PLAN, DeployKind.APPLY])
def test_a_plan_waits_for_the_approval_of_its_own_digest(kind: DeployKind) -> None:
    run = state_after(began(kind, approval=True), *BEFORE)

    assert next_action(run) == RequestPlanApproval(PLAN, needs_name=False)
    with pytest.raises(InvalidDeployTransition, match="approval is for plan"):
        apply_event(run, DeployApproved("cd" * 32, "anna"))
    approved, _ = apply_event(run, DeployApproved(PLAN, "anna"))
    assert (approved.phase, approved.approved_by) == (DeployPhase.APPLY, "anna")


def test_production_is_approved_by_typing_its_name_too() -> None:
    run = state_after(began(approval=True, name=True), *BEFORE)

    with pytest.raises(InvalidDeployTransition, match="typing the environment's name"):
        apply_event(run, DeployApproved(PLAN, "anna", "staging"))
    assert apply_event(run, DeployApproved(PLAN, "anna", "prod"))[0].phase is DeployPhase.APPLY


def test_an_empty_plan_needs_no_approval_but_health_is_still_checked() -> None:
    run = state_after(
        began(approval=True),
        PreflightCompleted(()),
        AssemblySynthesised("aa"),
        planned(0),
        DeployStepSucceeded(),
    )

    assert run.phase is DeployPhase.HEALTH


@pytest.mark.parametrize(
    "failing",
    [
        [DeployStepFailed("the queue's name is taken")],
        [DeployStepSucceeded(), DeployHealthChecked(BAD)],
        [DeployStepSucceeded(), DeployHealthChecked(GOOD), BakeCompleted(("ic-prod-errors",), 3)],
        [DeployStepSucceeded(), DeployStepFailed("the account is gone")],
    ],
)
def test_any_failure_after_a_change_rolls_back_to_the_last_good_build(
    failing: list[AnyDeployEvent],
) -> None:
    run = state_after(began(good=3), *BEFORE, *failing)

    assert next_action(run) == RollBackToKnownGood(3, again=False)
    assert run.reason
    back = state_after(
        began(good=3), *BEFORE, *failing, DeployStepSucceeded(), DeployHealthChecked(GOOD)
    )
    assert back.phase is DeployPhase.ROLLED_BACK
    assert not back.is_successful


def test_a_failure_without_a_good_build_reports_that_and_the_next_step() -> None:
    run = state_after(began(good=0), *BEFORE, DeployStepFailed("no"))

    assert run.phase is DeployPhase.FAILED
    assert "no known good deployment to roll back to" in run.reason
    assert "main.py deploy destroy prod" in run.remedy


def test_a_failed_rollback_is_retried_once_and_then_escalated() -> None:
    run = state_after(began(), *BEFORE, DeployStepFailed("first"), DeployStepFailed("lost"))
    assert next_action(run) == RollBackToKnownGood(3, again=True)

    run = state_after(
        began(),
        *BEFORE,
        DeployStepFailed("first"),
        DeployStepFailed("lost"),
        DeployStepFailed("lost again"),
    )
    assert run.phase is DeployPhase.FAILED
    assert "first" in run.reason
    assert "lost again" in run.reason
    assert run.remedy


def test_a_rollback_whose_checks_fail_is_a_failure() -> None:
    run = state_after(
        began(), *BEFORE, DeployStepFailed("no"), DeployStepSucceeded(), DeployHealthChecked(BAD)
    )

    assert run.phase is DeployPhase.FAILED
    assert "after the rollback" in run.reason


def test_a_manual_rollback_needs_a_good_build() -> None:
    assert (
        state_after(began(DeployKind.ROLLBACK, good=0), PreflightCompleted(GOOD)).phase
        is DeployPhase.REFUSED
    )
    run = state_after(
        began(DeployKind.ROLLBACK),
        PreflightCompleted(GOOD),
        DeployStepSucceeded(),
        DeployHealthChecked(GOOD),
    )
    assert run.is_successful


def test_destroying_ends_destroyed() -> None:
    assert (
        state_after(
            began(DeployKind.DESTROY), PreflightCompleted(GOOD), DeployStepSucceeded()
        ).phase
        is DeployPhase.DESTROYED
    )


def test_stopping_before_a_change_refuses_and_after_it_fails() -> None:
    assert (
        state_after(began(approval=True), *BEFORE, DeployStopped("no")).phase is DeployPhase.REFUSED
    )
    assert state_after(began(), *BEFORE, DeployStopped("taken away")).phase is DeployPhase.FAILED


def test_an_event_out_of_order_is_rejected() -> None:
    with pytest.raises(InvalidDeployTransition):
        apply_event(initial_state(began()), DeployStepSucceeded())
    with pytest.raises(InvalidDeployTransition):
        apply_event(
            state_after(began(DeployKind.DESTROY), PreflightCompleted(GOOD), DeployStepSucceeded()),
            DeployStopped("late"),
        )
    with pytest.raises(InvalidDeployTransition):
        replay_events([])


# --- properties -----------------------------------------------------------------------------------


def world(run: DeployRunState, draw: random.Random) -> AnyDeployEvent:
    """Return a random event that may follow the pending action."""
    if draw.random() < 0.2:
        return DeployStepFailed("the world")
    checked = BAD if draw.random() < 0.3 else GOOD
    match run.phase:
        case DeployPhase.PREFLIGHT:
            return PreflightCompleted(checked)
        case DeployPhase.SYNTHESIS:
            return AssemblySynthesised("aa")
        case DeployPhase.PLAN:
            return planned(draw.randrange(3))
        case DeployPhase.APPROVAL:
            return (
                DeployApproved(run.plan, "anna", run.environment)
                if draw.random() < 0.8
                else DeployStopped("-")
            )
        case DeployPhase.HEALTH | DeployPhase.RECHECK:
            return DeployHealthChecked(checked)
        case DeployPhase.BAKE:
            return BakeCompleted(("alarm",) if draw.random() < 0.3 else (), 1)
        case _:
            return DeployStepSucceeded()


@given(
    st.sampled_from([DeployKind.APPLY, DeployKind.ROLLBACK, DeployKind.DESTROY]),
    st.integers(0, 1),
    st.booleans(),
    st.integers(0, 2**32),
)
def test_every_deployment_ends_and_resumes_correctly_after_any_crash(
    kind: DeployKind, good: int, approval: bool, seed: int
) -> None:
    draw = random.Random(seed)
    events: list[AnyDeployEvent] = [began(kind, good=good, approval=approval, name=approval)]
    run = initial_state(began(kind, good=good, approval=approval, name=approval))
    seen = {run.phase}
    while not run.over:
        assert len(events) < 20, "a run ends"
        event = world(run, draw)
        run, effect = apply_event(run, event)
        events.append(event)
        seen.add(run.phase)
        # A process that crashed here and restarted has the same state and next action.
        assert replay_events(events) == run
        assert next_action(replay_events(events)) == effect
        assert isinstance(effect, RunFinished) == (run.phase in FINAL_PHASES)

    if run.phase is DeployPhase.REFUSED:
        assert seen <= PRE_CHANGE_PHASES | {DeployPhase.REFUSED}, (
            "refused means that nothing was changed"
        )
    if run.phase is DeployPhase.FAILED:
        assert run.reason
        assert run.remedy
    if run.phase in (DeployPhase.DONE, DeployPhase.ROLLED_BACK) and run.findings:
        assert all(finding.verdict is not DeployCheckVerdict.FAILED for finding in run.findings)
    assert RunPreflight() == next_action(initial_state(began(kind)))
