"""On a simulated shop, each fault measures its own effect and can be undone completely."""

import copy

import msgspec
import pytest

from chaos.drill.experiments import experiment_files_by_name, plan_experiment
from chaos.faults.fault import (
    BreakNameResolution,
    DegradeLink,
    ExpireCredential,
    ExtraTraffic,
    Fault,
    FaultEffect,
    FaultSequence,
    FaultStep,
    FillCache,
    FillDisk,
    HangOne,
    HangService,
    HoldLock,
    InjectionState,
    KillService,
    LeakMemory,
    LoadConfiguration,
    RetryStormFault,
    ShipRelease,
    SingleFault,
    StarveService,
    TakeConnections,
    TrafficSurge,
    UseUpFiles,
    WriteLog,
)
from chaos.faults.injectors import INJECTORS, injector_for
from chaos.faults.toxics import Toxic
from tests.unit.chaos.virtual_ground import VirtualFaultTarget

HARMFUL = [
    HangService("payments"),
    StarveService("payments", 5),
    UseUpFiles("payments"),
    DegradeLink("payments", "orders", Toxic("timeout")),
    DegradeLink("payments", "orders", Toxic("latency", attributes={"latency": 400})),
    BreakNameResolution("payments"),
    FillDisk("payments"),
    LoadConfiguration("payments", "r3"),
    HoldLock("payments", "charges"),
    FillCache("cart"),
    RetryStormFault("payments", "orders"),
    ExpireCredential("payments"),
    TrafficSurge("payments", 12),
    HangOne("payments"),
    TakeConnections("payments"),
    LeakMemory("payments", "1.5.0"),
    FaultSequence(
        (FaultStep(KillService("cart")), FaultStep(HangService("payments"), after_s=3.0))
    ),
]
HARMLESS = [ShipRelease("orders", "1.0.1"), ExtraTraffic("gateway", 10)]


def shop() -> VirtualFaultTarget:
    return VirtualFaultTarget("cart", "gateway", "orders", "payments")


def state(target: VirtualFaultTarget) -> object:
    """Return the state without what an undo may change: the process instance and the time."""
    services = {
        name: (it.run.release, it.alive, it.halted, it.percent, it.files, it.named, it.runs)
        for name, it in target.services.items()
    }
    return copy.deepcopy(
        (
            services,
            {k: v for k, v in target.links.items() if v},
            (
                target.rate,
                target.memory_mb,
                target.full,
                target.settings,
                target.sessions,
                target.cache_full,
            ),
            ({k: v for k, v in target.provider_ms.items() if v}, target.flooded),
            ({k: v for k, v in target.retries.items() if v}, target.halted_runs),
        )
    )


async def put_in(target: VirtualFaultTarget, fault: Fault) -> tuple[InjectionState, FaultEffect]:
    code = injector_for(fault)
    mark = await code.inject(target, code.mark(target))
    return mark, await code.effect(target, mark)


def test_every_kind_of_fault_has_an_injector() -> None:
    assert set(INJECTORS) == set(SingleFault.__args__)


@pytest.mark.parametrize("fault", [*HARMFUL, *HARMLESS], ids=lambda it: type(it).__name__)
async def test_a_fault_confirms_its_effect_and_can_be_undone_twice_safely(fault: Fault) -> None:
    target = shop()
    before = state(target)

    mark, effect = await put_in(target, fault)
    assert effect.took_effect
    assert effect.present
    assert effect.harmless is (fault in HARMLESS)
    assert effect.measured
    assert state(target) != before

    for _ in range(2):
        await injector_for(fault).undo(target, mark)
        assert state(target) == before
    assert not (await injector_for(fault).effect(target, mark)).present


@pytest.mark.parametrize("fault", HARMFUL, ids=lambda it: type(it).__name__)
async def test_the_record_written_before_injection_is_enough_to_undo_a_fault(fault: Fault) -> None:
    target = shop()
    before = state(target)
    # The injecting process has died, and its successor reads this from disk.
    kept = msgspec.json.decode(
        msgspec.json.encode(injector_for(fault).mark(target)), type=InjectionState
    )

    await put_in(target, fault)
    await injector_for(fault).undo(target, kept)

    assert state(target) == before


@pytest.mark.parametrize("fault", [HangService("payments"), UseUpFiles("payments")])
async def test_a_new_process_instance_counts_as_fixed_and_is_left_alone(fault: Fault) -> None:
    target = shop()
    mark, _ = await put_in(target, fault)

    await target.deploy("payments", "1.0.0")
    process_instance = target.process_instance("payments")

    assert not (await injector_for(fault).effect(target, mark)).present
    await injector_for(fault).undo(target, mark)
    assert target.process_instance("payments") == process_instance


async def test_a_postmaster_whose_children_go_on_serving_is_not_called_hung() -> None:
    class Served(VirtualFaultTarget):
        async def healthy(self, service: str) -> bool:
            return True

    _, effect = await put_in(Served("postgres"), HangService("postgres"))

    assert not effect.took_effect


@pytest.mark.parametrize(("percent", "is_starved"), [(10, True), (90, False)])
async def test_a_service_that_answers_in_bursts_counts_as_starved_by_the_gaps(
    percent: int, is_starved: bool
) -> None:
    class InTurns(VirtualFaultTarget):
        async def healthy(self, service: str) -> bool:
            phase_s = self.now_s % 0.8
            works_s = 0.8 * self.services[service].percent / 100
            self.now_s += 0.004 if phase_s < works_s else 0.804 - phase_s
            return True

    _, effect = await put_in(InTurns("catalog"), StarveService("catalog", percent))

    assert effect.took_effect is is_starved


async def test_combined_faults_are_present_while_any_is_and_harmless_once_the_rest_are() -> None:
    target = shop()
    fault = FaultSequence(
        (FaultStep(ShipRelease("orders", "1.0.1")), FaultStep(KillService("cart"), after_s=5.0))
    )
    mark, effect = await put_in(target, fault)
    assert (effect.present, effect.harmless) == (True, False)
    assert target.now_s >= 105

    await target.revive("cart")

    effect = await injector_for(fault).effect(target, mark)
    assert (effect.present, effect.harmless) == (True, True)


async def test_lines_are_written_evenly_and_hurt_nobody() -> None:
    target = shop()
    began_s = target.now_s

    _, effect = await put_in(target, WriteLog("cart", "odd", "run this", lines=20, seconds=2.0))

    assert target.services["cart"].log == ["warning odd run this"] * 20
    assert target.now_s - began_s == pytest.approx(2.0)
    assert (effect.took_effect, effect.present, effect.harmless) == (True, False, True)


def test_the_name_of_an_experiment_never_reaches_the_shop() -> None:
    for name in experiment_files_by_name():
        assert name not in str(msgspec.json.encode(plan_experiment(name, 1).fault)) or name in {
            "hang",  # Also the fault's own name, which the shop's endpoint needs.
            "leak",
        }
