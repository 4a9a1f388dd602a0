"""Plans target the observed process instance, roll back only to releases that ran, and never repeat."""

from msgspec.structs import replace

from engine.agents.diagnosis.service_ranking import rank
from engine.agents.planning.fixes.repair_planning import RESTART, ROLL_BACK, plan
from engine.consensus.cluster.action_catalogue import plan_rejection_reason
from engine.core.types import (
    EndSession,
    FaultKind,
    Hypothesis,
    InstanceId,
    RemediationPlan,
    RestartService,
    RiskLevel,
    RollBack,
    ServiceName,
)
from engine.observe.fleet.runtime_parameters import BlockingSession
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

Tried = frozenset[tuple[ServiceName, str]]
NOTHING_TRIED: Tried = frozenset()
PAYMENTS, ORDERS = ServiceName("payments"), ServiceName("orders")


def seen() -> tuple[SimulatedShop, SlidingWindow]:
    stream, window = SimulatedShop(seed=1), SlidingWindow(SHOP)
    stream.live(40, window)
    return stream, window


def planned(
    stream: SimulatedShop,
    window: SlidingWindow,
    *hypotheses: Hypothesis,
    tried: Tried = NOTHING_TRIED,
) -> RemediationPlan | None:
    return plan(hypotheses, window, SHOP, stream.now_ms, stream.now_ms + 30_000, tried)


def live_run(window: SlidingWindow) -> InstanceId:
    status = window.status("payments")
    assert status is not None
    assert status.process_instance is not None
    return status.process_instance


def test_a_crash_restarts_the_process_instance_named_in_the_status() -> None:
    stream, window = seen()
    stream.kill("payments")
    stream.live(4, window)

    found = planned(stream, window, *rank(window, SHOP, stream.now_ms).hypotheses)

    assert found is not None
    assert found.actions == (RestartService(PAYMENTS, live_run(window)),)
    assert found.risk is RiskLevel.LOW
    assert found.blast_radius == ("gateway", "orders", "payments")
    assert plan_rejection_reason(found, SHOP) == ""


def test_a_bad_release_is_rolled_back_to_the_previous_one() -> None:
    stream, window = seen()
    stream.release("payments", "1.1.0")
    stream.release("payments", "1.2.0", ServiceImpairment(error_share=0.5))
    stream.live(8, window)

    found = planned(stream, window, *rank(window, SHOP, stream.now_ms).hypotheses)

    assert found is not None
    (action,) = found.actions
    assert isinstance(action, RollBack)
    assert (action.service, action.to_release) == ("payments", "1.1.0")
    assert found.undo


def test_errors_are_rolled_back_after_a_change_and_restarted_without_one() -> None:
    stream, window = seen()
    errors = Hypothesis(PAYMENTS, FaultKind.ERRORS, 900)

    without = planned(stream, window, errors)
    stream.release("payments", "1.1.0")
    stream.live(2, window)
    after = planned(stream, window, errors)

    assert without is not None
    assert after is not None
    assert isinstance(without.actions[0], RestartService)
    assert isinstance(after.actions[0], RollBack)


def test_what_was_tried_is_not_tried_again() -> None:
    stream, window = seen()
    stream.release("payments", "1.1.0")
    stream.live(2, window)
    errors = Hypothesis(PAYMENTS, FaultKind.ERRORS, 600)
    other = Hypothesis(ORDERS, FaultKind.HANG, 300)

    first = planned(stream, window, errors, other, tried=frozenset({(PAYMENTS, ROLL_BACK)}))
    both = frozenset({(PAYMENTS, ROLL_BACK), (PAYMENTS, RESTART)})
    second = planned(stream, window, errors, other, tried=both)
    last = planned(stream, window, errors, other, tried=both | {(ORDERS, RESTART)})

    assert first is not None
    assert isinstance(first.actions[0], RestartService)
    assert second is not None
    assert second.actions[0].service == "orders"
    assert last is None


def test_no_plan_is_made_for_an_unlikely_or_unknown_cause_or_from_a_stale_window() -> None:
    stream, window = seen()
    crash = Hypothesis(PAYMENTS, FaultKind.CRASH, 900)

    assert planned(stream, window) is None
    assert planned(stream, window, Hypothesis(PAYMENTS, FaultKind.CRASH, 40)) is None
    assert planned(stream, window, Hypothesis(ServiceName("x"), FaultKind.CRASH, 900)) is None
    assert plan((crash,), window, SHOP, stream.now_ms + 9_000, stream.now_ms, NOTHING_TRIED) is None


def test_the_first_release_cannot_be_rolled_back() -> None:
    stream, window = seen()

    assert planned(stream, window, Hypothesis(PAYMENTS, FaultKind.BAD_DEPLOY, 900)) is None


def test_never_goes_back_to_a_release_that_was_rolled_back() -> None:
    stream, window = seen()
    stream.release("payments", "1.1.0", ServiceImpairment(error_share=0.5))
    stream.live(3, window)
    stream.release("payments", "1.0.0")
    stream.live(3, window)

    found = planned(stream, window, Hypothesis(PAYMENTS, FaultKind.ERRORS, 900))

    assert found is not None
    assert isinstance(found.actions[0], RestartService)
    assert planned(stream, window, Hypothesis(PAYMENTS, FaultKind.BAD_DEPLOY, 900)) is None


def test_a_database_is_not_restarted_before_the_holder_of_its_connections_is_known() -> None:
    stream, window = seen()
    postgres = ServiceName("postgres")
    used_up = Hypothesis(postgres, FaultKind.USED_UP, 900)

    assert planned(stream, window, used_up) is None

    holder = BlockingSession("reports", stream.now_ms - 2_000, 0, stream.now_ms)
    stream.status[postgres] = replace(stream.status[postgres], blockers=(holder,))
    stream.live(1, window)
    found = planned(stream, window, used_up)

    assert found is not None
    assert found.actions == (EndSession(postgres, "reports", holder.started_ms),)
