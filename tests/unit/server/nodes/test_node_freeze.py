"""A freeze from any node stops all actuators without the engine, and only an operator lifts it."""

import asyncio
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from engine.cli import CommandError
from engine.cli.freeze import on_node as freeze_nodes
from engine.cli.freeze.on_node import NodeFreeze
from engine.consensus.bus.server import bus_permissions, node_permissions
from engine.consensus.bus.subjects import matches
from engine.consensus.cluster.node_status import FreezeStatus, read_status, sign_status
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import Signer
from engine.core.types import AuthorId
from engine.remediation.actuator import freeze_sync
from engine.remediation.actuator.actuator import MAX_AHEAD_MS, Actuator
from engine.remediation.actuator.freeze_sync import FreezeSync
from engine.remediation.actuator.journal import ActionJournal
from engine.server.nodes.membership import NodeCredentials
from engine.stream.commands import Operator
from engine.stream.saved_engines import SavedEngine
from tests.cluster_harness import (
    ACTUATOR,
    DRILL_RULES,
    MANIFEST,
    OPERATOR,
    VERIFIER,
    make_genesis,
    signer_of,
)
from tests.memory_bus import MemoryBus
from tests.unit.remediation.actuator.fake_orchestrator import FakeLog, Shop
from tests.unit.server.nodes.small_cluster import M2, M3, MONITOR, make_epoch_config

CLUSTER = make_genesis().cluster
now_ms = SystemClock().unix_ms


def author(name: AuthorId, epoch: int = 1) -> Operator:
    return Operator(name, signer_of(name), CLUSTER, epoch)


class FakeNodeCredentials(NodeCredentials):
    """The files of a node whose key is that of the test cluster."""

    @property
    def signer(self) -> Signer:  # type: ignore[override]
        return signer_of(self.known.person)


class Hosts:
    """Actuators with real journals on one bus. There is no engine and no agent."""

    def __init__(self, directory: Path) -> None:
        self.bus = MemoryBus()
        self.tasks: list[asyncio.Task[None]] = []
        self.journals: list[ActionJournal] = []
        self._directory = directory
        self.actuators = {name: self._actuator(name) for name in (ACTUATOR, M2, M3)}

    def credentials(self, name: AuthorId) -> NodeCredentials:
        credentials = FakeNodeCredentials(DataPaths(self._directory / name))
        credentials.begin(SavedEngine("wss://127.0.0.1:1", name, CLUSTER))
        return credentials

    def _actuator(self, name: AuthorId) -> Actuator:
        self.journals.append(
            ActionJournal(self.credentials(name).paths.actuator / "journal.sqlite")
        )
        parts = (VERIFIER, self.journals[-1], Shop({}), FakeLog(), SystemClock())
        actuator = Actuator(make_genesis(), DRILL_RULES, MANIFEST, *parts)
        actuator.begin(make_epoch_config())
        return actuator

    def connect(self, name: AuthorId) -> FreezeSync:
        sync = FreezeSync(self.actuators[name], name, signer_of(name), VERIFIER, self.bus)
        self.tasks.append(asyncio.create_task(sync.run()))
        return sync

    @property
    def frozen(self) -> set[AuthorId]:
        return {name for name, it in self.actuators.items() if it.is_frozen}


@pytest.fixture
async def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Hosts]:
    monkeypatch.setattr(freeze_nodes, "newest_epoch_config", lambda _: make_epoch_config())
    monkeypatch.setattr(freeze_nodes, "CONFIRM_TIMEOUT_S", 60)
    monkeypatch.setattr(freeze_sync, "PEER_TIMEOUT_S", 60)
    hosts = Hosts(tmp_path)
    yield hosts
    for task in hosts.tasks:
        task.cancel()
    await asyncio.gather(*hosts.tasks, return_exceptions=True)
    for journal in hosts.journals:
        journal.close()


async def eventually(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.01)


def frozen_on(hosts: Hosts, name: AuthorId) -> NodeFreeze:
    freeze = NodeFreeze(hosts.credentials(name))
    freeze.freeze_here()
    return freeze


async def test_a_freeze_spreads_even_if_the_nodes_own_process_is_down(hosts: Hosts) -> None:
    hosts.connect(ACTUATOR)
    hosts.connect(M3)

    result = await frozen_on(hosts, M2).spread(hosts.bus)

    assert result == {"engine": True, M2: True, M3: True}
    assert hosts.frozen == {ACTUATOR, M2, M3}


async def test_a_host_that_is_down_is_reported_as_unconfirmed(
    hosts: Hosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts.connect(M2)
    hosts.connect(M3)
    freeze = frozen_on(hosts, M2)
    await eventually(lambda: M3 in hosts.frozen)
    monkeypatch.setattr(freeze_nodes, "CONFIRM_TIMEOUT_S", 0.5)
    monkeypatch.setattr(freeze_sync, "PUBLISH_EVERY_S", 0)

    while not (result := await freeze.spread(hosts.bus))[M3]:
        pass  # On a slow machine half a second is not enough.

    assert result == {"engine": False, M2: True, M3: True}


async def test_without_a_bus_only_this_node_confirms(hosts: Hosts) -> None:
    assert await frozen_on(hosts, M2).spread(None) == {"engine": False, M2: True, M3: False}
    assert hosts.frozen == {M2}


async def test_a_host_that_returns_learns_of_the_freeze_before_it_may_act(hosts: Hosts) -> None:
    frozen_on(hosts, M2)
    returned = hosts.connect(ACTUATOR)
    waiting = asyncio.create_task(returned.wait_until_current())
    await asyncio.sleep(0)
    hosts.connect(M2)

    await waiting

    assert ACTUATOR in hosts.frozen


async def test_a_freeze_overtakes_an_unfreeze_from_a_clock_that_is_ahead(hosts: Hosts) -> None:
    unfreeze = author(OPERATOR).unfreeze(now_ms() + 300_000).payload
    for name in (ACTUATOR, M3):
        hosts.actuators[name].freeze_or_unfreeze(unfreeze)
        hosts.connect(name)

    assert all((await frozen_on(hosts, M2).spread(hosts.bus)).values())
    assert hosts.frozen == {ACTUATOR, M2, M3}


async def test_a_node_that_missed_the_unfreeze_asks_for_it_and_refreezes_nobody(
    hosts: Hosts,
) -> None:
    frozen_on(hosts, M2)
    unfreeze = author(OPERATOR).unfreeze(now_ms() + 1_000).payload
    hosts.actuators[M3].freeze_or_unfreeze(unfreeze)
    asks = asyncio.Event()
    hosts.connect(M3)
    hosts.connect(M2).on_missed_unfreeze = asks.set

    await eventually(asks.is_set)

    assert hosts.actuators[M3].adopt_freeze(hosts.actuators[M2].freeze_state.signed) == "thawed"
    assert hosts.actuators[M2].catch_up(unfreeze) == "thawed"


async def test_an_unfreeze_that_was_missed_across_an_epoch_is_applied(hosts: Hosts) -> None:
    node, operator = hosts.actuators[M3], author(OPERATOR)
    node.freeze_or_unfreeze(operator.freeze(now_ms()).payload)
    unfreeze = operator.unfreeze(now_ms()).payload
    node.begin(make_epoch_config(2))

    assert node.catch_up(unfreeze) == "thawed"


async def test_an_unfreeze_in_the_ledger_does_not_lift_a_later_freeze(hosts: Hosts) -> None:
    unfreeze = author(OPERATOR).unfreeze(now_ms() - 1_000).payload
    frozen_on(hosts, M2)

    with capture_logs() as logs:
        for _ in range(3):
            hosts.actuators[M2].catch_up(unfreeze)

    assert M2 in hosts.frozen
    assert [it["event"] for it in logs] == ["freeze_command_refused"]


async def test_a_revoked_operators_missed_freeze_holds_but_not_the_unfreeze(hosts: Hosts) -> None:
    node, operator = hosts.actuators[M3], author(OPERATOR)
    others = {name: key for name, key in make_epoch_config().operators.items() if name != OPERATOR}
    node.begin(replace(make_epoch_config(2), operators=others))

    assert node.catch_up(operator.freeze(now_ms()).payload) == "frozen"
    assert node.catch_up(operator.unfreeze(now_ms()).payload).startswith("refused")


@pytest.mark.parametrize("method", ["freeze_or_unfreeze", "catch_up", "adopt_freeze"])
async def test_a_nodes_key_never_unfreezes(hosts: Hosts, method: str) -> None:
    frozen_on(hosts, M2)

    getattr(hosts.actuators[M2], method)(author(M2).unfreeze(now_ms() + 1_000).payload)

    assert M2 in hosts.frozen


@pytest.mark.parametrize(
    ("name", "ahead_ms"), [(MONITOR, 0), (AuthorId("removed"), 0), (M2, 2 * MAX_AHEAD_MS)]
)
async def test_a_freeze_without_authority_or_from_the_far_future_is_not_adopted(
    hosts: Hosts, name: AuthorId, ahead_ms: int
) -> None:
    answer = hosts.actuators[M3].adopt_freeze(author(name).freeze(now_ms() + ahead_ms).payload)

    assert answer.startswith("refused")
    assert not hosts.frozen


async def test_an_external_monitor_explains_where_to_freeze(hosts: Hosts) -> None:
    with pytest.raises(CommandError, match="cannot freeze"):
        NodeFreeze(hosts.credentials(MONITOR))


def test_no_node_confirms_for_another() -> None:
    forged = sign_status(FreezeStatus(CLUSTER, M3, True, 1), signer_of(M2))

    with pytest.raises(Malformed, match="signature"):
        read_status(forged, FreezeStatus, make_epoch_config(), VERIFIER)


def test_the_bus_carries_the_freeze_state_between_all_actuators() -> None:
    permissions = {**bus_permissions([], [OPERATOR]), M2: node_permissions(M2)}

    for sender in (ACTUATOR, M2):
        assert f"frozen.{sender}" in permissions[sender].publish
        for receiver in (ACTUATOR, M2, OPERATOR, "engine"):
            assert any(matches(it, f"frozen.{sender}") for it in permissions[receiver].subscribe)
