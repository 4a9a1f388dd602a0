"""A fault that a restart cannot fix is diagnosed by its cause and escalated without a restart."""

import pytest

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.fixes import repair_planning
from engine.agents.planning.fixes.escalation import needs_escalation
from engine.agents.planning.vote import diagnosis_role
from engine.agents.symptoms.broken_links import cut_off_callers
from engine.consensus.cluster.action_catalogue import plan
from engine.consensus.cluster.catalogues import NEWEST
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    Hypothesis,
    RestartService,
    ServiceName,
)
from engine.observe.telemetry.samples import LogObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, LinkImpairment, ServiceImpairment, SimulatedShop

LINKS = [(call.caller, call.callee) for call in SHOP.call if SHOP.spec(call.caller) is not None]
WITH_OTHERS = [link for link in LINKS if link[1] != "redis"]
"""Links whose callee has another working caller or responds to health checks itself."""
HTTP = [
    (it.caller, it.callee) for it in SHOP.call if it.protocol == "http" and SHOP.spec(it.caller)
]


def after(seed: int, seconds: int = 60) -> tuple[SimulatedShop, SlidingWindow]:
    stream, window = SimulatedShop(seed=seed, per_second=30), SlidingWindow(SHOP)
    stream.live(seconds, window)
    return stream, window


def answer(window: SlidingWindow, now_ms: int) -> tuple[str, FaultKind, bool]:
    best = rank(window, SHOP, now_ms).hypotheses[0]
    return best.service, best.kind, needs_escalation(best, window, SHOP, now_ms, NEWEST)


def restarted(
    service: str, kind: FaultKind, window: SlidingWindow, now_ms: int
) -> set[AssessmentVerdict]:
    """Return the verdicts on a restart from the roles that assess the cause and the service's state."""
    run = window.status(service)
    assert run is not None
    assert run.process_instance is not None
    name = ServiceName(service)
    restart = plan(
        (RestartService(name, run.process_instance),), Hypothesis(name, kind, 990), SHOP, now_ms
    )
    return {
        it.assess(window, SHOP, restart, now_ms).verdict for it in (diagnosis_role, repair_planning)
    }


@pytest.mark.parametrize("impairment", [LinkImpairment.RESETS, LinkImpairment.SWALLOWS])
@pytest.mark.parametrize(("caller", "callee"), WITH_OTHERS)
def test_a_blocked_link_is_distinguished_from_a_failure_of_its_callee(
    caller: str, callee: str, impairment: LinkImpairment
) -> None:
    stream, window = after(1)
    stream.impairments[caller, callee] = impairment
    stream.live(8, window)

    assert answer(window, stream.now_ms) == (callee, FaultKind.UNREACHABLE, True)
    assert cut_off_callers(window, callee, stream.now_ms) == (caller,)
    evidence = rank(window, SHOP, stream.now_ms).hypotheses[0].evidence
    assert (callee, caller) in {(it.signal.service, it.signal.caller) for it in evidence}


@pytest.mark.parametrize(("caller", "callee"), HTTP)
def test_a_callee_that_counts_no_failures_itself_is_diagnosed_as_unreachable(
    caller: str, callee: str
) -> None:
    stream, window = after(2)
    stream.impairments[caller, callee] = LinkImpairment.SPOILS
    stream.live(8, window)

    assert answer(window, stream.now_ms) == (callee, FaultKind.UNREACHABLE, True)


@pytest.mark.parametrize(("caller", "callee"), HTTP)
def test_a_slow_link_is_diagnosed_when_the_callee_itself_responds_quickly(
    caller: str, callee: str
) -> None:
    stream, window = after(3)
    stream.impairments[caller, callee] = LinkImpairment.SLOW
    stream.live(10, window)

    assert answer(window, stream.now_ms) == (callee, FaultKind.SLOW, True)


def test_a_name_resolution_failure_is_diagnosed_before_a_baseline_exists() -> None:
    stream, window = after(4, seconds=18)
    stream.impairments["gateway", "catalog"] = LinkImpairment.NAMELESS
    stream.live(5, window)

    assert answer(window, stream.now_ms) == ("catalog", FaultKind.UNREACHABLE, True)


@pytest.mark.parametrize(("caller", "callee"), HTTP)
def test_a_callee_whose_name_no_longer_resolves_is_diagnosed_as_unreachable(
    caller: str, callee: str
) -> None:
    stream, window = after(4)
    stream.impairments[caller, callee] = LinkImpairment.NAMELESS
    stream.live(8, window)

    assert answer(window, stream.now_ms) == (callee, FaultKind.UNREACHABLE, True)


@pytest.mark.parametrize("service", ["cart", "catalog", "payments"])
def test_a_busy_service_that_never_responds_is_diagnosed_as_cpu_starved(service: str) -> None:
    stream, window = after(5)
    stream.harm[service] = ServiceImpairment(starved=True)
    stream.live(8, window)

    assert answer(window, stream.now_ms) == (service, FaultKind.SLOW, True)


@pytest.mark.parametrize("service", ["cart", "catalog", "gateway", "payments"])
def test_a_service_that_always_responds_late_is_diagnosed_as_cpu_starved(service: str) -> None:
    stream, window = after(5)
    stream.harm[service] = ServiceImpairment(starved=True, answers_ms=600)
    stream.live(6, window)

    assert answer(window, stream.now_ms) == (service, FaultKind.SLOW, True)


def test_a_service_that_responds_late_once_and_then_never_is_diagnosed_as_cpu_starved() -> None:
    stream, window = after(5)
    stream.harm["payments"] = ServiceImpairment(starved=True, answers_ms=600)
    stream.live(1, window)
    stream.harm["payments"] = ServiceImpairment(starved=True)
    stream.live(2, window)

    assert answer(window, stream.now_ms) == ("payments", FaultKind.SLOW, True)


def test_a_service_that_hangs_after_a_fleet_wide_slowdown_is_diagnosed_as_hung() -> None:
    stream, window = after(10)
    stream.harm |= {spec.name: ServiceImpairment(answers_ms=400) for spec in SHOP.service}
    stream.live(1, window)
    stream.harm = {"payments": ServiceImpairment(hung=True)}
    stream.live(5, window)

    assert answer(window, stream.now_ms) == ("payments", FaultKind.HANG, False)


@pytest.mark.parametrize("kind", [FaultKind.HANG, FaultKind.SLOW, FaultKind.ERRORS])
def test_a_restart_of_a_cpu_starved_service_is_rejected_whatever_the_hypothesis(
    kind: FaultKind,
) -> None:
    stream, window = after(5)
    stream.harm["payments"] = ServiceImpairment(starved=True, answers_ms=600)
    stream.live(6, window)

    assert restarted("payments", kind, window, stream.now_ms) == {AssessmentVerdict.REJECT}


def test_a_restart_of_a_service_behind_a_slow_link_is_rejected() -> None:
    stream, window = after(3)
    stream.impairments["gateway", "orders"] = LinkImpairment.SLOW
    stream.live(10, window)

    assert restarted("orders", FaultKind.SLOW, window, stream.now_ms) == {AssessmentVerdict.REJECT}


def test_a_full_disk_is_attributed_to_the_database_although_reads_succeed() -> None:
    stream, window = after(6)
    stream.harm["postgres"] = ServiceImpairment(refuses=frozenset({"orders"}))
    for _ in range(6):
        stream.live(1, window)
        line = "could not extend file <text>: No space left on device"
        window.add(LogObservation(stream.now_ms, "postgres", "error", line, 12, "disk-full"))

    assert answer(window, stream.now_ms) == ("postgres", FaultKind.USED_UP, True)


def test_a_release_that_does_not_answer_is_a_bad_release() -> None:
    stream, window = after(7)
    stream.release("catalog", "1.4.0", ServiceImpairment(hung=True))
    stream.live(6, window)

    assert answer(window, stream.now_ms) == ("catalog", FaultKind.BAD_DEPLOY, False)


@pytest.mark.parametrize(
    "harm",
    [
        ServiceImpairment(error_share=0.6),
        ServiceImpairment(hung=True),
        ServiceImpairment(dead=True),
    ],
)
def test_a_service_that_counts_its_own_failures_or_is_silent_is_not_unreachable(
    harm: ServiceImpairment,
) -> None:
    stream, window = after(8)
    stream.harm["payments"] = harm
    for _ in range(12):
        stream.live(1, window)

        assert not any(cut_off_callers(window, spec.name, stream.now_ms) for spec in SHOP.service)


def test_a_responsive_datastore_is_not_restarted_for_errors_of_its_callers() -> None:
    stream, window = after(9)
    stream.harm["postgres"] = ServiceImpairment(error_share=0.6)
    stream.live(8, window)

    assert answer(window, stream.now_ms) == ("postgres", FaultKind.ERRORS, True)


def test_an_unresponsive_datastore_is_diagnosed_as_hung_and_restarted() -> None:
    stream, window = after(10)
    stream.harm["postgres"] = ServiceImpairment(hung=True)
    stream.live(8, window)

    assert answer(window, stream.now_ms) == ("postgres", FaultKind.HANG, False)


def test_a_service_that_is_slow_by_its_own_metrics_is_not_unreachable() -> None:
    stream, window = after(11)
    stream.harm["payments"] = ServiceImpairment(delay_ms=1_300)
    stream.live(10, window)

    assert answer(window, stream.now_ms) == ("payments", FaultKind.SLOW, False)


def test_a_service_whose_callers_time_out_before_it_responds_is_not_unreachable() -> None:
    stream, window = after(12)
    stream.harm["payments"] = ServiceImpairment(delay_ms=1_300, timeout_ms=700)
    for _ in range(12):
        stream.live(1, window)

        assert not cut_off_callers(window, ServiceName("payments"), stream.now_ms)


def test_a_service_much_slower_than_usual_is_not_unreachable_however_long_callers_wait() -> None:
    stream, window = after(13)
    stream.harm["payments"] = ServiceImpairment(delay_ms=400)
    stream.impairments["orders", "payments"] = LinkImpairment.SLOW
    for _ in range(12):
        stream.live(1, window)

        assert not cut_off_callers(window, ServiceName("payments"), stream.now_ms)


def test_a_reconfigured_service_that_can_no_longer_reach_any_dependency_is_blamed() -> None:
    stream, window = after(14)
    stream.configure("gateway")
    stream.impairments["gateway", "catalog"] = LinkImpairment.SPOILS
    stream.live(8, window)

    assert answer(window, stream.now_ms) == ("gateway", FaultKind.BAD_SETTINGS, False)
