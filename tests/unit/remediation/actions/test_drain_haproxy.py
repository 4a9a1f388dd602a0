"""The effect of a drain on the requests through a real HAProxy."""

import asyncio
import os
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from engine.integrations.haproxy import drain as haproxy_drain
from engine.integrations.haproxy.collectors import COLLECTORS
from engine.integrations.haproxy.runtime import admin_socket, read_servers, send_command
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.platforms.action_context import ActionContext
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.actions.drain_instance import BalancerDrainHandler
from tests.programs import installed
from tests.replayed import replayed
from tests.unit.remediation.actions.test_drain_instance import drain

pytestmark = pytest.mark.programs("haproxy")
CONFIGURATION = """
global
  maxconn 50
  stats socket {home}/link/admin level admin
defaults
  mode http
  timeout client 1m
  timeout server 1m
  timeout connect 1m
listen web
  bind {home}/run/web
  {rule}
  server a {home}/run/a weight 5 {options}
  server b {home}/run/b weight 5
backend health
  server a {home}/run/a check inter 1m
frontend a
  bind {home}/run/a
  http-request return status 201
frontend b
  bind {home}/run/b
  http-request return status 202
"""
UNDO = replace(drain("a"), is_undo=True)


class Proxies:
    def __init__(self, home):
        self.home, self.processes = home, []
        (home / "run").mkdir()
        (home / "link").symlink_to(home / "run")

    async def start(self, rule="", options="", wrapper=()):
        file = self.home / f"{len(self.processes)}.cfg"
        file.write_text(CONFIGURATION.format(home=self.home, rule=rule, options=options))
        self.processes.append(await asyncio.create_subprocess_exec(*wrapper, "haproxy", "-f", file))
        async with asyncio.timeout(60):
            while True:
                if path := admin_socket([self.processes[-1].pid]):
                    return path
                await asyncio.sleep(0.05)

    def visit(self):
        reply = send_command(f"{self.home}/run/web", "GET / HTTP/1.0\r\nCookie: node=a\r\n\r")
        return {"201": "a", "202": "b"}[reply.split()[1]]

    async def run(self, action):
        pids = [self.processes[-1].pid]
        handler = BalancerDrainHandler(lambda _: pids)
        context = ActionContext("id", self.home, list, id)
        return await handler.apply(action, context) or await handler.verify(action)


@pytest.fixture
async def proxies(monkeypatch):
    monkeypatch.setattr(haproxy_drain, "WATCH_S", 0)
    with TemporaryDirectory() as directory:
        found = Proxies(Path(directory))
        yield found
        for it in found.processes:
            it.kill()
            await it.wait()


@pytest.fixture
def _visitors(proxies, monkeypatch):
    """Send one request before each reading of the counters."""
    read = haproxy_drain.read_use
    monkeypatch.setattr(haproxy_drain, "read_use", lambda *it: proxies.visit() and read(*it))


@pytest.mark.parametrize(
    ("rule", "options"),
    [
        ("cookie node insert", "cookie a"),
        ("cookie node insert", "cookie a check inter 1m"),
        ("cookie node insert", "cookie a track health/a"),
        ("stick-table type string size 9\n stick on req.cook(node)", ""),
    ],
)
async def test_a_drain_moves_sticky_clients_and_its_undo_returns_the_server(proxies, rule, options):
    path = await proxies.start(rule, options)
    assert proxies.visit() == "a"
    assert not await proxies.run(drain("a"))
    assert proxies.visit() == "b"
    assert not await proxies.run(UNDO)
    send_command(path, "disable server web/b")
    assert proxies.visit() == "a"


async def test_the_undo_keeps_an_operators_maintenance(proxies):
    path = await proxies.start("cookie node insert", "cookie a check inter 1m")
    await proxies.run(drain("a"))
    send_command(path, "set server web/a state maint")
    await proxies.run(UNDO)
    assert proxies.visit() == "b"
    send_command(path, "set server web/a state ready")
    assert proxies.visit() == "a"


@pytest.mark.usefixtures("_visitors")
async def test_requests_that_ignore_the_weight_are_noticed(proxies):
    await proxies.start("use-server a if TRUE")
    assert not await proxies.run(drain("a"))
    assert proxies.visit() == "b"


@pytest.mark.usefixtures("_visitors")
async def test_a_drain_without_an_effect_fails_and_is_taken_back(proxies):
    path = await proxies.start("cookie node insert\n option persist", "cookie a")
    assert "still sends" in await proxies.run(drain("a"))
    assert all(it.is_in_rotation for it in read_servers("", path))


async def test_a_socket_that_another_haproxy_took_over_is_not_used(proxies):
    await proxies.start()
    await proxies.start()
    assert not admin_socket([proxies.processes[0].pid])


async def test_the_servers_of_a_backend_replay(proxies):
    await proxies.start()
    services = (ServiceTarget(name="balancer", pids=(proxies.processes[0].pid,)),)
    context = CheckContext(now_ms=0, services=services, once=True)

    [result] = replayed(lambda: [it.collect(context) for it in COLLECTORS(services)])

    assert {it.name for it in result.servers} == {"web/a", "web/b", "health/a"}


async def test_a_service_without_a_load_balancer_is_not_drained():
    with pytest.raises(ActionRefusedError, match="HAProxy is not running"):
        await BalancerDrainHandler(lambda _: ()).dry_run(drain("a"))


def _can_unshare():
    if os.geteuid() or not (unshare := installed("unshare")):
        return False
    return not subprocess.run([unshare, "-m", "true"], check=False).returncode


@pytest.mark.programs("unshare", "mount")
@pytest.mark.skipif(not _can_unshare(), reason="needs a mount namespace")
async def test_an_absolute_link_does_not_lead_to_the_hosts_haproxy(proxies):
    outer = await proxies.start()
    script = 'mount -t tmpfs tmpfs "$0" && exec "$@"'
    inner = await proxies.start(wrapper=("unshare", "-m", "sh", "-c", script, proxies.home / "run"))
    assert not await proxies.run(drain("a"))
    assert [read_servers("", it)[0].weight for it in (outer, inner)] == [5, 0]
