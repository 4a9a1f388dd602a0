"""Agents assess a plan by the service it would change. Failures elsewhere do not justify it."""

import pytest

from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.agents.symptoms.symptom_location import (
    failing_datastore,
    indicator_services,
    worked_after_change,
)
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    Repair,
    RestartService,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

CART, CATALOG, PAYMENTS, POSTGRES = map(ServiceName, ("cart", "catalog", "payments", "postgres"))
JUDGES = (communication, detection, diagnosis_role, prediction, repair_planning)


def watched(stream: SimulatedShop, seconds: int = 45) -> SlidingWindow:
    window = SlidingWindow(SHOP)
    stream.live(seconds, window)
    return window


def wanted(
    stream: SimulatedShop, service: ServiceName, kind: FaultKind, back: str = ""
) -> RemediationPlan:
    """Return the plan that a person would make from the alert for ``service`` alone."""
    process_instance = stream.status[service].process_instance
    assert process_instance is not None
    action: Repair = (
        RollBack(service, process_instance, back)
        if back
        else RestartService(service, process_instance)
    )
    seen = HypothesisEvidence(SignalId(service, SignalKind.ERRORS, "gateway"), 4_000)
    claim = Hypothesis(service, kind, 900, (seen,))
    return action_catalogue.plan((action,), claim, SHOP, stream.now_ms + 30_000)


def accepting(window: SlidingWindow, plan: RemediationPlan, now_ms: int) -> set[str]:
    return {
        judge.__name__.rpartition(".")[2]
        for judge in JUDGES
        if judge.assess(window, SHOP, plan, now_ms).verdict is AssessmentVerdict.ACCEPT
    }


def test_an_instrumented_service_is_assessed_by_its_own_metrics_and_a_datastore_by_its_callers() -> (
    None
):
    stream = SimulatedShop(seed=5)
    window = watched(stream, 5)

    assert indicator_services(window, SHOP, PAYMENTS, stream.now_ms) == {PAYMENTS}
    assert indicator_services(window, SHOP, ServiceName("redis"), stream.now_ms) == {"redis", CART}
    untold = indicator_services(window, SHOP, PAYMENTS, stream.now_ms + 600_000)
    assert untold == {PAYMENTS, *SHOP.callers_of(PAYMENTS)}


def test_a_harmless_release_is_not_rolled_back_for_what_broke_elsewhere() -> None:
    stream = SimulatedShop(seed=5)
    window = watched(stream)
    stream.release(CATALOG, "1.0.1")
    stream.live(10, window)
    stream.kill(PAYMENTS)
    stream.live(6, window)

    plan = wanted(stream, CATALOG, FaultKind.BAD_DEPLOY, back="1.0.0")

    assert accepting(window, plan, stream.now_ms) <= {"repair_planning"}


def test_a_failure_that_came_with_a_release_is_not_fixed_by_a_restart() -> None:
    stream = SimulatedShop(seed=5)
    window = watched(stream)
    released_ms = stream.now_ms
    stream.release(PAYMENTS, "1.1.0", ServiceImpairment(error_share=0.8))
    stream.live(7, window)

    restart = wanted(stream, PAYMENTS, FaultKind.ERRORS)
    back = wanted(stream, PAYMENTS, FaultKind.BAD_DEPLOY, back="1.0.0")

    assert worked_after_change(window, PAYMENTS, released_ms, stream.now_ms) is False
    assert (
        prediction.assess(window, SHOP, restart, stream.now_ms).verdict is AssessmentVerdict.REJECT
    )
    assert len(accepting(window, restart, stream.now_ms)) < 3
    assert len(accepting(window, back, stream.now_ms)) == 5


def test_a_release_that_exits_right_after_starting_is_not_restarted() -> None:
    stream = SimulatedShop(seed=5)
    window = watched(stream)
    stream.release(PAYMENTS, "1.1.0")
    stream.live(1, window)
    stream.kill(PAYMENTS)
    stream.live(5, window)

    plan = wanted(stream, PAYMENTS, FaultKind.CRASH)

    assert (
        repair_planning.assess(window, SHOP, plan, stream.now_ms).verdict
        is AssessmentVerdict.REJECT
    )
    assert len(accepting(window, plan, stream.now_ms)) < 3


def test_a_release_that_had_worked_is_restarted() -> None:
    stream = SimulatedShop(seed=5)
    window = watched(stream)
    stream.release(PAYMENTS, "1.0.1")
    stream.live(15, window)
    stream.kill(PAYMENTS)
    stream.live(5, window)

    plan = wanted(stream, PAYMENTS, FaultKind.CRASH)

    assert accepting(window, plan, stream.now_ms) >= {"detection", "prediction", "repair_planning"}


@pytest.mark.parametrize("locked", [True, False])
def test_a_service_that_waits_for_a_datastore_is_not_itself_repaired(locked: bool) -> None:
    stream = SimulatedShop(seed=5)
    window = watched(stream)
    if locked:
        stream.lock(POSTGRES, PAYMENTS)
    else:
        stream.harm[PAYMENTS] = ServiceImpairment(error_share=0.8)
    stream.live(7, window)

    plan = wanted(stream, PAYMENTS, FaultKind.ERRORS)

    assert failing_datastore(window, PAYMENTS, stream.now_ms) == (POSTGRES if locked else None)
    assert (len(accepting(window, plan, stream.now_ms)) >= 3) is not locked
