"""The settings of ``connect --aws`` in the layout of the environments dev, staging and prod.

Each process has its own user and can open no other's directory. The shared directory holds no
socket, so the actuator's data can only arrive over the network.
"""

import asyncio
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from engine.cli.common.engine_state import connected_link
from engine.config.discovery.settings_text import with_alias
from engine.core.process.socket_file import call_socket
from engine.stream.link import StreamSubscription
from engine.stream.local_instances import EngineLocator, register
from engine.stream.queries import WalkQuery
from engine.stream.saved_engines import SavedEngine, SavedEngines
from engine.stream.state import Health
from engine.stream.wire import Lane
from lab.aws_account.account import SampleAccount, Workload
from lab.aws_account.base import Account, running_account
from lab.aws_account.late_sources import Delays
from lab.aws_account.product import ConnectedProduct, forget_own_account
from lab.aws_account.scenarios import SCENARIOS
from tests.fleet.machines import AGENTS, Machines

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.slow,
    pytest.mark.timeout(1_200),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can start processes as other users"),
]


class DistributedProduct(ConnectedProduct):
    def __init__(self, machines: Machines, account: Account) -> None:
        super().__init__(machines.directory, account)
        self._machines = machines
        self._locator = EngineLocator(machines.shared, apart=machines.private("engine"))
        self._link = self._locator.link(self._on_event, StreamSubscription(2, (Lane.TIMELINE,)))

    async def _start(self) -> None:
        config = self._machines.directory / "swarm.toml"
        config.write_text(self._settings.read_text())
        self._machines.start()
        register(self._machines.paths("engine"), os.getpid())

    def require_running(self) -> None:
        for name in ("engine", *AGENTS):
            assert self._machines.code(name) is None, self._machines.log(name)

    def healthy_services(self) -> set[str]:
        return {name for name, it in self._state.services.items() if it.health is Health.OK}

    async def walk(self) -> str:
        async with connected_link(self._locator) as (link, _):
            return "\n".join((await link.queries.diagnose(WalkQuery())).lines)


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    # Other users cannot enter ``tmp_path``.
    with tempfile.TemporaryDirectory(prefix="hosts-") as name, patch.dict(os.environ):
        Path(name).chmod(0o711)
        forget_own_account()
        os.environ["XDG_CONFIG_HOME"] = f"{name}/laptop"
        swarm = Machines(Path(name), has_users=True)
        yield swarm
        swarm.stop()
        for file in filter(Path.is_file, swarm.directory.iterdir()):
            shutil.copy(file, tmp_path)


async def _redeploy_with_alias(machines: Machines, product: DistributedProduct) -> None:
    """Restart the engine with other settings, and apply them as an admin with a tunnel would."""
    config, paths = machines.directory / "swarm.toml", machines.paths("engine")
    text = with_alias(config.read_text(), "orders", "bookings")
    assert text is not None
    config.write_text(text.replace('mode = "observe"', 'mode = "policy"'))
    engines = SavedEngines()
    engines.directory.mkdir(mode=0o700, parents=True)
    shutil.copy(paths.operator_key, engines.key_file("prod"))

    async def fleet(*words: str) -> str:
        url, operator = paths.stream_address.read_text().strip(), machines.operator()
        engines.describe("prod", SavedEngine(url, operator.name, operator.cluster))
        return await product.output_of("fleet.txt", "fleet", *words, "--connect", "prod")

    assert "Deploy this file first" in await fleet("set", str(config))
    reader, writer = await call_socket(machines.paths("actuator").changes_socket)
    machines.kill("engine")
    paths.stream_address.unlink()
    machines.start("engine")
    with closing(writer):  # The actuator reopens its sockets when it loads the new settings.
        await asyncio.wait_for(reader.read(), 60)
    assert await product.until(paths.stream_address.exists, 60)
    assert "in effect from epoch" in await fleet("set", str(config))
    assert "aliases: bookings" in await fleet("show")
    assert await product.until(product.healthy_services, 60)


async def test_an_outage_is_explained_and_undone_across_hosts(machines: Machines) -> None:
    delays = Delays(metric_s=0, trail_s=0)
    async with running_account(SampleAccount, machines.directory, delays) as account:
        product = DistributedProduct(machines, account)
        seen = product.observations
        async with product.monitoring():
            assert not [it for it in machines.shared.rglob("*") if it.is_socket()]
            assert product.healthy_services()

            await asyncio.to_thread(SCENARIOS["ecs-missing-variable"].inject, account)
            assert await product.until(lambda: seen.approval_requests and seen.pushes, 420)
            page, walk = seen.pushes[-1].message, await product.walk()
            changes = await product.output_of("changes.txt", "change", "list")
            assert "SHOP_REGION" in page
            assert "SHOP_REGION is not set" in walk
            assert "from orders:1 to orders:2" in changes
            assert not account.works(Workload.SITE)

            product.may_approve.set()
            assert await product.until(lambda: account.works(Workload.SITE), 180)
            await asyncio.to_thread(account.aws("sqs").create_queue, QueueName="mail")
            assert await product.until(lambda: not product.has_open_incident, 300)
            assert all(it.is_resolved for it in seen.incidents.values())
            assert await product.until(lambda: "mail" in product.healthy_services(), 330)

            await _redeploy_with_alias(machines, product)

            machines.kill("actuator")
            assert await product.until(lambda: not product.healthy_services(), 60)
            machines.start("actuator")
            assert await product.until(product.healthy_services, 90)
