"""A harness for the actuator's executors, shared by the tests of all orchestrators."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path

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
from engine.observe.fleet.manifest import ServiceStatus
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.actuator.parameter_executor import ParameterExecutor
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.resources.settling import SettlingPolicy


class ExecutorHarness:
    """The executors and state reader of the actuator process."""

    def __init__(self, bindings: Mapping[str, LocalBinding], memory: ExecutorStore) -> None:
        clock = SystemClock()
        self.memory = memory
        self.reader = ServiceStateReader(bindings, memory, clock)
        settling_policy = SettlingPolicy(stays_s=0.5, timeout_s=5.0, failed_s=1.0, poll_every_s=0.1)
        self.executor = LocalExecutor(bindings, self.reader, memory, clock, settling_policy)
        self.turner = ParameterExecutor(bindings, self.reader, memory, clock)
        self._orders = 0

    async def status(self, service: str) -> ServiceStatus:
        status = await self.reader.poll(service)
        assert status is not None, self.reader._why
        return status

    async def run(self, service: str) -> InstanceId:
        """Return the service's live process instance."""
        status = await self.status(service)
        assert status.alive, status
        assert status.process_instance is not None
        return status.process_instance

    async def execute(self, action: Action) -> ExecutorReport:
        """Execute ``action`` under a new action key."""
        self._orders += 1
        return await self.executor.perform(key(self._orders), action)

    async def restart(
        self, service: str, process_instance: InstanceId | None = None
    ) -> ExecutorReport:
        """Restart the process instance ``process_instance``, or the live one by default."""
        status = await self.status(service)
        process_instance = process_instance or status.process_instance
        assert process_instance is not None
        return await self.execute(RestartService(ServiceName(service), process_instance))

    async def roll_back(self, service: str, release: str) -> ExecutorReport:
        return await self.execute(RollBack(ServiceName(service), await self.run(service), release))

    async def roll_back_now(self, service: str, release: str) -> ExecutorReport:
        """Roll back a service whose live release does not work."""
        process_instance = (await self.status(service)).process_instance
        assert process_instance is not None
        return await self.execute(RollBack(ServiceName(service), process_instance, release))

    async def undo(self, service: str, release: str) -> ExecutorReport:
        """Undo the latest action, which rolled back from ``release``."""
        undone = key(self._orders, undo=True)
        return await self.executor.perform(undone, RedeployRelease(ServiceName(service), release))


def key(number: int, *, undo: bool = False) -> ActionKey:
    """Return the action key with the given number."""
    return ActionKey(bytes([number]) * 32, 0, undo)


@contextmanager
def open_harness(
    directory: Path, bindings: Mapping[str, LocalBinding]
) -> Iterator[ExecutorHarness]:
    """Yield executors that keep their state in ``directory``."""
    with closing(ExecutorStore(directory / "hands.sqlite")) as memory:
        yield ExecutorHarness(bindings, memory)
