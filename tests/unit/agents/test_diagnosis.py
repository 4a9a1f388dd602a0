"""Diagnosis blames the service whose failure is not explained by any of its outgoing calls."""

import pytest

from engine.agents.analysis.diagnosis.calls import CallSymptoms, symptoms_by_service
from engine.agents.analysis.diagnosis.evidence import EvidenceKind
from engine.agents.analysis.diagnosis.facts import ServiceFacts
from engine.agents.analysis.diagnosis.fault_kinds import fault_probabilities
from engine.agents.analysis.diagnosis.internal_state import ServiceInternals
from engine.agents.diagnosis.service_facts import facts_of
from engine.agents.diagnosis.service_ranking import rank
from engine.core.types import FaultKind, ServiceName, SignalKind
from engine.observe.fleet.manifest import (
    EXTERNAL_CALLER,
    CallSpec,
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
    Slo,
)
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import LinkObservation, StatusObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, START_MS, ServiceImpairment, SimulatedShop

SERVICES = [spec.name for spec in SHOP.service]
WITH_RELEASES = [spec.name for spec in SHOP.service if spec.kind == "http"]


def after(seed: int, **harm: ServiceImpairment) -> tuple[SimulatedShop, SlidingWindow]:
    """Return a shop and a window with one healthy minute of data, after which ``harm`` begins."""
    stream, window = SimulatedShop(seed=seed), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.harm.update(harm)
    return stream, window


def best(window: SlidingWindow, now_ms: int) -> tuple[str, FaultKind]:
    first = rank(window, SHOP, now_ms).hypotheses[0]
    return first.service, first.kind


@pytest.mark.parametrize("service", SERVICES)
def test_a_killed_process_is_a_crash_of_that_service(service: str) -> None:
    stream, window = after(1)
    stream.kill(service)
    stream.live(4, window)

    found = rank(window, SHOP, stream.now_ms)

    assert (found.hypotheses[0].service, found.hypotheses[0].kind) == (service, FaultKind.CRASH)
    assert found.hypotheses[0].probability_permille > 900
    assert sum(h.probability_permille for h in found.hypotheses) <= 1_000


@pytest.mark.parametrize("seed", [0, 1, 2, 4, 5])
def test_a_process_seen_down_only_once_already_ranks_first_as_a_crash(seed: int) -> None:
    stream, window = after(seed)
    stream.kill("payments")
    stream.live(1, window)

    assert best(window, stream.now_ms) == ("payments", FaultKind.CRASH)


@pytest.mark.parametrize("seed", range(3))
def test_a_service_that_came_back_by_itself_is_still_diagnosed_as_crashed(seed: int) -> None:
    """The service responds again, but its callers' failures are still in the window."""
    stream, window = after(seed)
    stream.kill("payments")
    stream.live(2, window)
    stream.restart("payments")
    stream.live(2, window)

    assert best(window, stream.now_ms) == ("payments", FaultKind.CRASH)


@pytest.mark.parametrize("seed", range(3))
def test_a_crashed_service_explains_failures_of_callers_whose_calls_have_no_metrics(
    seed: int,
) -> None:
    """The service emits no telemetry, so its caller's failures look like the caller's own."""
    stream, window = SimulatedShop(seed=seed), SlidingWindow(SHOP, cadence=UNDECLARED)

    def live(seconds: int) -> None:
        for _ in range(seconds):
            stream.live(1)
            for seen in stream.observe():
                if not (isinstance(seen, LinkObservation) and seen.callee == "payments"):
                    window.add(seen)

    live(40)
    stream.kill("payments")
    live(1)
    stream.restart("payments")
    live(3)

    assert best(window, stream.now_ms) == ("payments", FaultKind.CRASH)


def test_a_crashed_service_explains_the_failures_of_all_its_callers() -> None:
    names = [ServiceName(name) for name in ("left", "right", "silent")]
    manifest = Manifest(
        name="pair",
        slo=Slo(EXTERNAL_CALLER, 990, 1_000, 5_000),
        service=tuple(ServiceSpec(name, "http", "1") for name in names),
        call=(
            *(CallSpec(EXTERNAL_CALLER, name) for name in names[:2]),
            *(CallSpec(name, names[2]) for name in names[:2]),
        ),
    )
    window = SlidingWindow(manifest, cadence=UNDECLARED)
    for second in range(45):
        at_ms, failed = START_MS + 1_000 * second, 10 * max(0, second - 40)
        alive = [name != "silent" or second <= 40 for name in names]
        statuses = (ServiceStatus(*it, None) for it in zip(names, alive, strict=True))
        window.add(StatusObservation(at_ms, FleetStatus(tuple(statuses))))
        for name in names[:2]:
            window.add(LinkObservation(at_ms, EXTERNAL_CALLER, name, 10 * second, failed))

    found = rank(window, manifest, at_ms).hypotheses[0]

    assert (found.service, found.kind) == ("silent", FaultKind.CRASH)
    assert {it.signal.service for it in found.evidence} >= {"left", "right"}


def test_a_process_stopped_by_a_repair_does_not_count_as_crashed() -> None:
    stream, window = after(3, catalog=ServiceImpairment(error_share=0.5))
    stream.live(4, window)
    stream.restart("catalog")
    stream.live(3, window)

    seen = rank(window, SHOP, stream.now_ms).hypotheses[0]
    known = rank(window, SHOP, stream.now_ms, replaced=("catalog",)).hypotheses[0]

    assert (seen.service, seen.kind) == ("catalog", FaultKind.CRASH)
    assert (known.service, known.kind) == ("catalog", FaultKind.ERRORS)


def test_a_process_stopped_by_a_release_does_not_count_as_crashed() -> None:
    stream, window = after(3)
    stream.release("catalog", "1.0.1")
    stream.live(2, window)

    seen = symptoms_by_service(SERVICES, {}, stream.now_ms)

    assert window.dead_for("catalog", stream.now_ms, back_ms=10_000)[0] == 2
    assert facts_of(window, SHOP, seen, stream.now_ms)["catalog"].gone == 0


def test_callers_that_fail_because_of_the_root_cause_are_ruled_out() -> None:
    stream, window = after(2)
    stream.kill("payments")
    stream.live(5, window)

    found = rank(window, SHOP, stream.now_ms)

    assert {h.service for h in found.ruled_out} == {"gateway", "orders"}
    assert all(e.weight_permille < 0 for h in found.ruled_out for e in h.evidence)


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("service", WITH_RELEASES)
def test_a_bad_release_is_found_on_every_service(service: str, seed: int) -> None:
    stream, window = after(seed)
    stream.release(service, "1.1.0", ServiceImpairment(error_share=0.34))
    stream.live(8, window)

    assert best(window, stream.now_ms) == (service, FaultKind.BAD_DEPLOY)


@pytest.mark.parametrize("decoy", ["gateway", "catalog", "orders", "cart"])
def test_a_harmless_release_beside_a_crash_does_not_win(decoy: str) -> None:
    stream, window = after(3)
    stream.release(decoy, "1.0.1")
    stream.kill("payments")
    stream.live(4, window)

    assert best(window, stream.now_ms) == ("payments", FaultKind.CRASH)


def test_of_two_releases_the_one_that_fails_is_blamed() -> None:
    stream, window = after(4)
    stream.release("orders", "1.0.1")
    stream.release("inventory", "2.0.0", ServiceImpairment(error_share=0.4))
    stream.live(8, window)

    found = rank(window, SHOP, stream.now_ms)

    assert best(window, stream.now_ms) == ("inventory", FaultKind.BAD_DEPLOY)
    assert "orders" in {h.service for h in found.ruled_out}


def test_errors_long_after_a_release_are_not_blamed_on_it() -> None:
    stream, window = after(5)
    stream.release("cart", "1.0.1")
    stream.live(90, window)
    stream.harm["cart"] = ServiceImpairment(error_share=0.5)
    stream.live(8, window)

    assert best(window, stream.now_ms) == ("cart", FaultKind.ERRORS)


@pytest.mark.parametrize("service", WITH_RELEASES)
def test_a_process_that_does_not_respond_is_diagnosed_as_hung(service: str) -> None:
    stream, window = after(6)
    stream.harm[service] = ServiceImpairment(hung=True)
    stream.live(5, window)

    assert best(window, stream.now_ms) == (service, FaultKind.HANG)


def test_a_database_is_blamed_when_its_callers_fail_together() -> None:
    stream, window = after(7, postgres=ServiceImpairment(error_share=0.6))
    stream.live(8, window)

    assert best(window, stream.now_ms) == ("postgres", FaultKind.ERRORS)


def test_slow_responses_are_traced_to_the_service_where_the_time_is_spent() -> None:
    stream, window = after(8, payments=ServiceImpairment(delay_ms=1_200))
    stream.live(8, window)

    assert best(window, stream.now_ms) == ("payments", FaultKind.SLOW)


def test_is_inconclusive_when_nothing_stands_out() -> None:
    stream, window = after(9)

    for _ in range(60):
        stream.live(1, window)
        assert rank(window, SHOP, stream.now_ms).hypotheses == ()


def test_is_inconclusive_when_telemetry_is_stale() -> None:
    stream, window = after(10)
    stream.kill("payments")
    stream.live(4, window)

    assert rank(window, SHOP, stream.now_ms + 10_000).hypotheses == ()


def test_quotes_the_error_template_that_is_new() -> None:
    stream, window = after(11)
    stream.fail_share = 0.0
    stream.live(130, window)
    stream.release("catalog", "1.1.0", ServiceImpairment(error_share=0.5))
    stream.live(6, window)

    first = rank(window, SHOP, stream.now_ms).hypotheses[0]

    quoted = [e for e in first.evidence if e.signal.kind is SignalKind.LOGS]
    assert [(e.signal.service, e.template) for e in quoted] == [
        ("catalog", "request failed [<text>]")
    ]


def test_extra_load_on_a_service_failing_since_its_release_is_not_diagnosed_as_overload() -> None:
    symptoms = CallSymptoms("cart", EvidenceKind.FAILURES, 6.0, 0.0, "gateway", 100, {}, 10_000, 0)
    flooded = ServiceFacts("cart", inside=ServiceInternals(load_factor=3.0))

    def likeliest(fact: ServiceFacts) -> FaultKind:
        found = fault_probabilities(symptoms, fact, ())
        return max(found, key=lambda kind: found[kind])

    assert likeliest(flooded) is FaultKind.OVERLOADED
    assert likeliest(flooded._replace(changed_ms=9_000)) is FaultKind.BAD_DEPLOY
