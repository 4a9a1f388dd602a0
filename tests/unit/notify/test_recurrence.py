"""A recurring incident gets the full time limit, and its notification claims no fix that never ran."""

import pytest
from msgspec.structs import replace

from engine.outputs.notify.engine_status import (
    EngineStatusReport,
    FieldLabel,
    NotificationStage,
    OpenProblem,
)
from engine.outputs.notify.grouping import ESCALATION_TIMEOUT_MS, NotificationGrouper
from engine.outputs.notify.message import NotificationMessage
from tests.unit.notify.notifier_harness import BEGAN_MS, CLUSTER, open_problem


def step(grouper: NotificationGrouper, at_s: int, *problems: OpenProblem) -> NotificationMessage:
    now_ms = BEGAN_MS + 1_000 * at_s
    report = EngineStatusReport(now_ms, "shop", CLUSTER, 0, problems=problems)
    [message] = grouper.step(report, (), now_ms)
    return message


def incident(number: int, since_s: int) -> OpenProblem:
    found = open_problem(number, stage=NotificationStage.FIXING)
    return replace(found, since_ms=BEGAN_MS + 1_000 * since_s)


def facts(message: NotificationMessage) -> dict[str, str]:
    return {it.label: it.words for it in message.facts}


@pytest.mark.parametrize("earlier", [1, 3])
@pytest.mark.parametrize("since_s", [0, 400], ids=["impact dated back", "new impact"])
@pytest.mark.parametrize("is_end_seen", [True, False])
def test_the_time_limit_counts_from_the_reopening(
    earlier: int, since_s: int, *, is_end_seen: bool
) -> None:
    grouper = NotificationGrouper()
    for number in range(1, earlier + 1):
        step(grouper, 60 * number, incident(number, 60 * number))
        if is_end_seen:
            step(grouper, 60 * number + 30)
    again, limit_s = incident(9, since_s), ESCALATION_TIMEOUT_MS // 1_000

    for at_s in (400, 401, 399 + limit_s):
        message = step(grouper, at_s, again)
        assert message.stage is NotificationStage.FIXING
        assert FieldLabel.OVERDUE not in facts(message)
    message = step(grouper, 400 + limit_s, again)
    assert message.stage is NotificationStage.PEOPLE
    assert FieldLabel.OVERDUE in facts(message)


@pytest.mark.parametrize(("was_fixed", "ending"), [(False, ""), (True, "; the fix does not last")])
def test_only_a_fix_that_was_applied_does_not_last(ending: str, *, was_fixed: bool) -> None:
    grouper = NotificationGrouper()
    for number in range(1, 5):
        step(grouper, 60 * number, incident(number, 60 * number))
        step(grouper, 60 * number + 30)

    message = step(grouper, 400, replace(incident(5, 400), has_returned=was_fixed))

    assert message.stage is NotificationStage.PEOPLE
    assert facts(message)[FieldLabel.RECURRING] == f"this fault has occurred 5 times{ending}"
    assert FieldLabel.OVERDUE not in facts(message)


def test_two_unexplained_incidents_are_not_called_the_same_fault():
    grouper = NotificationGrouper()
    step(grouper, 60, replace(incident(1, 60), is_undiagnosed=True))
    step(grouper, 90)

    message = step(grouper, 120, replace(incident(2, 120), is_undiagnosed=True))

    assert facts(message)[FieldLabel.RECURRING].startswith("a failure without a known cause")
