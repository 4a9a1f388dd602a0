"""The standby's secrets, over the engine's real TLS listener."""

import pytest

from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.notify.settings import NotifierProcessConfig, NotifyConfig
from engine.server.nodes import standby
from engine.server.nodes.join_protocol import StandbyReport
from engine.server.nodes.standby import StandbyRole
from engine.server.nodes.standby_registry import StandbyRegistry
from engine.server.notifier_process import write_notifier_config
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
        instance.paths.make_private(instance.paths.teller)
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
