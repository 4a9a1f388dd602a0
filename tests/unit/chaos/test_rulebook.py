"""The rulebook applies one fix at a time for each symptom, and none while the shop is healthy."""

from itertools import pairwise

import pytest

from chaos.fleet.rulebook import STEP_WAIT_MS, Rulebook, rollback_actions, should_page
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import ServiceName
from engine.observe.telemetry.sliding_window import SlidingWindow
from lab.bench.repairable_shop import (
    FaultLocation,
    RepairableShop,
    SimulatedFault,
    SimulatedObserver,
)
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop

PAYMENTS, POSTGRES, REDIS = map(ServiceName, ("payments", "postgres", "redis"))
FAILING = ServiceImpairment(error_share=0.9)
FAULTS = {
    "restart-service": SimulatedFault(
        "a crash", FaultLocation.RUN, PAYMENTS, ServiceImpairment(dead=True)
    ),
    "roll-back": SimulatedFault("a bad release", FaultLocation.RELEASE, PAYMENTS, FAILING),
    "settings": SimulatedFault("bad settings", FaultLocation.SETTINGS, PAYMENTS, FAILING),
    "end-session": SimulatedFault(
        "a lock",
        FaultLocation.SESSION,
        POSTGRES,
        ServiceImpairment(waits=frozenset({"orders"})),
        "orders",
    ),
    "cache-mb": SimulatedFault(
        "a full cache", FaultLocation.ROOM, REDIS, ServiceImpairment(error_share=1.0)
    ),
    "admitted": SimulatedFault(
        "a flood", FaultLocation.LOAD, PAYMENTS, ServiceImpairment(flooded=True)
    ),
}


def watched(shop: RepairableShop, seconds: int) -> SimulatedObserver:
    observer = SimulatedObserver(SlidingWindow(SHOP), shop.random)
    for _ in range(seconds):
        shop.pass_second([observer])
    return observer


@pytest.mark.parametrize("tag", FAULTS)
def test_each_symptom_gets_its_repair_first(tag: str) -> None:
    shop = RepairableShop(seed=5)
    observer = watched(shop, 45)
    book = Rulebook(SHOP)
    assert book.step(observer.window, shop.now_ms) is None
    shop.broken_by(FAULTS[tag])

    action = None
    for _ in range(20):
        shop.pass_second([observer])
        action = action or book.step(observer.window, shop.now_ms)

    assert action is not None
    assert (tag_of(action), action.service) == (tag, FAULTS[tag].service)


def test_a_step_has_time_to_help_and_is_not_taken_twice() -> None:
    shop = RepairableShop(seed=5)
    observer = watched(shop, 45)
    shop.kill(PAYMENTS)
    shop.broken_by(
        SimulatedFault(
            "beyond repair", FaultLocation.EXTERNAL, PAYMENTS, ServiceImpairment(dead=True)
        )
    )
    book, steps = Rulebook(SHOP), list[tuple[int, str, str]]()

    for _ in range(60):
        shop.pass_second([observer])
        action = book.step(observer.window, shop.now_ms)
        if action is not None:
            steps.append((shop.now_ms, tag_of(action), action.service))

    assert steps[0][1:] == ("restart-service", PAYMENTS)
    assert len({step[1:] for step in steps}) == len(steps)
    times = [step[0] for step in steps]
    assert all(late - soon >= STEP_WAIT_MS for soon, late in pairwise(times))


def test_one_failed_request_pages_nobody_and_an_old_release_is_not_taken_back() -> None:
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(30, window)
    status = window.status(PAYMENTS)

    assert not should_page(window, SHOP, stream.now_ms)
    assert status is not None
    assert list(rollback_actions(status, stream.now_ms)) == []
