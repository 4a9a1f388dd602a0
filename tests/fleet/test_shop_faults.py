"""Faults on the shop of real processes: customers feel them, and nothing of them is left."""

import msgspec
import pytest

from chaos.drill.requirements import missing
from chaos.faults.fault import Effect, FillDisk, HangService, OneFault, Part, Several, SpoilLink
from chaos.faults.toxics import Toxic
from chaos.fleet.fault_requests import AskEffect, Inject, Undo
from chaos.fleet.slo_evaluation import read_probe_log
from tests.fleet.shop import RunningShop, eventually

pytestmark = pytest.mark.fleet

SILENT = SpoilLink("postgres", "catalog", Toxic("timeout"))


def first(effect: Effect | None) -> tuple[bool, bool]:
    assert effect is not None
    return effect.took_effect, effect.present


@pytest.mark.parametrize(
    "fault",
    [Several((Part(HangService("payments")), Part(SILENT))), FillDisk("postgres")],
    ids=["hang-and-silent-link", "disk-full"],
)
async def test_customers_feel_a_fault_until_it_is_undone(
    shop: RunningShop, fault: OneFault | Several
) -> None:
    if isinstance(fault, FillDisk) and missing(("root", "mount")):
        pytest.skip(f"not supported here: needs {missing(('root', 'mount'))}")

    def green(seconds: int) -> bool:
        last = read_probe_log(shop.paths.probe_log.read_bytes())[-seconds:]
        return all(second.green for second in last)

    async def suffering() -> bool:
        return not green(1)

    async def served() -> bool:
        return green(3)

    await eventually(served, deadline_s=40)
    name = str(msgspec.json.encode(fault))

    assert first((await shop.door.say(Inject(name, fault))).effect) == (True, True)
    await eventually(suffering)
    assert first((await shop.door.say(Undo(name))).effect) == (True, False)
    await eventually(served, deadline_s=40)
    assert first((await shop.door.say(AskEffect(name))).effect) == (True, False)
