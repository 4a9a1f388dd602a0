"""Detection, diagnosis, fix and proof on an ordinary fleet, from a manifest and a settings file."""

import asyncio
from collections.abc import Iterator

import pytest

from tests.fleet.own_fleet import OwnFleet

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.slow]

BASELINE_S = 25
"""Traffic duration before the first fault. A shorter time gives no baseline."""
BETWEEN_FAULTS_S = 20
"""A replay can close an incident later than the agents did, and miss a fault that begins meanwhile."""


@pytest.fixture
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OwnFleet]:
    fleet = OwnFleet(tmp_path_factory.mktemp("own"))
    try:
        fleet.start()
        yield fleet
    finally:
        fleet.stop()


@pytest.mark.timeout(300)
async def test_a_killed_and_a_failing_service_are_each_diagnosed_fixed_and_certified(
    fleet: OwnFleet,
) -> None:
    fleet.wait_for("swarm         ready", 40)
    customers = asyncio.create_task(fleet.buy(100_000))
    await asyncio.sleep(BASELINE_S)
    assert "  detected  " not in fleet.read_output()

    # This JavaScript service sends no telemetry, so only supervisord shows the failure.
    before = fleet.pid("stock")
    fleet.kill("stock")
    output_offset = await asyncio.to_thread(
        fleet.wait_for, "diagnosed     diagnosis-1: stock crash", 20
    )
    output_offset = await asyncio.to_thread(
        fleet.wait_for, "closed        tickets/stock#1: resolved", 60, output_offset
    )
    assert fleet.pid("stock") != before
    await asyncio.sleep(BETWEEN_FAULTS_S)

    # The service keeps running but returns 500, which shows in its callers' spans.
    before = fleet.pid("pricing")
    await fleet.spoil_prices()
    output_offset = await asyncio.to_thread(
        fleet.wait_for, "diagnosed     diagnosis-1: pricing errors", 40, output_offset
    )
    output_offset = await asyncio.to_thread(fleet.wait_for, "#2: resolved", 60, output_offset)
    assert fleet.pid("pricing") != before

    customers.cancel()
    assert (await fleet.buy(10)) == [200] * 10
    assert "2 certificates" in await asyncio.to_thread(fleet.verify)
    # A later replay finds the same incidents.
    replayed = await asyncio.to_thread(fleet.replay)
    assert len(replayed.alarms) == 2, replayed
    assert replayed.ranking[0].service == "stock"
