"""The responder comparison is fair: one shop, one executor and an independent ground truth."""

import random

import pytest

from engine.core.types import (
    InstanceId,
    RestartService,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from lab.bench.external_plan_assessment import assess_external_plans
from lab.bench.external_plan_assessment import figures as assessment_figures
from lab.bench.random_faults import FIXABLE_FAULTS, NO_ACTION_FAULTS
from lab.bench.repairable_shop import (
    FaultLocation,
    RepairableShop,
    RepairCorrectness,
    SimulatedFault,
)
from lab.bench.responder_comparison import (
    ALONE,
    FIVE,
    PLATFORM,
    RESPONDERS,
    RUNBOOK,
    ObserverFault,
    ResponderScenario,
    SimulatedResponder,
    figures,
    generate_scenarios,
    run_scenario,
)
from lab.bench.simulated_shop import ServiceImpairment

BAD = ServiceImpairment(error_share=0.8)
PAYMENTS, CATALOG = ServiceName("payments"), ServiceName("catalog")


def case(kind: str, seed: int = 3) -> ResponderScenario:
    draw = FIXABLE_FAULTS.get(kind) or NO_ACTION_FAULTS[kind]
    fault = draw(random.Random(seed)) if draw is not None else None
    return ResponderScenario(seed, kind, fault, None, None, ObserverFault.RUIN)


def after(shop: RepairableShop, seconds: int) -> float:
    """Return the share of customer requests that failed in the last ``seconds``."""
    for _ in range(seconds):
        shop.pass_second([])
    span = shop.bad[-seconds:]
    return sum(bad for _, bad in span) / sum(requests for requests, _ in span)


@pytest.mark.parametrize("kind", FIXABLE_FAULTS)
def test_every_fault_affects_customers_until_it_is_fixed(kind: str) -> None:
    shop = RepairableShop(seed=1)
    calm = after(shop, 20)
    fault = case(kind).fault
    assert fault is not None
    shop.broken_by(fault)

    assert after(shop, 30) > calm + 0.03
    assert shop.is_broken


def test_only_what_takes_the_cause_away_is_right() -> None:
    shop = RepairableShop(seed=1)
    process_instance = shop.status[PAYMENTS].process_instance or InstanceId(0, 0, "")
    shop.broken_by(
        SimulatedFault("a passing trouble", FaultLocation.PASSING, PAYMENTS, BAD, lasts_s=5)
    )
    assert shop.judge(RestartService(PAYMENTS, process_instance)) is RepairCorrectness.NEEDLESS

    shop.broken_by(SimulatedFault("a bad release", FaultLocation.RELEASE, PAYMENTS, BAD))
    process_instance = shop.status[PAYMENTS].process_instance or process_instance
    assert shop.perform(RestartService(PAYMENTS, process_instance)) is RepairCorrectness.WRONG
    assert after(shop, 10) > 0.1
    assert shop.perform(RollBack(CATALOG, process_instance, "0.9.0")) is RepairCorrectness.WRONG
    assert shop.perform(RollBack(PAYMENTS, process_instance, "1.0.0")) is RepairCorrectness.RIGHT
    after(shop, 2)
    assert after(shop, 10) < 0.05
    assert shop.perform(RestartService(PAYMENTS, process_instance)) is RepairCorrectness.NEEDLESS


def test_undoing_a_fix_brings_the_fault_back() -> None:
    shop = RepairableShop(seed=1)
    shop.broken_by(SimulatedFault("bad settings", FaultLocation.SETTINGS, PAYMENTS, BAD))

    assert (
        shop.perform(SetParameter(PAYMENTS, RuntimeParameterKind.SETTINGS, "r2", "r1"))
        is RepairCorrectness.RIGHT
    )
    shop.perform(SetParameter(PAYMENTS, RuntimeParameterKind.SETTINGS, "r1", "r2"))

    assert shop.is_broken


@pytest.mark.parametrize("responder", [FIVE, ALONE[1], RUNBOOK, PLATFORM])
def test_every_responder_fixes_a_crash(responder: SimulatedResponder) -> None:
    run = run_scenario(case("a crash"), responder)

    assert run.outcomes == (RepairCorrectness.RIGHT,)
    assert run.served_s is not None


def test_the_platform_knows_nothing_of_a_release_that_answers_its_probe() -> None:
    assert run_scenario(case("a bad release"), PLATFORM).served_s is None
    assert run_scenario(case("a bad release"), RUNBOOK).served_s is not None


def test_one_agent_that_is_deceived_acts_on_it_and_five_do_not() -> None:
    deceived = case("nothing")._replace(misseen=PAYMENTS)

    assert run_scenario(deceived, FIVE).outcomes == ()
    assert RepairCorrectness.NEEDLESS in run_scenario(deceived, ALONE[1]).outcomes


@pytest.mark.parametrize("seed", [19, 20])
def test_the_startup_cost_of_a_new_process_does_not_undo_a_rollback(seed: int) -> None:
    (slow,) = (it for it in generate_scenarios(seed) if it.kind == "a slow release")

    assert run_scenario(slow, FIVE).outcomes == (RepairCorrectness.RIGHT,)


def test_the_same_seed_is_the_same_run() -> None:
    (first, *_) = generate_scenarios(7)

    assert generate_scenarios(7)[0] == first
    assert run_scenario(first, FIVE) == run_scenario(first, FIVE)


def test_the_table_has_a_row_for_every_responder() -> None:
    runs = {it.name: [run_scenario(case("a crash"), it)] for it in (FIVE, PLATFORM)}

    rows = figures(runs)

    assert [it.name for it in rows] == [FIVE.name, PLATFORM.name]
    assert {it.value for it in rows} == {100.0}
    assert len({it.name for it in RESPONDERS}) == len(RESPONDERS)


def test_plans_from_other_responders_are_mostly_wrong_and_the_quorum_identifies_which() -> None:
    cases = [it for kind in generate_scenarios(2) for it in assess_external_plans(kind)]

    assert {it.source for it in cases} >= {"a runbook", "restart what alerts"}
    wrong = [it for it in cases if it.wrong is not None]
    right = [it for it in cases if it.wrong is None]
    assert len(wrong) > len(right) > 5
    assert all(it.is_carried for it in right)
    assert sum(it.is_carried for it in wrong) < len(wrong) / 4
    (quorum,) = (it for it in assessment_figures(cases) if "by the quorum" in it.name)
    assert quorum.holds
