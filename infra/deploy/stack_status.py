"""Interprets CloudFormation stack statuses and picks the recovery for stuck stacks. No I/O.

Source: AWS CloudFormation User Guide, "Stack status codes" and "Continue rolling back an update".
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

ROLLED_BACK = frozenset(
    {"UPDATE_ROLLBACK_COMPLETE", "ROLLBACK_COMPLETE", "IMPORT_ROLLBACK_COMPLETE"}
)


class StackRecoveryAction(StrEnum):
    """The action needed before a stack can be updated."""

    NONE = "nothing"
    WAIT = "wait until it has settled"
    DELETE = "delete what a failed first creation left, and create it anew"
    CONTINUE = "continue its rollback"
    DELETE_AGAIN = "delete it again"

    @property
    def description(self) -> str:
        """The action as a phrase for messages, to follow "will"."""
        if self is StackRecoveryAction.DELETE:
            return "delete the stack, whose creation failed, and create it again"
        return self.value


class StackStatus(NamedTuple):
    """The status that CloudFormation reports for one stack."""

    name: str
    status: str
    """The stack status code, or ``""`` if the stack does not exist."""
    reason: str = ""
    pending: bool = False
    """Whether the plan's change set exists and has not been executed yet."""


def recovery_action(status: str) -> StackRecoveryAction:
    """Return the action needed before a stack with this status can be updated."""
    if status == "REVIEW_IN_PROGRESS" or not status:
        return StackRecoveryAction.NONE
    if status.endswith("_IN_PROGRESS"):
        return StackRecoveryAction.WAIT
    if status in ("ROLLBACK_COMPLETE", "ROLLBACK_FAILED", "CREATE_FAILED"):
        return StackRecoveryAction.DELETE
    if status == "UPDATE_ROLLBACK_FAILED":
        return StackRecoveryAction.CONTINUE
    if status == "DELETE_FAILED":
        return StackRecoveryAction.DELETE_AGAIN
    # UPDATE_FAILED only results from --disable-rollback, which is never used here. An update fixes
    # it.
    return StackRecoveryAction.NONE


class ApplyStatus(StrEnum):
    """The overall progress of a plan's stacks."""

    APPLIED = "applied"
    MOVING = "moving"
    PENDING = "pending"
    FAILED = "failed"


def evaluate_apply(facts: Sequence[StackStatus]) -> tuple[ApplyStatus, str]:
    """Return the overall progress of a deployment's stacks and, if they failed, the reason.

    CloudFormation removes a change set once it is executed, so a stack that still has its change
    set has not started.
    """
    if any(is_in_progress(fact) for fact in facts):
        return ApplyStatus.MOVING, ""
    if failed := [fact for fact in facts if _failed(fact)]:
        return ApplyStatus.FAILED, "; ".join(
            f"{fact.name} is in {fact.status}: {fact.reason or 'no reason was given'}"
            for fact in failed
        )
    missing = [fact.name for fact in facts if not fact.status and not fact.pending]
    if missing:
        return (
            ApplyStatus.FAILED,
            f"{', '.join(missing)}: neither the stack nor its change set exists",
        )
    if any(fact.pending for fact in facts):
        return ApplyStatus.PENDING, ""
    return ApplyStatus.APPLIED, ""


def startable_stacks(facts: Sequence[StackStatus], needs: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the stacks whose change sets can be executed now. Return none after any failure.

    Args:
        facts: The statuses of the plan's stacks.
        needs: The dependencies of each stack, including those outside the plan.
    """
    if any(_failed(fact) for fact in facts):
        return []
    unfinished = {fact.name for fact in facts if fact.pending or is_in_progress(fact)}
    return [
        fact.name
        for fact in facts
        if fact.pending
        and not is_in_progress(fact)
        and not unfinished & set(needs.get(fact.name, ()))
    ]


def removable_stacks(facts: Sequence[StackStatus], needs: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the stacks that can be deleted now: no other stack needs them and none is being changed.

    Args:
        facts: The statuses of all stacks to delete.
        needs: The dependencies of each stack.
    """
    there = [fact for fact in facts if fact.status]
    carrying = {need for fact in there for need in needs.get(fact.name, ())}
    return [fact.name for fact in there if fact.name not in carrying and not is_in_progress(fact)]


def is_in_progress(fact: StackStatus) -> bool:
    """Check whether a CloudFormation operation is in progress on the stack."""
    return fact.status.endswith("_IN_PROGRESS") and fact.status != "REVIEW_IN_PROGRESS"


def _failed(fact: StackStatus) -> bool:
    return not fact.pending and (fact.status in ROLLED_BACK or fact.status.endswith("_FAILED"))
