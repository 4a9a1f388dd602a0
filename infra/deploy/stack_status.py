"""Interprets CloudFormation stack statuses and picks the recovery for stuck stacks. No I/O.

Source: AWS CloudFormation User Guide, "Stack status codes" and "Continue rolling back an update".
"""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import NamedTuple

__all__ = ["Judgement", "StackFact", "Way", "judge", "moves", "removable", "startable", "way_out"]

ROLLED_BACK = frozenset(
    {"UPDATE_ROLLBACK_COMPLETE", "ROLLBACK_COMPLETE", "IMPORT_ROLLBACK_COMPLETE"}
)


class Way(StrEnum):
    """The action needed before a stack can be updated."""

    NONE = "nothing"
    WAIT = "wait until it has settled"
    DELETE = "delete what a failed first creation left, and create it anew"
    CONTINUE = "continue its rollback"
    DELETE_AGAIN = "delete it again"


class StackFact(NamedTuple):
    """The status that CloudFormation reports for one stack."""

    name: str
    status: str
    """The stack status code, or ``""`` if the stack does not exist."""
    reason: str = ""
    pending: bool = False
    """Whether the plan's change set exists and has not been executed yet."""


def way_out(status: str) -> Way:
    """Return the action needed before a stack with this status can be updated."""
    if status == "REVIEW_IN_PROGRESS" or not status:
        return Way.NONE
    if status.endswith("_IN_PROGRESS"):
        return Way.WAIT
    if status in ("ROLLBACK_COMPLETE", "ROLLBACK_FAILED", "CREATE_FAILED"):
        return Way.DELETE
    if status == "UPDATE_ROLLBACK_FAILED":
        return Way.CONTINUE
    if status == "DELETE_FAILED":
        return Way.DELETE_AGAIN
    # UPDATE_FAILED only results from --disable-rollback, which is never used here. An update fixes
    # it.
    return Way.NONE


class Judgement(StrEnum):
    """The overall progress of a plan's stacks."""

    APPLIED = "applied"
    MOVING = "moving"
    PENDING = "pending"
    FAILED = "failed"


def judge(facts: Sequence[StackFact]) -> tuple[Judgement, str]:
    """Return the overall progress of a plan's stacks and, if they failed, the reason.

    An executed change set no longer exists, so its absence distinguishes "done" from "not started".
    """
    if any(moves(fact) for fact in facts):
        return Judgement.MOVING, ""
    if failed := [fact for fact in facts if _failed(fact)]:
        return Judgement.FAILED, "; ".join(
            f"{fact.name} is in {fact.status}: {fact.reason or 'no reason was given'}"
            for fact in failed
        )
    missing = [fact.name for fact in facts if not fact.status and not fact.pending]
    if missing:
        return (
            Judgement.FAILED,
            f"{', '.join(missing)}: neither the stack nor its change set exists",
        )
    if any(fact.pending for fact in facts):
        return Judgement.PENDING, ""
    return Judgement.APPLIED, ""


def startable(facts: Sequence[StackFact], needs: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the stacks whose change sets can be executed now. Return none after any failure.

    Args:
        facts: The statuses of the plan's stacks.
        needs: The dependencies of each stack, including those outside the plan.
    """
    if any(_failed(fact) for fact in facts):
        return []
    unfinished = {fact.name for fact in facts if fact.pending or moves(fact)}
    return [
        fact.name
        for fact in facts
        if fact.pending and not moves(fact) and not unfinished & set(needs.get(fact.name, ()))
    ]


def removable(facts: Sequence[StackFact], needs: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the stacks that have no remaining dependents and no operation in progress.

    Args:
        facts: The statuses of all stacks to delete.
        needs: The dependencies of each stack.
    """
    there = [fact for fact in facts if fact.status]
    carrying = {need for fact in there for need in needs.get(fact.name, ())}
    return [fact.name for fact in there if fact.name not in carrying and not moves(fact)]


def moves(fact: StackFact) -> bool:
    """Check whether a CloudFormation operation is in progress on the stack."""
    return fact.status.endswith("_IN_PROGRESS") and fact.status != "REVIEW_IN_PROGRESS"


def _failed(fact: StackFact) -> bool:
    return not fact.pending and (fact.status in ROLLED_BACK or fact.status.endswith("_FAILED"))
