"""A seed always gives the same plan, within the ranges in the experiment's file."""

import hashlib

import msgspec
import pytest

from chaos.drill.experiments import UnknownExperiment, experiment_files_by_name, plan_experiment
from chaos.faults.fault import DeployRelease, KillService, LeakFiles
from engine.core.types import FaultKind
from tests.unit.chaos.drilled import BAD_RELEASES, LEAKING_RELEASES

RELEASED = {
    "kill-payments": "776e0532",
    "bad-deploy": "46638673",
    "leak": "a09938dc",
    "quiet": "7a72fe7b",
}
"""Digests of the fault, onset and expected result for the first 100 seeds. They never change."""


@pytest.mark.parametrize("name", experiment_files_by_name())
def test_a_seed_draws_the_same_plan_every_time(name: str) -> None:
    earliest_ms, latest_ms = experiment_files_by_name()[name].extension.onset_ms
    for seed in range(20):
        plan = plan_experiment(name, seed)
        assert plan == plan_experiment(name, seed)
        assert earliest_ms <= plan.onset_ms <= latest_ms


@pytest.mark.parametrize("name", RELEASED)
def test_released_experiments_draw_what_they_always_drew(name: str) -> None:
    drawn = hashlib.sha256()
    for seed in range(100):
        plan = plan_experiment(name, seed)
        truth = plan.expectation
        expected_truth = (truth.service, truth.kind, truth.repair) if truth is not None else None
        drawn.update(
            msgspec.json.encode((plan.fault, plan.onset_ms, expected_truth, plan.foreseeable))
        )

    assert drawn.hexdigest()[:8] == RELEASED[name]


def test_seeds_differ_in_onset_and_target() -> None:
    plans = [plan_experiment("bad-deploy", seed) for seed in range(60)]

    assert {plan.target for plan in plans} == set(BAD_RELEASES)
    assert len({plan.onset_ms for plan in plans}) > 50


def test_kill_payments_kills_payments_and_expects_a_restart() -> None:
    plan = plan_experiment("kill-payments", 3)

    assert plan.fault == KillService("payments")
    assert plan.expectation is not None
    assert (plan.expectation.kind, plan.expectation.repair) == (FaultKind.CRASH, "restart-service")


def test_a_bad_deploy_ships_a_bad_release_and_expects_a_roll_back() -> None:
    plan = plan_experiment("bad-deploy", 3)

    assert isinstance(plan.fault, DeployRelease)
    assert BAD_RELEASES[plan.fault.service] == plan.fault.release
    assert plan.expectation is not None
    assert plan.expectation.repair == "roll-back"


def test_a_leak_ships_a_release_that_only_leaks_and_expects_a_roll_back() -> None:
    plan = plan_experiment("leak", 3)

    assert isinstance(plan.fault, LeakFiles)
    assert LEAKING_RELEASES[plan.fault.service] == plan.fault.release
    assert plan.fault.release != BAD_RELEASES[plan.fault.service]
    assert plan.foreseeable
    assert plan.expectation is not None
    assert (plan.expectation.kind, plan.expectation.repair) == (FaultKind.LEAK, "roll-back")


def test_quiet_breaks_nothing_and_expects_nothing() -> None:
    plan = plan_experiment("quiet", 3)

    assert (plan.fault, plan.expectation, plan.target) == (None, None, None)


def test_demo_is_kill_payments_with_seed_1() -> None:
    assert plan_experiment("demo", 77) == plan_experiment("kill-payments", 1)


def test_an_unknown_name_is_answered_with_the_known_ones() -> None:
    with pytest.raises(UnknownExperiment, match=r"'nope': choose one of .*kill-payments"):
        plan_experiment("nope", 1)
