"""Faults on the real shop affect customers and can be undone completely."""

import msgspec
import pytest

from chaos.drill.requirements import missing_requirements
from chaos.faults.fault import (
    DegradeLink,
    FaultEffect,
    FaultSequence,
    FaultStep,
    FillDisk,
    HangService,
    SingleFault,
)
from chaos.faults.toxics import Toxic
from chaos.fleet.fault_requests import FaultEffectQuery, InjectFault, UndoFault
from chaos.fleet.slo_evaluation import read_probe_log
from tests.fleet.shop import RunningShop, eventually

pytestmark = pytest.mark.fleet

SILENT = DegradeLink("postgres", "catalog", Toxic("timeout"))


def first(effect: FaultEffect | None) -> tuple[bool, bool]:
    assert effect is not None
    return effect.took_effect, effect.present


@pytest.mark.parametrize(
    "fault",
    [
        FaultSequence((FaultStep(HangService("payments")), FaultStep(SILENT))),
        pytest.param(FillDisk("postgres"), marks=pytest.mark.programs("mount", "umount")),
    ],
    ids=["hang-and-silent-link", "disk-full"],
)
async def test_a_fault_affects_customers_until_it_is_undone(
    shop: RunningShop, fault: SingleFault | FaultSequence
) -> None:
    if isinstance(fault, FillDisk) and missing_requirements(("root", "mount")):
        pytest.skip(f"not supported here: needs {missing_requirements(('root', 'mount'))}")

    def green(seconds: int) -> bool:
        last = read_probe_log(shop.paths.probe_log.read_bytes())[-seconds:]
        return all(second.green for second in last)

    async def is_affected() -> bool:
        return not green(1)

    async def served() -> bool:
        return green(3)

    await eventually(served, deadline_s=40)
    name = str(msgspec.json.encode(fault))

    assert first((await shop.fault_client.send(InjectFault(name, fault))).effect) == (True, True)
    await eventually(is_affected)
    assert first((await shop.fault_client.send(UndoFault(name))).effect) == (True, False)
    await eventually(served, deadline_s=40)
    assert first((await shop.fault_client.send(FaultEffectQuery(name))).effect) == (True, False)
