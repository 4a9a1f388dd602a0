"""The standby on a node that has joined over the engine's real TLS listener."""

import asyncio

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.outputs.notify import grouping
from engine.outputs.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.server.external_monitor import standby_detector
from engine.server.external_monitor.standby_settings import StandbyChannels, StandbySettings
from engine.server.nodes import standby
from engine.server.nodes.join_protocol import StandbyReport
from engine.server.nodes.standby import StandbyRole
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.server.notifier.notifier_process import write_notifier_config
from tests.memory_bus import MemoryBus
from tests.unit.server.nodes.instance import Instance
from tests.until import until


@pytest.fixture
async def swarm(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(standby, "REPORT_EVERY_S", 0.05)
    instance = Instance(tmp_path, monkeypatch)
    async with instance.running():
        await instance.command("node token create t --quiet")
        token = capsys.readouterr().out.strip()
        nodes = [await instance.join(token, name, f"on-{name}") for name in ("app1", "app2")]
        StandbyRegistry(instance.paths).assign("app1", nodes[0].signer.public_key)
        instance.paths.make_private(instance.paths.notifier_dir)
        notify = NotifyConfig(page="pagerduty", secrets=str(tmp_path))
        write_notifier_config(instance.paths, NotifierProcessConfig(notify))
        (tmp_path / "pagerduty-routing-key").touch(mode=0o600)
        (tmp_path / "pagerduty-routing-key").write_text("first-key")
        yield instance, *nodes


async def test_only_the_standby_receives_the_secrets(swarm):
    _, first, second = swarm
    report = StandbyReport(first.known.cluster, "app1", SystemClock().unix_ms(), False)
    settings = await first.report_standby(report)
    assert settings.channels.secrets == {"pagerduty-routing-key": "first-key"}
    own = StandbyReport(report.cluster, "app2", report.at_ms, False)
    for wrong in (report, own):
        with pytest.raises(Malformed, match="not signed by the standby"):
            await second.report_standby(wrong)


@pytest.mark.parametrize("how", ["replaced", "removed"])
async def test_the_standby_follows_a_changed_secret_and_deletes_it_in_the_end(swarm, tmp_path, how):
    instance, node, _ = swarm
    role, file = StandbyRole(node, SystemClock()), node.standby_directory / "settings.json"
    await role.follow("app1")
    try:
        await until(lambda: file.exists() and "first-key" in file.read_text())
        assert file.stat().st_mode & 0o077 == 0
        (tmp_path / "pagerduty-routing-key").write_text("second-key")
        await until(lambda: "second-key" in file.read_text())
        if how == "replaced":
            await role.follow("app2")
        else:
            await instance.command("node remove app1")
        await until(lambda: not node.standby_directory.exists())
    finally:
        await role.stop()


async def test_a_node_that_has_just_started_claims_no_contact_with_the_engine(swarm):
    instance, _, node = swarm
    role, bus, reports = StandbyRole(node, SystemClock()), MemoryBus(), []
    await role.follow("app1")
    await bus.subscribe("witness.*", lambda _, payload: reports.append(payload))
    listening = asyncio.create_task(role.listen(bus, instance.state_machine.genesis))
    try:
        await until(lambda: bool(reports))
    finally:
        listening.cancel()
    assert reports[0] == b"0"


async def test_the_standby_sends_one_page_and_one_recovery_notice(tmp_path, monkeypatch, capsys):
    for name, value in {"STOPPED_PAGE_AFTER_MS": 0, "CONFIRM_MS": 1, "STABLE_MS": 0}.items():
        monkeypatch.setattr(standby_detector, name, value)
    monkeypatch.setattr(grouping, "RESOLVE_DELAY_MS", 0)
    monkeypatch.setattr(standby, "STEP_EVERY_S", 0.05)
    instance, received = Instance(tmp_path, monkeypatch), []
    async with instance.running():
        await instance.command("node token create t --quiet")
        node = await instance.join(capsys.readouterr().out.strip(), "app1", "shop")

    async def receive(request):
        received.append(await request.json())
        return web.json_response({"event": "message"})

    async with RawTestServer(receive) as server:
        channels = StandbyChannels(NotifyConfig(ntfy=str(server.make_url("/on-call"))))
        node.standby_directory.mkdir()
        settings = msgspec.json.encode(StandbySettings("shop", "lb", channels=channels))
        (node.standby_directory / "settings.json").write_bytes(settings)
        role, bus = StandbyRole(node, SystemClock()), MemoryBus()
        await role.follow("app1")
        listening = asyncio.create_task(role.listen(bus, instance.state_machine.genesis))
        record = node.standby_directory / "outages.json"
        try:
            await asyncio.sleep(0)  # The role subscribes.
            await bus.publish("witness.app2", b"0")
            await until(lambda: record.exists() and "delivered" in record.read_text())
            await bus.publish("trouble.engine", b"0")
            await until(lambda: len(received) > 1)
        finally:
            listening.cancel()
            await role.stop()
    page, recovery = received
    assert "engine on lb is not responding" in page["message"].splitlines()[0]
    assert page["priority"] > recovery["priority"]
