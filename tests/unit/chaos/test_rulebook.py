"""The rulebook: which repair each symptom gets, one at a time, and none while all is well."""

from itertools import pairwise

import pytest

from chaos.fleet.rulebook import LOOKS_MS, Rulebook, back_of, is_paged
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.types import ServiceName
from engine.telemetry.sliding_window import SlidingWindow
from lab.bench.repairable_shop import Fault, Lives, MendedShop, Watcher
from tests.shop_stream import SHOP, Harm, ShopStream

PAYMENTS, POSTGRES, REDIS = map(ServiceName, ("payments", "postgres", "redis"))
FAILING = Harm(error_share=0.9)
FAULTS = {
    "restart-service": Fault("a crash", Lives.RUN, PAYMENTS, Harm(dead=True)),
    "roll-back": Fault("a bad release", Lives.RELEASE, PAYMENTS, FAILING),
    "settings": Fault("bad settings", Lives.SETTINGS, PAYMENTS, FAILING),
    "end-session": Fault(
        "a lock", Lives.SESSION, POSTGRES, Harm(waits=frozenset({"orders"})), "orders"
    ),
    "cache-mb": Fault("a full cache", Lives.ROOM, REDIS, Harm(error_share=1.0)),
    "admitted": Fault("a flood", Lives.LOAD, PAYMENTS, Harm(flooded=True)),
}


def watched(shop: MendedShop, seconds: int) -> Watcher:
    watcher = Watcher(SlidingWindow(SHOP), shop.random)
    for _ in range(seconds):
        shop.pass_second([watcher])
    return watcher


@pytest.mark.parametrize("tag", FAULTS)
def test_each_symptom_gets_its_repair_first(tag: str) -> None:
    shop = MendedShop(seed=5)
    watcher = watched(shop, 45)
    book = Rulebook(SHOP)
    assert book.step(watcher.window, shop.now_ms) is None
    shop.broken_by(FAULTS[tag])

    action = None
    for _ in range(20):
        shop.pass_second([watcher])
        action = action or book.step(watcher.window, shop.now_ms)

    assert action is not None
    assert (tag_of(action), action.service) == (tag, FAULTS[tag].service)


def test_a_step_has_time_to_help_and_is_not_taken_twice() -> None:
    shop = MendedShop(seed=5)
    watcher = watched(shop, 45)
    shop.kill(PAYMENTS)
    shop.broken_by(Fault("beyond repair", Lives.OUTSIDE, PAYMENTS, Harm(dead=True)))
    book, steps = Rulebook(SHOP), list[tuple[int, str, str]]()

    for _ in range(60):
        shop.pass_second([watcher])
        action = book.step(watcher.window, shop.now_ms)
        if action is not None:
            steps.append((shop.now_ms, tag_of(action), action.service))

    assert steps[0][1:] == ("restart-service", PAYMENTS)
    assert len({step[1:] for step in steps}) == len(steps)
    times = [step[0] for step in steps]
    assert all(late - soon >= LOOKS_MS for soon, late in pairwise(times))


def test_one_failed_request_pages_nobody_and_an_old_release_is_not_taken_back() -> None:
    stream, window = ShopStream(seed=5), SlidingWindow(SHOP)
    stream.live(30, window)
    status = window.status(PAYMENTS)

    assert not is_paged(window, SHOP, stream.now_ms)
    assert status is not None
    assert list(back_of(status, stream.now_ms)) == []
