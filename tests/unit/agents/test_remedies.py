"""A fault inside a service is diagnosed by kind and fixed by the action for that kind."""

from collections.abc import Callable
from typing import get_args

import pytest

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.processes import SHED_S
from engine.agents.planning.fixes.registry import LAST_REMEDIES, REMEDIES
from engine.agents.planning.fixes.repair_fit import FAULTS_BY_ACTION, is_remedy_for
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.agents.symptoms.routes import has_retrying_caller, removable_replicas
from engine.agents.symptoms.service_internals import internal_state
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.catalogues import NEWEST, RELEASED
from engine.core.types import (
    AssessmentVerdict,
    EndSession,
    FaultKind,
    GuardedAction,
    InstanceId,
    Repair,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalKind,
)
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import StatusObservation, UsageObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

CART, PAYMENTS = ServiceName("cart"), ServiceName("payments")
POSTGRES, REDIS = ServiceName("postgres"), ServiceName("redis")


def seen(harm: Callable[[SimulatedShop], None], seconds: int = 6) -> tuple[SlidingWindow, int]:
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    harm(stream)
    stream.live(seconds, window)
    return window, stream.now_ms


def misconfigured(stream: SimulatedShop) -> None:
    stream.configure("payments", ServiceImpairment(error_share=0.8))


def locked(stream: SimulatedShop) -> None:
    stream.lock("postgres", "payments")


def filled(stream: SimulatedShop) -> None:
    stream.fill("redis")


def flooded(stream: SimulatedShop) -> None:
    stream.harm["payments"] = ServiceImpairment(flooded=True)


CASES: dict[FaultKind, tuple[Callable[[SimulatedShop], None], Repair]] = {
    FaultKind.BAD_SETTINGS: (
        misconfigured,
        SetParameter(PAYMENTS, RuntimeParameterKind.SETTINGS, "r2", "r1"),
    ),
    FaultKind.LOCKED: (locked, EndSession(POSTGRES, "7001", 0)),
    FaultKind.USED_UP: (filled, SetParameter(REDIS, RuntimeParameterKind.CACHE_MB, "64", "128")),
    FaultKind.OVERLOADED: (
        flooded,
        SetParameter(PAYMENTS, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=SHED_S),
    ),
}


@pytest.mark.parametrize("kind", CASES)
def test_each_kind_is_recognised_and_gets_its_own_repair_from_all_five(kind: FaultKind) -> None:
    harm, wanted = CASES[kind]
    window, now_ms = seen(harm)

    found = rank(window, SHOP, now_ms).hypotheses
    plan = repair_planning.plan(found, window, SHOP, now_ms, now_ms + 30_000, frozenset())

    assert (found[0].service, found[0].kind) == (wanted.service, kind)
    assert plan is not None
    (action,) = plan.actions
    if isinstance(action, EndSession):
        assert (action.service, action.session) == (POSTGRES, "7001")
    else:
        assert action == wanted
    for role in (communication, detection, diagnosis_role, prediction, repair_planning):
        assert role.assess(window, SHOP, plan, now_ms).verdict is AssessmentVerdict.ACCEPT, role


def test_a_parameter_that_was_changed_in_the_meantime_is_not_set_again() -> None:
    window, now_ms = seen(misconfigured)
    found = rank(window, SHOP, now_ms).hypotheses
    plan = repair_planning.plan(found, window, SHOP, now_ms, now_ms + 9_000, frozenset())
    other, later_ms = seen(
        lambda stream: stream.configure("cart", ServiceImpairment(error_share=0.8))
    )

    assert plan is not None
    assert repair_planning.assess(other, SHOP, plan, later_ms).verdict is AssessmentVerdict.REJECT


def test_a_swarm_with_an_older_action_catalogue_proposes_no_newer_actions() -> None:
    window, now_ms = seen(misconfigured)
    found = rank(window, SHOP, now_ms).hypotheses

    assert (
        repair_planning.plan(
            found[:1], window, SHOP, now_ms, now_ms + 9_000, frozenset(), RELEASED[1]
        )
        is None
    )


def test_every_proposable_action_fixes_some_kind_of_fault() -> None:
    with_remedy = {it.__struct_config__.tag for it in get_args(GuardedAction)}
    proposable = {rule.action for rule in NEWEST.rules if rule.proposable}
    with_remedy |= {it.kind for it in (*REMEDIES, *LAST_REMEDIES)}
    assert proposable - with_remedy == set(FAULTS_BY_ACTION)
    assert not is_remedy_for(
        SetParameter(CART, RuntimeParameterKind.SETTINGS, "r2", "r1"), FaultKind.CRASH
    )


@pytest.mark.parametrize(
    "action",
    [
        SetParameter(CART, RuntimeParameterKind.SETTINGS, "r1", "r1"),
        SetParameter(CART, RuntimeParameterKind.ADMITTED, "1000", "150"),
        SetParameter(CART, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=86_400),
    ],
)
def test_a_parameter_change_that_changes_nothing_and_permanent_load_shedding_are_rejected(
    action: SetParameter,
) -> None:
    window, now_ms = seen(flooded)
    (claim, *_) = rank(window, SHOP, now_ms).hypotheses
    plan = action_catalogue.plan((action,), claim, SHOP, now_ms + 9_000)

    assert "sets a parameter" in action_catalogue.plan_rejection_reason(plan, SHOP)


@pytest.mark.parametrize("is_own", [False, True])
def test_a_cache_that_cannot_grow_is_neither_flushed_nor_restarted(is_own: bool) -> None:
    stream, window = (
        SimulatedShop(seed=5),
        SlidingWindow(SHOP, cadence=UNDECLARED if is_own else None),
    )
    stream.live(60, window)
    filled(stream)
    stream.live(6, window)
    now_ms, tried = stream.now_ms, frozenset({(REDIS, "cache-mb")})
    found = rank(window, SHOP, now_ms).hypotheses[:1]

    plan = repair_planning.plan(found, window, SHOP, now_ms, now_ms + 30_000, tried)

    assert plan is None


@pytest.mark.parametrize(("retries", "expected"), [("3", True), ("0", False)])
def test_a_caller_whose_retries_are_off_causes_no_retry_storm(retries: str, expected: bool) -> None:
    window = SlidingWindow(SHOP)
    parameter = RuntimeParameter(RuntimeParameterKind.RETRIES, retries)
    caller = ServiceStatus(ServiceName("orders"), True, None, parameters=(parameter,))
    window.add(StatusObservation(1, FleetStatus((caller,))))

    assert has_retrying_caller(window, PAYMENTS) is expected


@pytest.mark.parametrize(
    ("share", "started_ms", "age_ms", "expected"),
    [
        (1.0, 1, 1_000, True),
        (0.9, 1, 1_000, False),
        (1.0, 60_500, 1_000, False),
        (1.0, 1, 30_000, False),
    ],
)
def test_a_recent_reading_of_the_current_process_shows_that_its_files_are_used_up(
    share: float, started_ms: int, age_ms: int, expected: bool
) -> None:
    window, now_ms = SlidingWindow(SHOP, cadence=UNDECLARED), 60_000 + age_ms
    window.add(UsageObservation(60_000, CART, SignalKind.FILES, share))
    status = ServiceStatus(CART, True, InstanceId(7, started_ms, "1.0.0"))
    window.add(StatusObservation(now_ms, FleetStatus((status,))))

    assert internal_state(window, CART, now_ms).is_full is expected


@pytest.mark.parametrize(
    ("other", "removable"),
    [(("in", ()), 1), (("in", ("out",)), 0), (("out", ("in",)), 0), (None, 1)],
)
def test_the_last_serving_replica_is_not_taken_out_of_rotation(other, removable):
    states = filter(None, (("in", ("out",)), other))
    replicas = tuple(
        RuntimeParameter(RuntimeParameterKind.INSTANCE, now, may_be, about=str(number))
        for number, (now, may_be) in enumerate(states)
    )
    status = ServiceStatus(ServiceName("web"), True, None, parameters=replicas)

    assert len(removable_replicas(status)) == removable
