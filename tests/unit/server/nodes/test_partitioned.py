"""A partitioned executor uses a permit only as often as allowed, and once per crash."""

import asyncio
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import Operation, OutcomeKind, RestartService, ServiceName
from engine.observe.fleet.manifest import FleetStatus
from engine.server.nodes import partitioned, process
from engine.server.nodes.partitioned import PartitionedResponder, SerializedExecutor
from engine.server.nodes.permits import PARTITION_AFTER_MS, AgentContacts
from engine.stream.remote import NotAdmitted
from tests.unit.remediation.actuator.fake_orchestrator import FIRST, Killed, Shop
from tests.unit.server.nodes.test_permits import DEAD, FLEET


class Over(BaseException):
    """Raised when the poll limit is reached."""


class PollClock:
    """A clock that advances one second per poll and stops after a limit."""

    def __init__(self, limit: int) -> None:
        self._left = limit
        self._now_ms = 2 * PARTITION_AFTER_MS

    def unix_ms(self) -> int:
        self._left -= 1
        if self._left < 0:
            raise Over
        self._now_ms += 1_000
        return self._now_ms

    def monotonic_ns(self) -> int:
        return self._now_ms * 1_000_000


class Nobody:
    """A fake for reporting when no peer is reachable."""

    async def submit(self, operations: Sequence[Operation]) -> int:
        return len(operations)


@pytest.fixture(autouse=True)
def at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(partitioned, "POLL_INTERVAL_S", 0)


async def watched(file: Path, shop: Shop, polls: int) -> None:
    """Run an executor that always sees ``stock`` as dead, whatever it does."""
    responder = PartitionedResponder(file, "db1", AgentContacts(("a",), 1, 0), shop, Nobody())
    responder.status = FleetStatus((replace(DEAD, process_instance=FIRST),))
    with pytest.raises((Over, Killed)):
        await responder.run(PollClock(polls), lambda: FLEET, lambda: False)


async def test_a_state_that_is_older_than_the_restart_uses_up_no_permission(tmp_path: Path) -> None:
    shop = Shop({ServiceName("stock"): FIRST})

    await watched(tmp_path / "alone.json", shop, 9)

    assert len(shop.performed) == 1


async def test_evidence_is_saved_before_a_restart(tmp_path: Path) -> None:
    shop, saved = Shop({ServiceName("stock"): FIRST}), list[int]()
    responder = PartitionedResponder(
        tmp_path / "alone.json", "db1", AgentContacts(("a",), 1, 0), shop, Nobody()
    )
    responder.status = FleetStatus((replace(DEAD, process_instance=FIRST),))

    async def save(*_: object) -> None:
        saved.append(len(shop.performed))

    responder.before_action = save
    with pytest.raises(Over):
        await responder.run(PollClock(9), lambda: FLEET, lambda: False)

    assert (saved, len(shop.performed)) == ([0], 1)


async def test_an_executor_that_crashes_during_the_action_has_used_its_permit(
    tmp_path: Path,
) -> None:
    shop = Shop({ServiceName("stock"): FIRST})
    for _ in range(2):
        shop.kill_before = True
        await watched(tmp_path / "alone.json", shop, 9)

    await watched(tmp_path / "alone.json", shop, 9)

    assert not shop.performed


async def test_an_executor_continues_when_its_orchestrator_is_unreachable(tmp_path: Path) -> None:
    shop = Shop({ServiceName("stock"): FIRST}, unreachable=1)

    await watched(tmp_path / "alone.json", shop, 14)

    assert len(shop.performed) == 1


async def test_an_action_certified_during_a_local_restart_finds_another_process_instance() -> None:
    shop = Shop({ServiceName("stock"): FIRST})
    begun, go_on = asyncio.Event(), asyncio.Event()
    perform = shop.perform

    async def slowly(key: ActionKey, action: RestartService) -> ExecutorReport:
        begun.set()
        await go_on.wait()
        return await perform(key, action)

    shop.perform = slowly
    executor, restart = SerializedExecutor(shop), RestartService(ServiceName("stock"), FIRST)
    both = [
        asyncio.create_task(executor.perform(ActionKey(name, 0), restart))
        for name in (b"alone", b"certified")
    ]
    await begun.wait()
    begun.clear()
    await asyncio.sleep(0)
    assert not begun.is_set(), "the second waits"
    go_on.set()

    outcomes = [(await it).outcome for it in both]

    assert outcomes == [OutcomeKind.DONE, OutcomeKind.NOT_DONE]


async def test_a_removed_node_does_not_count_as_partitioned(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = Shop({ServiceName("stock"): FIRST})
    responder = PartitionedResponder(
        tmp_path / "alone.json", "db1", AgentContacts(("a",), 1, 0), shop, Nobody()
    )
    responder.status = FleetStatus((replace(DEAD, process_instance=FIRST),))

    async def refused(*_: object) -> None:
        raise NotAdmitted("your key does not count there")

    monkeypatch.setattr(process, "_fetch_config", refused)
    here = SimpleNamespace(hosted=(), epoch_configs=(None,))
    renewing = asyncio.create_task(
        process._renew(None, here, here, None, asyncio.Event(), responder)
    )
    await asyncio.sleep(0)

    with pytest.raises(Over):
        await responder.run(PollClock(9), lambda: FLEET, lambda: False)

    renewing.cancel()
    assert not shop.performed
