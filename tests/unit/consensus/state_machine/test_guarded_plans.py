"""Plans of format 4.2: validation, mandatory approval, approval by attempt and credit for a fix."""

from collections.abc import Callable
from typing import get_args

import pytest
from msgspec.structs import replace

from engine.agents.planning.timeouts import adjust_deadlines
from engine.consensus.cluster.action_catalogue import plan_rejection_reason
from engine.consensus.cluster.catalogues import RELEASED
from engine.consensus.cluster.certificate import plan_digest
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import DRILL_RULES, DRY_RUN_RULES, SLOW_STEP_MS, Limits, Rules
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.action_results import has_slow_step
from engine.consensus.state_machine.state import ActionTrackRecord
from engine.core.codec import NO_DIGEST
from engine.core.types import (
    AttemptApproved,
    ChangeInitiator,
    GenericAction,
    GuardedAction,
    IncidentStep,
    IncidentTakenOver,
    ObjectRef,
    OutcomeKind,
    Policy,
    RemediationPlan,
    RiskLevel,
    ServiceChangeKind,
    ServiceChangeObserved,
    StepStarted,
)
from engine.outputs.summary.actions import judge_attempt
from tests.cluster_harness import (
    AGENTS,
    CATALOG,
    CHECKOUT,
    MANIFEST,
    OPERATOR,
    PAYMENTS,
    ClusterHarness,
    plan_of,
    restart,
    roll_back,
)
from tests.guarded_examples import (
    CLOSE_IDLE,
    EXAMPLES,
    FREE_DISK,
    RESTART_REPLICA,
    REVERT,
    RUN_COMMAND,
    START,
    STOP_QUERY,
)

NEEDS_APPROVAL = (
    START,
    replace(STOP_QUERY, has_writes=True),
    replace(REVERT, has_migration=True),
    replace(REVERT, restores_secret=True),
)


def plan_with(*actions: GuardedAction) -> RemediationPlan:
    return plan_of(*actions, service=PAYMENTS)


def test_every_guarded_action_has_a_valid_example() -> None:
    assert set(map(type, EXAMPLES)) == set(get_args(GuardedAction)) - {GenericAction}
    assert not any(plan_rejection_reason(plan_with(it), MANIFEST) for it in EXAMPLES)


@pytest.mark.parametrize(
    "action",
    [
        replace(REVERT, restored=REVERT.expected),
        replace(STOP_QUERY, session=ObjectRef("session", "4242")),
        replace(STOP_QUERY, session=ObjectRef("session", "1; drop table a", started_ms=7)),
        replace(CLOSE_IDLE, max_count=0),
        replace(RESTART_REPLICA, replica=ObjectRef("replica", "")),
        replace(START, stopped_ms=-1),
        replace(FREE_DISK, category="a b"),
        replace(FREE_DISK, max_bytes=0),
        replace(RUN_COMMAND, is_undo=True),
        replace(RUN_COMMAND, name="$(id)"),
    ],
)
def test_a_plan_with_an_invalid_field_is_rejected(action: GuardedAction) -> None:
    assert plan_rejection_reason(plan_with(action), MANIFEST)


def test_reverting_a_shared_release_is_no_riskier_than_reverting_one_service() -> None:
    assert plan_with(REVERT, replace(REVERT, service=CATALOG)).risk is RiskLevel.MEDIUM
    assert plan_with(REVERT, replace(RUN_COMMAND, service=CATALOG)).risk is RiskLevel.HIGH


@pytest.mark.parametrize("action", NEEDS_APPROVAL)
def test_some_actions_are_never_automatic(action: GuardedAction) -> None:
    harness = ClusterHarness(DRILL_RULES)
    harness.open()
    harness.decide(plan_with(action))

    assert harness.status() is IncidentStatus.AWAITING_APPROVAL
    assert ClusterHarness(DRY_RUN_RULES).state_machine.mode(plan_with(action)) is Policy.OBSERVE


def test_a_new_kind_of_fix_asks_until_it_has_helped() -> None:
    harness, plan = ClusterHarness(Rules()), plan_with(RESTART_REPLICA)
    assert (harness.state_machine.mode(restart()), harness.state_machine.mode(plan)) == (
        Policy.AUTO,
        Policy.ASK,
    )
    harness.open()
    harness.decide(plan)
    harness.approve()
    harness.certify()
    harness.act()
    harness.recover()

    harness.end_probation()
    assert harness.state_machine.mode(plan) is Policy.AUTO


@pytest.mark.parametrize("approved", [True, False])
def test_an_answer_counts_although_votes_arrived_after_the_plan_was_shown(
    *, approved: bool
) -> None:
    harness = ClusterHarness(Rules())
    harness.open()
    harness.propose(roll_back())
    answer = AttemptApproved(harness.command(), CHECKOUT, 1, plan_digest(roll_back()), approved)
    harness.accept(*AGENTS[:4])

    harness.submit(OPERATOR, answer)

    first = harness.incident.attempts[0]
    assert (first.body is not None and first.body.approval != NO_DIGEST) is approved
    assert harness.attempt.number == (1 if approved else 2)


def test_an_approval_does_not_carry_over_to_another_attempt_or_plan() -> None:
    harness = ClusterHarness(Rules())
    harness.open()
    harness.elapse(IncidentStep.PLAN)
    harness.decide(roll_back())

    for attempt, plan in ((1, roll_back()), (2, roll_back(pid=1))):
        answer = AttemptApproved(harness.command(), CHECKOUT, attempt, plan_digest(plan), True)
        assert harness.ignored(OPERATOR, answer)


def certified(harness: ClusterHarness) -> None:
    harness.open()
    harness.decide(roll_back())
    harness.certify()


def test_the_agents_wait_longer_for_a_step_that_has_started() -> None:
    harness = ClusterHarness()
    certified(harness)

    def deadline() -> int:
        is_running = has_slow_step(harness.state_machine, harness.incident)
        awaited = [(IncidentStep.ACT, 60_000)]
        return adjust_deadlines(
            awaited, harness.incident, is_for_people=False, lag_ms=0, is_running=is_running
        )[0][1]

    assert deadline() == 60_000
    harness.submit(ACTUATOR, StepStarted(harness.certificate_name, 0))
    assert deadline() == 60_000 + SLOW_STEP_MS
    harness.act()
    harness.worsen()
    assert not has_slow_step(harness.state_machine, harness.incident)


def in_time(harness: ClusterHarness) -> None:
    harness.act()


def finishes_late(harness: ClusterHarness) -> None:
    name = harness.certificate_name
    harness.elapse(IncidentStep.ACT)
    harness.act(certificate=name)


def recovers_late(harness: ClusterHarness) -> None:
    harness.act()
    harness.elapse(IncidentStep.RECOVER)


def has_unknown_outcome(harness: ClusterHarness) -> None:
    harness.act(OutcomeKind.UNKNOWN)


def is_taken_over(harness: ClusterHarness) -> None:
    harness.act()
    harness.submit(
        OPERATOR, IncidentTakenOver(harness.command(), CHECKOUT, harness.incident.version)
    )


def is_deployed_over(harness: ClusterHarness) -> None:
    harness.act()
    harness.submit_from_all(
        AGENTS[:2],
        ServiceChangeObserved(PAYMENTS, ServiceChangeKind.RELEASED, ChangeInitiator.DEPLOYMENT, 7),
    )


def needs_another_fix(harness: ClusterHarness) -> None:
    recovers_late(harness)
    harness.run_to_acted(restart())


@pytest.mark.parametrize(
    ("course", "helped"),
    [
        (in_time, True),
        (finishes_late, None),
        (recovers_late, None),
        (has_unknown_outcome, None),
        (is_taken_over, None),
        (is_deployed_over, None),
        (needs_another_fix, False),
    ],
)
def test_a_rollback_gets_credit_or_blame_only_if_its_effect_is_known(
    course: Callable[[ClusterHarness], None], *, helped: bool | None
) -> None:
    harness = ClusterHarness()
    certified(harness)
    course(harness)
    harness.recover()

    expected = None if helped is None else ActionTrackRecord(int(helped), int(not helped))
    assert harness.status() is IncidentStatus.RECOVERED
    harness.end_probation()
    assert harness.state_machine.records.get("payments roll-back") == expected
    assert (
        judge_attempt(harness.incident, harness.incident.attempts[0], harness.state_machine)[0]
        is helped
    )


@pytest.mark.parametrize(("version", "helped"), [((4, 1), 1), ((4, 2), 0)])
def test_a_restart_gets_no_credit_for_a_recovery_after_the_escalation(
    version: tuple[int, int], helped: int
) -> None:
    harness = ClusterHarness(replace(DRILL_RULES, limits=Limits(attempts=1)))
    catalogue = next(it for it in RELEASED if it.version == version)
    harness.genesis = replace(harness.genesis, catalogue=catalogue.digest)
    harness.state_machine = harness.new_state_machine()
    harness.run_to_acted(restart())
    harness.elapse(IncidentStep.RECOVER)
    harness.recover()

    assert harness.state_machine.records["payments restart-service"].helped == helped
