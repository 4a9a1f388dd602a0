"""Only a caller that cannot reach a healthy service is switched to the alternative route."""

import pytest
from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.detect import detection
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.vote import communication, diagnosis_role, prediction
from engine.agents.symptoms.routes import degraded_callers
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    HypothesisEvidence,
    RemediationPlan,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    SignalId,
    SignalKind,
)
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

ORDERS, PAYMENTS, POSTGRES = map(ServiceName, ("orders", "payments", "postgres"))


class SpoiltLink(SimulatedShop):
    """A shop with two routes per link, where one caller's route can drop all traffic."""

    spoilt = ("", "")

    def add_standby_routes(self) -> None:
        for name, status in self.status.items():
            routes = tuple(
                RuntimeParameter(
                    RuntimeParameterKind.ROUTE, "first", ("standby",), about=call.caller
                )
                for call in SHOP.call
                if call.callee == name and SHOP.spec(call.caller) is not None
            )
            self.status[name] = replace(status, parameters=(*status.parameters, *routes))

    def _call(self, caller: str, callee: ServiceName, only: str = "") -> tuple[bool, int]:
        if (caller, callee) != self.spoilt:
            return super()._call(caller, callee, only)
        counters = self.links[caller, callee]
        counters.request_bytes += 120
        if self.protocol[caller, callee] == "http":
            counters.requests += 1
            counters.errors += 1
            counters.busy_ms += 1_000
        return True, 1_000


def seen(caller: str, callee: ServiceName) -> tuple[SlidingWindow, int]:
    stream, window = SpoiltLink(seed=5), SlidingWindow(SHOP)
    stream.add_standby_routes()
    stream.live(60, window)
    stream.spoilt = (caller, callee)
    stream.live(6, window)
    return window, stream.now_ms


def unreachable(service: ServiceName, caller: str) -> Hypothesis:
    evidence = HypothesisEvidence(SignalId(service, SignalKind.ERRORS, caller), 4_000)
    return Hypothesis(service, FaultKind.UNREACHABLE, 900, (evidence,))


@pytest.mark.parametrize(("caller", "callee"), [(ORDERS, PAYMENTS), (PAYMENTS, POSTGRES)])
def test_a_caller_that_cannot_get_through_is_switched_to_the_other_route(
    caller: ServiceName, callee: ServiceName
) -> None:
    window, now_ms = seen(caller, callee)
    claims = (unreachable(callee, caller),)

    plan = repair_planning.plan(claims, window, SHOP, now_ms, now_ms + 9_000, frozenset())

    assert degraded_callers(window, callee, now_ms) == (caller,)
    assert plan is not None
    assert plan.actions == (
        SetParameter(callee, RuntimeParameterKind.ROUTE, "first", "standby", caller),
    )
    assert plan.undo == (
        SetParameter(callee, RuntimeParameterKind.ROUTE, "standby", "first", caller),
    )
    for role in (repair_planning, communication):
        assert role.assess(window, SHOP, plan, now_ms).verdict is AssessmentVerdict.ACCEPT, role


def test_a_healthy_route_is_not_changed() -> None:
    window, now_ms = seen(ORDERS, PAYMENTS)
    healthy_window, healthy_ms = seen("", PAYMENTS)
    claims = (unreachable(PAYMENTS, ORDERS),)
    plan = repair_planning.plan(claims, window, SHOP, now_ms, now_ms + 9_000, frozenset())

    assert plan is not None
    assert (
        repair_planning.assess(healthy_window, SHOP, plan, healthy_ms).verdict
        is AssessmentVerdict.REJECT
    )
    assert (
        repair_planning.plan(
            claims, healthy_window, SHOP, healthy_ms, healthy_ms + 9_000, frozenset()
        )
        is None
    )


def test_a_few_failures_do_not_mark_a_route_as_degraded() -> None:
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.harm["payments"] = ServiceImpairment(error_share=0.1)
    stream.live(6, window)

    assert degraded_callers(window, PAYMENTS, stream.now_ms) == ()


def sought(
    stream: SimulatedShop, window: SlidingWindow
) -> tuple[Hypothesis, RemediationPlan | None]:
    stream.live(7, window)
    found = rank(window, SHOP, stream.now_ms).hypotheses
    until_ms = stream.now_ms + 9_000
    plan = repair_planning.plan(found, window, SHOP, stream.now_ms, until_ms, frozenset())
    if plan is not None:
        for role in (communication, detection, diagnosis_role, prediction, repair_planning):
            verdict = role.assess(window, SHOP, plan, stream.now_ms).verdict
            assert verdict is AssessmentVerdict.ACCEPT, role
    return found[0], plan


@pytest.mark.parametrize("asks_again", [False, True])
def test_more_customers_lead_to_scaling_and_retry_storms_to_load_shedding(
    asks_again: bool,
) -> None:
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    status = stream.status[PAYMENTS]
    runs = RuntimeParameter(RuntimeParameterKind.REPLICAS, "1", ("2",))
    stream.status[PAYMENTS] = replace(status, parameters=(*status.parameters, runs))
    if asks_again:
        stream.status[ORDERS] = replace(
            stream.status[ORDERS],
            parameters=(RuntimeParameter(RuntimeParameterKind.RETRIES, "3", ("0",)),),
        )
    stream.live(60, window)
    stream.harm["payments"] = ServiceImpairment(flooded=True)

    claim, plan = sought(stream, window)

    assert (claim.service, claim.kind) == (PAYMENTS, FaultKind.OVERLOADED)
    assert plan is not None
    (action,) = plan.actions
    assert isinstance(action, SetParameter)
    assert action.parameter is (
        RuntimeParameterKind.ADMITTED if asks_again else RuntimeParameterKind.REPLICAS
    )
    assert action.lapses_s > 0


def test_the_one_unresponsive_replica_is_taken_out_of_rotation() -> None:
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    status = stream.status[PAYMENTS]
    instance_parameter = RuntimeParameter(RuntimeParameterKind.INSTANCE, "in", ("out",), about="2")
    stream.status[PAYMENTS] = replace(status, parameters=(*status.parameters, instance_parameter))
    stream.harm["payments"] = ServiceImpairment(error_share=0.5)

    claim, plan = sought(stream, window)

    assert (claim.service, claim.kind) == (PAYMENTS, FaultKind.HANG)
    assert plan is not None
    assert plan.actions == (
        SetParameter(PAYMENTS, RuntimeParameterKind.INSTANCE, "in", "out", "2"),
    )
