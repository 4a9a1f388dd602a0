"""Each runtime parameter of the shop can be changed by its fix and changed back."""

import os

import pytest

from chaos.faults.fault import DegradeLink, Fault, FillCache, HangOne, LoadConfiguration
from chaos.faults.toxics import Toxic
from chaos.fleet.fault_requests import FaultEffectQuery, InjectFault
from engine.core.interfaces import ActionKey
from engine.core.types import (
    OutcomeKind,
    Repair,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from tests.fleet.shop import RunningShop, eventually

pytestmark = pytest.mark.fleet

CART, PAYMENTS, REDIS = map(ServiceName, ("cart", "payments", "redis"))


async def outcome(shop: RunningShop, action: Repair) -> OutcomeKind:
    return (await shop.executor.perform(ActionKey(os.urandom(32), 0), action)).outcome


async def put_in(shop: RunningShop, fault: Fault) -> str:
    fault_id = os.urandom(8).hex()
    answer = await shop.fault_client.send(InjectFault(fault_id, fault))
    assert answer.effect is not None, answer.refused
    assert answer.effect.took_effect
    return fault_id


async def present(shop: RunningShop, fault_id: str) -> bool:
    effect = (await shop.fault_client.send(FaultEffectQuery(fault_id))).effect
    assert effect is not None
    return effect.present


async def test_each_runtime_parameter_is_fixed_by_name_and_only_while_the_action_applies(
    shop: RunningShop,
) -> None:
    bad = await put_in(shop, LoadConfiguration("cart", "r3"))
    parameter = shop.status("cart").find_parameter(RuntimeParameterKind.SETTINGS)
    assert parameter is not None
    assert (parameter.now, parameter.may_be) == ("r3", ("r1",))
    back = SetParameter(CART, RuntimeParameterKind.SETTINGS, "r3", "r1")
    assert await outcome(shop, back) is OutcomeKind.DONE
    assert (
        await outcome(shop, SetParameter(CART, RuntimeParameterKind.SETTINGS, "r3", "r2"))
        is OutcomeKind.NOT_DONE
    )
    assert not await present(shop, bad)

    spoilt = await put_in(shop, DegradeLink("payments", "orders", Toxic("timeout")))
    around = SetParameter(PAYMENTS, RuntimeParameterKind.ROUTE, "first", "standby", "orders")
    assert await outcome(shop, around) is OutcomeKind.DONE
    assert not await present(shop, spoilt)

    hung = await put_in(shop, HangOne("payments"))

    async def left_out() -> bool:
        remove_instance = SetParameter(PAYMENTS, RuntimeParameterKind.INSTANCE, "in", "out", "2")
        return await outcome(shop, remove_instance) is OutcomeKind.DONE

    await eventually(left_out)
    assert not await present(shop, hung)
    more = SetParameter(PAYMENTS, RuntimeParameterKind.REPLICAS, "2", "3")
    assert await outcome(shop, more) is OutcomeKind.DONE
    assert await outcome(shop, more) is OutcomeKind.DONE  # The value is already set.

    full = await put_in(shop, FillCache("redis"))
    assert (
        await outcome(shop, SetParameter(REDIS, RuntimeParameterKind.CACHE_MB, "64", "128"))
        is OutcomeKind.DONE
    )
    assert not await present(shop, full)
    await shop.undo_faults()
