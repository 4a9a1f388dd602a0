"""The shop under test, started like the launcher does and observed through public interfaces."""

import asyncio
import shutil
import subprocess
import sys
import time
import urllib.request
from collections.abc import Awaitable, Callable
from pathlib import Path

import msgspec

from chaos.fleet.fault_requests import (
    FaultSocketClient,
    FleetStateQuery,
    OrderIntegrityQuery,
    UndoAllFaults,
)
from chaos.fleet.load import LoadSecond
from chaos.fleet.order_integrity import OrderIntegrity
from engine.core.paths import DataPaths
from engine.core.types import InstanceId
from engine.observe.fleet.manifest import (
    Endpoints,
    FleetStatus,
    ServiceStatus,
    read_endpoints,
)
from tests.fleet.shop_executor import FleetExecutor
from tests.processes import descendants
from tests.until import StallTolerantTimeout

ROOT = Path(__file__).resolve().parents[2]
MANIFEST = ROOT / "assets" / "fleets" / "shop.toml"
STARTUP_TIMEOUT_S = 40.0


class RunningShop:
    def __init__(self, directory: Path) -> None:
        self.paths = DataPaths(directory).make()
        shutil.copyfile(MANIFEST, self.paths.manifest)
        # A killed orchestrator leaves its endpoints file behind.
        self.paths.endpoints.unlink(missing_ok=True)
        self._errors = (directory / "fleet.err").open("ab")
        self.started_s = time.monotonic()
        self.process = subprocess.Popen(
            [sys.executable, "-m", "chaos.fleet", "--data-dir", str(directory)],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=self._errors,
            stderr=self._errors,
            start_new_session=True,
        )
        self.up_s = 0.0
        self.fault_client = FaultSocketClient(self.paths)
        self.executor = FleetExecutor(self.paths.repair_socket, self.paths.repair_token)

    def wait_until_up(self) -> None:
        while not self.paths.endpoints.exists():
            stderr = (self.paths.root / "fleet.err").read_text()
            assert self.process.poll() is None, f"the fleet ended: {stderr}"
            assert time.monotonic() - self.started_s < STARTUP_TIMEOUT_S, f"not up: {stderr}"
            time.sleep(0.02)
        self.up_s = time.monotonic() - self.started_s

    def stop(self) -> int:
        assert self.process.stdin is not None
        self.process.stdin.close()
        code = self.process.wait(timeout=40)
        self._errors.close()
        return code

    @property
    def endpoints(self) -> Endpoints:
        return read_endpoints(self.paths.endpoints)

    def page(self, url: str) -> bytes:
        with urllib.request.urlopen(url, timeout=5) as answer:
            return bytes(answer.read())

    def status(self, service: str) -> ServiceStatus:
        status = msgspec.json.decode(self.page(self.endpoints.status), type=FleetStatus)
        return next(found for found in status.services if found.name == service)

    def process_instance(self, service: str) -> InstanceId:
        process_instance = self.status(service).process_instance
        assert process_instance is not None
        return process_instance

    async def integrity(self) -> OrderIntegrity:
        answer = await self.fault_client.send(OrderIntegrityQuery())
        assert answer.integrity is not None
        return answer.integrity

    async def interventions(self) -> list[tuple[str, str]]:
        """Return the actions of the fleet's own responders, with their targets."""
        done = (await self.fault_client.send(FleetStateQuery())).interventions
        return [(step.action, step.service) for step in done]

    def load_log(self) -> list[LoadSecond]:
        lines = (self.paths.fleet / "load.log").read_bytes().splitlines()
        return [msgspec.json.decode(line, type=LoadSecond) for line in lines]

    def failed_requests(self) -> int:
        return sum(second.bad for second in self.load_log())

    async def undo_faults(self) -> None:
        await self.fault_client.send(UndoAllFaults())

    def members(self) -> set[int]:
        return {self.process.pid} | descendants(self.process.pid)


async def eventually(
    condition: Callable[[], Awaitable[object]], deadline_s: float = 15.0, every_s: float = 0.1
) -> None:
    """Poll a condition in other processes until it holds or the timeout expires."""
    timeout = StallTolerantTimeout(deadline_s)
    while not await condition():
        assert not timeout.is_over(), f"not within {deadline_s} s"
        await asyncio.sleep(every_s)
