"""The product, connected to the sample account as a new user would connect it."""

import asyncio
import json
import os
import sys
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from engine.core.process.supervisor import end
from engine.stream.state import TimelineEntry
from engine.stream.wire import LaneEvent
from lab.aws_account.base import Account
from lab.harness.player import HarnessError, wait_until
from lab.scorecard.product import Product

READY_S, WARM_S = 240, 40
"""The agents judge no change in their first half minute."""
_MONITORING_ACCOUNT = """
[checks.datastore.db]
type = "postgres"
address = "127.0.0.1:{port}"
user = "monitor"
password_env = "DB_MONITOR_PASSWORD"
end_sessions = true
"""


class ConnectedProduct(Product):
    """An engine whose simulated operator approves each plan once ``may_approve`` is set."""

    def __init__(
        self,
        directory: Path,
        account: Account,
        *,
        has_database_account: bool = False,
        environments: Sequence[str] = (),
    ) -> None:
        """Point this process's environment, which the product inherits, only at ``account``."""
        os.environ.update(account.environment(), XDG_STATE_HOME=str(directory / "instances"))
        super().__init__(directory)
        self.may_approve = asyncio.Event()
        self.subjects: dict[str, tuple[str, ...]] = {}
        """The services whose symptoms have opened each incident."""
        self._stores = account.stores if has_database_account else None
        self._owner_url = account.team_endpoint.url
        self.assemblies = [directory / "assemblies" / it for it in environments]
        """The templates that would deploy these settings to the healthy account."""

    @asynccontextmanager
    async def monitoring(self) -> AsyncGenerator[None]:
        """Connect, and wait until the engine has seen the healthy account. Stop it afterwards."""
        try:
            async with self.running():
                await self.await_ready(READY_S)
                await asyncio.sleep(WARM_S)
                yield
        finally:
            if self._engine is not None:
                await end(self._engine)

    async def until(self, condition: Callable[[], object], timeout_s: int) -> bool:
        """Wait for a condition while the engine runs, and return whether it came true."""
        self.require_running()
        return await wait_until(condition, timeout_s, self.require_running)

    async def output_of(self, log_name: str, *arguments: str) -> str:
        """Run a command, and return what it printed whatever its exit code."""
        with suppress(HarnessError):
            await self._run(log_name, *arguments)
        return (self._directory / log_name).read_text()

    async def show(self, *arguments: str) -> str:
        """Run a command that asks this engine."""
        return await self.output_of(
            f"{'-'.join(arguments)}.txt", *arguments, "--data-dir", str(self._data_dir)
        )

    async def inspect(self) -> dict[str, Any]:
        """Run ``inspect --aws``, which knows nothing of the engine, and keep its recording."""
        text = await self.output_of(
            "inspect.json", "inspect", "--aws", "--json", "--record", "inspect.json.xz"
        )
        try:
            return dict(json.JSONDecoder().raw_decode(text)[0])
        except ValueError:
            raise HarnessError("`inspect` failed; see inspect.json") from None

    async def _connect(self) -> None:
        await self._run("connect.log", "connect", "--aws", "--yes", "--mode", "auto", "--no-start")
        if self.assemblies:
            await self._synthesize()
        if self._stores is not None:
            os.environ["DB_MONITOR_PASSWORD"] = self._stores.password
            self._settings.write_text(
                self._settings.read_text() + _MONITORING_ACCOUNT.format(port=self._stores.db_port)
            )

    async def _synthesize(self) -> None:
        child = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "lab.aws_account.permissions.assemblies"),
            self._settings,
            *self.assemblies,
            env=os.environ | {"AWS_ENDPOINT_URL": self._owner_url},
        )
        try:
            if await child.wait():
                raise HarnessError("the templates cannot be synthesized")
        finally:
            await end(child)

    def _on_entry(self, event: LaneEvent, entry: TimelineEntry) -> None:
        super()._on_entry(event, entry)
        if entry.kind == "opened":
            self.subjects.setdefault(event.incident, entry.about)

    async def _approve(self) -> None:
        await self.may_approve.wait()
        await super()._approve()


def forget_own_account() -> None:
    """Remove the user's AWS variables from this process, so that nothing can reach a real account."""
    for name in [it for it in os.environ if it.startswith("AWS_")]:
        del os.environ[name]
    os.environ.update(
        AWS_EC2_METADATA_DISABLED="true",
        AWS_CONFIG_FILE=os.devnull,
        AWS_SHARED_CREDENTIALS_FILE=os.devnull,
    )
