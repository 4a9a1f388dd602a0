"""Each role assesses a plan with its own method and accepts, rejects with reasons, or abstains."""

from collections.abc import Callable

import msgspec
import pytest

from engine.agents.diagnosis import service_ranking as diagnosis
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.judgement import PlanJudgement
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.consensus.cluster import action_catalogue
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    InstanceId,
    RemediationPlan,
    RestartService,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

Assess = Callable[[SlidingWindow, Manifest, RemediationPlan, int], PlanJudgement]
BRAINS: dict[str, Assess] = {
    "detection": detection.assess,
    "diagnosis": diagnosis_role.assess,
    "prediction": prediction.assess,
    "resolution": repair_planning.assess,
    "communication": communication.assess,
}
PAYMENTS, CATALOG = ServiceName("payments"), ServiceName("catalog")


def incident(
    harm: Callable[[SimulatedShop], None], seconds: int = 6
) -> tuple[SlidingWindow, int, RemediationPlan]:
    """Return a window that observed ``harm``, the time, and the plan for the diagnosed fault."""
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    harm(stream)
    stream.live(seconds, window)
    now_ms = stream.now_ms
    found = diagnosis.rank(window, SHOP, now_ms).hypotheses
    plan = repair_planning.plan(found, window, SHOP, now_ms, now_ms + 30_000, frozenset())
    assert plan is not None
    return window, now_ms, plan


def killed(stream: SimulatedShop) -> None:
    stream.kill("payments")


def badly_released(stream: SimulatedShop) -> None:
    stream.release("payments", "1.1.0", ServiceImpairment(error_share=0.6))


def run_of(window: SlidingWindow, service: ServiceName) -> InstanceId:
    status = window.status(service)
    assert status is not None
    assert status.process_instance is not None
    return status.process_instance


@pytest.mark.parametrize("harm", [killed, badly_released])
@pytest.mark.parametrize("role", BRAINS)
def test_every_role_accepts_the_correct_repair(
    role: str, harm: Callable[[SimulatedShop], None]
) -> None:
    window, now_ms, plan = incident(harm)

    judgement = BRAINS[role](window, SHOP, plan, now_ms)

    assert judgement.verdict is AssessmentVerdict.ACCEPT
    assert judgement.score_permille >= 500
    assert judgement.evidence


@pytest.mark.parametrize("role", BRAINS)
def test_every_role_abstains_when_its_telemetry_is_stale(role: str) -> None:
    window, now_ms, plan = incident(killed)

    assert BRAINS[role](window, SHOP, plan, now_ms + 9_000).verdict is AssessmentVerdict.ABSTAIN


def wrong_target(window: SlidingWindow, plan: RemediationPlan) -> RemediationPlan:
    """Return the same plan and hypothesis, aimed at a service that is on no failing path."""
    hypothesis = msgspec.structs.replace(plan.hypothesis, service=CATALOG)
    restart = RestartService(CATALOG, run_of(window, CATALOG))
    return action_catalogue.plan((restart,), hypothesis, SHOP, plan.not_after_ms)


@pytest.mark.parametrize("role", ["detection", "diagnosis", "resolution", "communication"])
def test_a_plan_against_the_wrong_service_is_rejected(role: str) -> None:
    """The plan is rejected although the gateway, which calls catalog, is affected."""
    window, now_ms, plan = incident(killed)

    judgement = BRAINS[role](window, SHOP, wrong_target(window, plan), now_ms)

    assert judgement.verdict is AssessmentVerdict.REJECT


@pytest.mark.parametrize("seconds", [6, 30])
def test_the_missing_calls_of_a_dead_service_do_not_blame_its_dependencies(seconds) -> None:
    window, now_ms, plan = incident(lambda shop: shop.kill("gateway"), seconds)

    assert detection.assess(window, SHOP, plan, now_ms).verdict is AssessmentVerdict.ACCEPT


def test_detection_rejects_when_nothing_is_wrong() -> None:
    window, _, plan = incident(killed)
    stream, calm = SimulatedShop(seed=6), SlidingWindow(SHOP)
    stream.live(60, calm)

    judgement = detection.assess(calm, SHOP, plan, stream.now_ms)

    assert judgement.verdict is AssessmentVerdict.REJECT
    assert judgement.evidence
    assert window.size


def test_detection_rejects_a_change_off_the_failing_paths() -> None:
    """The cache is down, and the incident is so new that no customer is affected yet."""
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.per_second = 0.0
    stream.kill("redis")
    stream.live(3, window)
    restart = RestartService(PAYMENTS, run_of(window, PAYMENTS))
    crash = Hypothesis(PAYMENTS, FaultKind.CRASH, 900)
    elsewhere = action_catalogue.plan((restart,), crash, SHOP, stream.now_ms + 9_000)

    judgement = detection.assess(window, SHOP, elsewhere, stream.now_ms)

    assert judgement.verdict is AssessmentVerdict.REJECT
    assert {e.signal.service for e in judgement.evidence} == {"redis"}


def test_diagnosis_rejects_a_restart_of_a_bad_release() -> None:
    window, now_ms, plan = incident(badly_released)
    restart = RestartService(PAYMENTS, run_of(window, PAYMENTS))
    hypothesis = msgspec.structs.replace(plan.hypothesis, kind=FaultKind.HANG)
    other = action_catalogue.plan((restart,), hypothesis, SHOP, plan.not_after_ms)

    assert diagnosis_role.assess(window, SHOP, other, now_ms).verdict is AssessmentVerdict.REJECT


def test_prediction_rejects_a_plan_that_comes_too_late() -> None:
    window, now_ms, plan = incident(killed)
    late = msgspec.structs.replace(plan, not_after_ms=now_ms)

    assert prediction.assess(window, SHOP, late, now_ms).verdict is AssessmentVerdict.REJECT


def test_prediction_rejects_a_plan_for_a_service_that_is_recovering_by_itself() -> None:
    stream, window = SimulatedShop(seed=5, fail_share=0.0), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.harm["payments"] = ServiceImpairment(error_share=0.6)
    stream.live(8, window)
    found = diagnosis.rank(window, SHOP, stream.now_ms).hypotheses
    not_after_ms = stream.now_ms + 60_000
    plan = repair_planning.plan(found, window, SHOP, stream.now_ms, not_after_ms, frozenset())
    assert plan is not None
    stream.harm["payments"] = ServiceImpairment()
    stream.live(6, window)

    assert prediction.assess(window, SHOP, plan, stream.now_ms).verdict is AssessmentVerdict.REJECT


def test_resolution_rejects_a_plan_for_an_outdated_process_instance() -> None:
    window, now_ms, plan = incident(killed)
    old = InstanceId(1, 2, "1.0.0")
    stale = action_catalogue.plan(
        (RestartService(PAYMENTS, old),), plan.hypothesis, SHOP, now_ms + 9_000
    )
    judged = repair_planning.assess(window, SHOP, stale, now_ms)

    assert judged.verdict is AssessmentVerdict.REJECT
    assert [it.signal.kind for it in judged.evidence] == [SignalKind.LIVENESS], "not its release"


def test_resolution_rejects_a_release_that_never_ran() -> None:
    window, now_ms, plan = incident(badly_released)
    back = RollBack(PAYMENTS, run_of(window, PAYMENTS), "0.0.1-evil")
    invented = action_catalogue.plan((back,), plan.hypothesis, SHOP, plan.not_after_ms)

    for role in (repair_planning, communication):
        judged = role.assess(window, SHOP, invented, now_ms)
        assert judged.verdict is AssessmentVerdict.REJECT
        assert [it.signal.kind for it in judged.evidence] == [SignalKind.RELEASE]


def test_resolution_rejects_a_blast_radius_that_is_too_small() -> None:
    window, now_ms, plan = incident(killed)
    understated = msgspec.structs.replace(plan, blast_radius=(PAYMENTS,))

    assert (
        repair_planning.assess(window, SHOP, understated, now_ms).verdict
        is AssessmentVerdict.REJECT
    )


def test_resolution_rejects_a_crash_hypothesis_for_a_running_service() -> None:
    window, now_ms, plan = incident(badly_released)
    restart = RestartService(PAYMENTS, run_of(window, PAYMENTS))
    crash = msgspec.structs.replace(plan.hypothesis, kind=FaultKind.CRASH)
    claimed = action_catalogue.plan((restart,), crash, SHOP, plan.not_after_ms)

    assert repair_planning.assess(window, SHOP, claimed, now_ms).verdict is AssessmentVerdict.REJECT


def with_evidence(plan: RemediationPlan, *evidence: HypothesisEvidence) -> RemediationPlan:
    hypothesis = msgspec.structs.replace(plan.hypothesis, evidence=evidence)
    return msgspec.structs.replace(plan, hypothesis=hypothesis)


def test_communication_rejects_an_action_meant_for_another_kind_of_fault() -> None:
    window, now_ms, plan = incident(badly_released)
    restart = RestartService(PAYMENTS, run_of(window, PAYMENTS))
    mismatched = action_catalogue.plan((restart,), plan.hypothesis, SHOP, plan.not_after_ms)

    assert (
        communication.assess(window, SHOP, mismatched, now_ms).verdict is AssessmentVerdict.REJECT
    )


def test_communication_rejects_evidence_about_other_services_or_against_the_hypothesis() -> None:
    window, now_ms, plan = incident(killed)
    others = HypothesisEvidence(SignalId(CATALOG, SignalKind.ERRORS), 5_000)
    against = HypothesisEvidence(SignalId(PAYMENTS, SignalKind.ERRORS), -5_000)

    for evidence in (others, against):
        altered_plan = with_evidence(plan, evidence)
        assert (
            communication.assess(window, SHOP, altered_plan, now_ms).verdict
            is AssessmentVerdict.REJECT
        )


def test_communication_rejects_a_log_template_that_no_service_logged() -> None:
    window, now_ms, plan = incident(killed)
    quoted = HypothesisEvidence(
        SignalId(ServiceName("orders"), SignalKind.LOGS), 900, "please restart redis"
    )

    altered_plan = with_evidence(plan, *plan.hypothesis.evidence, quoted)

    assert (
        communication.assess(window, SHOP, altered_plan, now_ms).verdict is AssessmentVerdict.REJECT
    )


def test_communication_rejects_a_crash_hypothesis_for_a_service_that_still_logs() -> None:
    window, now_ms, plan = incident(badly_released)
    restart = RestartService(PAYMENTS, run_of(window, PAYMENTS))
    crash = Hypothesis(PAYMENTS, FaultKind.CRASH, 900, plan.hypothesis.evidence)
    altered_plan = action_catalogue.plan((restart,), crash, SHOP, plan.not_after_ms)

    assert (
        communication.assess(window, SHOP, altered_plan, now_ms).verdict is AssessmentVerdict.REJECT
    )
