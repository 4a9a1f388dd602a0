"""A query during a fix returns the fix's outcome instead of "unknown"."""

import asyncio
import secrets

import pytest

from engine.core.interfaces import ActionKey
from engine.core.types import OutcomeKind, RestartService, ServiceName
from tests.fleet.shop import RunningShop
from tests.processes import alive
from tests.until import until

pytestmark = pytest.mark.fleet

CART = ServiceName("cart")


async def test_a_repair_whose_actuator_was_killed_is_observed_to_its_end(shop: RunningShop) -> None:
    before = shop.process_instance("cart")
    repair, key = RestartService(CART, before), ActionKey(secrets.token_bytes(32), 0)
    killed = asyncio.create_task(shop.executor.perform(key, repair))
    await until(lambda: not alive(before.pid))
    killed.cancel()

    report = await shop.executor.observe(key, repair)

    assert killed.cancelling()
    assert report.outcome is OutcomeKind.DONE
    assert report.process_instance == shop.process_instance("cart")
    assert report.process_instance != before
