"""The actuator's hands on some services, as the tests of each orchestrator use them."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

from engine.consensus.cluster.fleet_manifest import ServiceStatus
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import (
    Action,
    InstanceId,
    RedeployRelease,
    RestartService,
    RollBack,
    ServiceName,
)
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.actuator.parameter_executor import ParameterExecutor
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.resources.settling import SettlingPolicy


class Hands:
    """What the actuator's process has."""

    def __init__(self, bindings: Mapping[str, LocalBinding], memory: ExecutorStore) -> None:
        clock = SystemClock()
        self.memory = memory
        self.reader = ServiceStateReader(bindings, memory, clock)
        patience = SettlingPolicy(stays_s=0.5, within_s=5.0, failed_s=1.0, look_every_s=0.1)
        self.executor = LocalExecutor(bindings, self.reader, memory, clock, patience)
        self.turner = ParameterExecutor(bindings, self.reader, memory, clock)
        self._orders = 0

    async def status(self, service: str) -> ServiceStatus:
        status = await self.reader.look(service)
        assert status is not None, self.reader._why
        return status

    async def run(self, service: str) -> InstanceId:
        """The run that is live."""
        status = await self.status(service)
        assert status.alive, status
        assert status.generation is not None
        return status.generation

    async def order(self, action: Action) -> ExecutorReport:
        """Have ``action`` carried out by an order of its own."""
        self._orders += 1
        return await self.executor.perform(key(self._orders), action)

    async def restart(self, service: str, run: InstanceId | None = None) -> ExecutorReport:
        """Restart ``run``, or what is live."""
        status = await self.status(service)
        run = run or status.generation
        assert run is not None
        return await self.order(RestartService(ServiceName(service), run))

    async def roll_back(self, service: str, release: str) -> ExecutorReport:
        return await self.order(RollBack(ServiceName(service), await self.run(service), release))

    async def roll_back_now(self, service: str, release: str) -> ExecutorReport:
        """The same where what is live does not work."""
        run = (await self.status(service)).generation
        assert run is not None
        return await self.order(RollBack(ServiceName(service), run, release))

    async def undo(self, service: str, release: str) -> ExecutorReport:
        """Undo the newest order, which has left ``release``."""
        undone = key(self._orders, undo=True)
        return await self.executor.perform(undone, RedeployRelease(ServiceName(service), release))


def key(number: int, *, undo: bool = False) -> ActionKey:
    """An order's."""
    return ActionKey(bytes([number]) * 32, 0, undo)


@contextmanager
def hands_on(folder: Path, bindings: Mapping[str, LocalBinding]) -> Iterator[Hands]:
    """Hands that remember in ``folder``."""
    with closing(ExecutorStore(folder / "hands.sqlite")) as memory:
        yield Hands(bindings, memory)
