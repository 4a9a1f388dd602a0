"""A drill passes if the fault was fixed and nothing else was changed."""

import pytest

from chaos.drill.verdict import failure_of
from chaos.fleet.order_integrity import OrderIntegrity
from tests.unit.chaos.drilled import drilled, never_recovered, quiet

ALL_THERE = OrderIntegrity(100, 0, 0, 100, 0, 100, 100, 100, 0)
HOPELESS = {"to_hand_over": True, "escalated": True, "diagnosis_right": True}


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        (drilled(), ""),
        (quiet(), ""),
        (quiet(needless_actions=1), "needless actions: 1"),
        (never_recovered("swarm"), "not recovered"),
        (never_recovered("off"), ""),
        (drilled(took_effect=False), "the fault did not take effect"),
        (drilled(undone=False), "the fault is still active"),
        (drilled(diagnosis_right=False), "the cause was not found"),
        (never_recovered("swarm", **HOPELESS), ""),
        (never_recovered("swarm", **{**HOPELESS, "escalated": False}), "neither recovered nor"),
        (
            never_recovered("swarm", **{**HOPELESS, "diagnosis_right": False}),
            "without the correct cause",
        ),
        (never_recovered("swarm", **HOPELESS, needless_actions=1), "needless actions: 1"),
    ],
)
def test_a_run_passes_or_reports_why_not(record, expected) -> None:
    failure = failure_of(record, ALL_THERE)

    assert expected in failure
    assert bool(failure) == bool(expected)


def test_a_lost_order_fails_the_drill_for_every_responder() -> None:
    lost = OrderIntegrity(100, 1, 0, 99, 0, 99, 99, 99, 0)

    assert "differ" in failure_of(drilled("runbook"), lost)
    assert "still pending" in failure_of(drilled("runbook"), None)
