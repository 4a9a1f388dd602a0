"""An agent reads a cloud resource itself before it supports a fix of it."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from engine.agents.planning.fixes.own_reading import unconfirmed_target
from engine.agents.planning.vote import requested_plans
from engine.core.types import InstanceId, ObjectRef, RestartReplica
from engine.observe.checks.delayed_traffic import DelayedTraffic
from engine.observe.telemetry.samples import TargetObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.cluster_harness import MANIFEST, PAYMENTS

NOW_MS = 1_800_000_000_000
PLAN = SimpleNamespace(
    actions=(RestartReplica(PAYMENTS, ObjectRef("replica", "a1"), InstanceId(1, 1, "1")),)
)
READING = TargetObservation(NOW_MS, PAYMENTS, replicas=("a1", "b2"))


@pytest.fixture
def window():
    window = SlidingWindow(MANIFEST)
    window.checks.delayed[PAYMENTS] = DelayedTraffic(service=PAYMENTS, delay_ms=300_000)
    return window


def test_a_target_is_read_only_for_a_plan(window):
    assert window.targets.due(NOW_MS) == []
    assert unconfirmed_target(PLAN, window, NOW_MS)
    assert window.targets.due(NOW_MS) == [PAYMENTS]

    window.add(READING)

    assert not unconfirmed_target(PLAN, window, NOW_MS)
    assert window.targets.due(NOW_MS) == []


@pytest.mark.parametrize(
    "difference",
    [
        {"at_ms": NOW_MS - 120_000},
        {"is_held": True},
        {"error": "Denied."},
        {"replicas": ("a1",)},
        {"replicas": ("b2", "c3")},
    ],
)
def test_a_reading_that_is_old_failed_or_contrary_supports_no_plan(window, difference):
    window.add(replace(READING, **difference))

    assert unconfirmed_target(PLAN, window, NOW_MS)


def test_an_operators_plan_waits_for_the_reading_too(window, monkeypatch):
    monkeypatch.setattr(requested_plans, "has_valid_expiry", lambda *_: True)
    for other_guard in ("missing_readings", "safety_objection"):
        monkeypatch.setattr(requested_plans, other_guard, lambda *_: "")
    request = SimpleNamespace(plan=PLAN, is_from_operator=True)
    view = SimpleNamespace(window=window, now_ms=NOW_MS, state_machine=None, incident=None)

    def vote():
        return requested_plans.assess_request(None, request, view).judgement.verdict.name

    assert vote() == "ABSTAIN"
    window.add(READING)
    assert vote() == "ACCEPT"
