"""The actuator runs plans for different services side by side, and reports slow steps."""

import asyncio
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field

import pytest_asyncio
from msgspec.structs import replace

from engine.consensus.cluster.certificate import sign_body
from engine.core.codec import NO_DIGEST
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import (
    Action,
    Certificate,
    RemediationPlan,
    RestartService,
    StepFailureExplained,
    StepStarted,
)
from engine.remediation.actuator.authorization import ActionRequest
from tests.cluster_harness import (
    AGENTS,
    CATALOG,
    NOT_AFTER_MS,
    PAYMENTS,
    ClusterHarness,
    plan_of,
    restart,
    signer_of,
)
from tests.guarded_examples import START
from tests.unit.remediation.actuator.fake_orchestrator import (
    FIRST,
    SERVICES,
    Machine,
    Shop,
    certify,
)
from tests.until import until


@dataclass
class SlowShop(Shop):
    """A shop in which an action on payments lasts until ``finish`` is set."""

    finish: asyncio.Event = field(default_factory=asyncio.Event)
    started: int = 0

    async def perform(self, key: ActionKey, action: Action) -> ExecutorReport:
        if action.service == PAYMENTS:
            self.started += 1
            await self.finish.wait()
        return await super().perform(key, action)


@pytest_asyncio.fixture
async def shop(machine: Machine) -> AsyncGenerator[SlowShop]:
    slow = machine.shop = SlowShop(dict.fromkeys(SERVICES, FIRST))
    machine.journal.close()
    machine.start()
    yield slow
    slow.finish.set()


def request(plan: RemediationPlan) -> ActionRequest:
    return ActionRequest(certify(ClusterHarness(), plan))


async def running(machine: Machine, shop: SlowShop, plan: RemediationPlan) -> asyncio.Task[None]:
    task = asyncio.create_task(machine.execute(request(plan)))
    await until(lambda: shop.started == 1)
    return task


async def test_a_slow_fix_delays_only_fixes_of_the_same_service(
    machine: Machine, shop: SlowShop
) -> None:
    slow = await running(machine, shop, restart())

    for plan in (restart(), restart(pid=4712), restart("catalog")):
        await machine.execute(request(plan))

    assert (shop.started, shop.running[CATALOG].pid) == (1, FIRST.pid + 1)
    (held,) = (it for it in machine.log.operations if isinstance(it, StepFailureExplained))
    assert held.why == "another fix is still running on payments"
    shop.finish.set()
    await slow
    await machine.execute(request(restart(pid=4712)))
    assert (shop.started, len(shop.effects)) == (2, 2)  # Its target instance is gone by now.


async def test_a_plan_continues_past_its_expiry_after_a_slow_step(
    machine: Machine, shop: SlowShop
) -> None:
    machine.actuator.slow_after_s = 0.01
    steps = (RestartService(PAYMENTS, FIRST), RestartService(CATALOG, FIRST))
    slow = await running(machine, shop, plan_of(*steps, service=PAYMENTS))
    await until(lambda: any(isinstance(it, StepStarted) for it in machine.log.operations))
    machine.clock.now_ms = NOT_AFTER_MS + 60_000

    shop.finish.set()
    await slow

    assert len(shop.effects) == 2


async def test_retiring_waits_for_running_fixes_and_starts_no_new_one(
    machine: Machine, shop: SlowShop
) -> None:
    slow = await running(machine, shop, restart())
    machine.actuator.another_fleet.set()
    retiring = asyncio.create_task(machine.actuator.retire())
    await asyncio.sleep(0)

    await machine.execute(request(restart("catalog")))
    assert not machine.actuator.retired.is_set()
    shop.finish.set()
    await asyncio.gather(slow, retiring)

    assert (len(shop.effects), shop.running[CATALOG]) == (1, FIRST)


async def test_a_quorum_cannot_skip_a_mandatory_approval(machine: Machine, shop: SlowShop) -> None:
    harness, plan = ClusterHarness(), plan_of(START, service=PAYMENTS)
    harness.open()
    harness.decide(plan)
    harness.approve()
    assert harness.attempt.body is not None
    body = replace(harness.attempt.body, approval=NO_DIGEST)
    signatures = {it: sign_body(body, signer_of(it)) for it in AGENTS}

    await machine.execute(ActionRequest(Certificate(body, plan, signatures)))

    (held,) = machine.log.operations
    assert isinstance(held, StepFailureExplained)
    assert "requires approval" in held.why
    assert not shop.started
