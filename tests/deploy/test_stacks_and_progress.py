"""Stack statuses, the start order of stacks and deployment progress."""

import pytest

from infra.deploy.progress import ResourceEvent, StackProgress, estimate_remaining_s
from infra.deploy.stack_status import (
    ApplyStatus,
    StackRecoveryAction,
    StackStatus,
    evaluate_apply,
    recovery_action,
    removable_stacks,
    startable_stacks,
)


@pytest.mark.parametrize(
    ("status", "recovery"),
    [
        ("", StackRecoveryAction.NONE),
        ("CREATE_COMPLETE", StackRecoveryAction.NONE),
        ("UPDATE_ROLLBACK_COMPLETE", StackRecoveryAction.NONE),
        ("REVIEW_IN_PROGRESS", StackRecoveryAction.NONE),
        ("UPDATE_IN_PROGRESS", StackRecoveryAction.WAIT),
        ("UPDATE_ROLLBACK_IN_PROGRESS", StackRecoveryAction.WAIT),
        ("ROLLBACK_COMPLETE", StackRecoveryAction.DELETE),
        ("ROLLBACK_FAILED", StackRecoveryAction.DELETE),
        ("UPDATE_ROLLBACK_FAILED", StackRecoveryAction.CONTINUE),
        ("DELETE_FAILED", StackRecoveryAction.DELETE_AGAIN),
    ],
)
def test_every_status_has_a_recovery_action(status: str, recovery: StackRecoveryAction) -> None:
    assert recovery_action(status) is recovery


def test_a_stack_whose_change_set_is_gone_and_that_is_complete_was_applied() -> None:
    assert evaluate_apply([StackStatus("A", "UPDATE_COMPLETE")])[0] is ApplyStatus.APPLIED


def test_a_waiting_change_set_is_pending_regardless_of_the_previous_status() -> None:
    before = StackStatus("A", "UPDATE_ROLLBACK_COMPLETE", pending=True)

    assert evaluate_apply([before])[0] is ApplyStatus.PENDING


def test_a_rolled_back_stack_counts_as_failed_once_no_stack_is_in_progress() -> None:
    failed = StackStatus("A", "UPDATE_ROLLBACK_COMPLETE", "the name is taken")

    assert evaluate_apply([failed, StackStatus("B", "UPDATE_IN_PROGRESS")])[0] is ApplyStatus.MOVING
    judgement, why = evaluate_apply([failed, StackStatus("B", "CREATE_COMPLETE")])
    assert judgement is ApplyStatus.FAILED
    assert "the name is taken" in why


def test_a_stack_that_vanished_failed() -> None:
    judgement, why = evaluate_apply([StackStatus("A", "")])

    assert judgement is ApplyStatus.FAILED
    assert "neither" in why


def test_a_stack_starts_when_all_its_dependencies_are_complete() -> None:
    a, b = StackStatus("A", "", pending=True), StackStatus("B", "", pending=True)
    needs = {"B": ["A", "elsewhere"]}

    assert startable_stacks([a, b], needs) == ["A"]
    assert startable_stacks([StackStatus("A", "CREATE_IN_PROGRESS"), b], needs) == []
    assert startable_stacks([StackStatus("A", "CREATE_COMPLETE"), b], needs) == ["B"]


def test_after_a_failure_nothing_starts() -> None:
    failed = StackStatus("A", "ROLLBACK_COMPLETE")

    assert startable_stacks([failed, StackStatus("B", "", pending=True)], {}) == []


def event(number: int, logical: str, status: str, kind: str = "AWS::SNS::Topic") -> ResourceEvent:
    return ResourceEvent(str(number), 100.0 + number, logical, kind, status, "why")


def test_progress_counts_each_planned_resource_once() -> None:
    stack = StackProgress("S", {"A": "AWS::SNS::Topic", "B": "AWS::SNS::Topic"})

    assert stack.take(event(1, "A", "CREATE_COMPLETE"))
    assert not stack.take(event(1, "A", "CREATE_COMPLETE"))
    assert stack.take(event(2, "A", "UPDATE_COMPLETE"))
    assert stack.take(event(3, "unplanned", "UPDATE_COMPLETE"))
    assert stack.take(event(4, "B", "CREATE_FAILED"))

    assert (len(stack.done), stack.total) == (1, 2)
    assert stack.failed == {"B": "why"}


def test_the_time_left_is_based_on_the_last_duration_and_is_zero_when_finished() -> None:
    stack = StackProgress("S", {"A": "AWS::SNS::Topic"}, expected_s=60.0)
    stack.take(event(0, "S", "UPDATE_IN_PROGRESS", "AWS::CloudFormation::Stack"))

    assert estimate_remaining_s(stack, 120.0) == pytest.approx(40.0)
    assert estimate_remaining_s(stack, 300.0) == 1.0
    stack.take(event(1, "S", "UPDATE_COMPLETE", "AWS::CloudFormation::Stack"))
    assert estimate_remaining_s(stack, 300.0) == 0.0


def test_without_a_previous_duration_the_estimate_uses_the_pace_so_far() -> None:
    stack = StackProgress("S", dict.fromkeys("ABCD", "AWS::SNS::Topic"))
    assert estimate_remaining_s(stack, 100.0) == 40.0

    stack.take(event(0, "A", "CREATE_IN_PROGRESS"))
    stack.take(event(20, "A", "CREATE_COMPLETE"))
    assert estimate_remaining_s(stack, 120.0) == pytest.approx(60.0)


def test_a_stack_is_removed_once_no_stack_depends_on_it() -> None:
    a, b = StackStatus("A", "CREATE_COMPLETE"), StackStatus("B", "UPDATE_COMPLETE")
    c = StackStatus("C", "DELETE_FAILED")
    needs = {"B": ["A", "elsewhere"], "C": ["A"]}

    assert removable_stacks([a, b, c], needs) == ["B", "C"]
    assert (
        removable_stacks([a, StackStatus("B", "DELETE_IN_PROGRESS"), StackStatus("C", "")], needs)
        == []
    )
    assert removable_stacks([a, StackStatus("B", ""), StackStatus("C", "")], needs) == ["A"]
