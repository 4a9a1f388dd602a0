"""What a walk must not do: hang, raise a false alarm, confirm a guess or help another user."""

import asyncio
import os
import socket
import threading
from pathlib import Path

import pytest

from engine.core.codec import Malformed
from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET
from engine.observe.checks.model import CheckReport
from engine.observe.checks.settings import ChecksConfig
from engine.observe.topology.health import Availability
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.model import Walk, WalkedService
from engine.observe.walk.read.system import LocalSystem
from engine.observe.walk.repairs import Barrier, access_repair
from engine.server import inspection
from engine.server.walks import inspected_walks
from engine.server.walks.machine_walks import run_walks
from tests.unit.walk import test_walks
from tests.unit.walk.test_walks import machine  # noqa: F401 - A fixture.

pytestmark = test_walks.pytestmark
EMPTY = CheckReport(at_ms=0)


@pytest.fixture
def host(machine):  # noqa: F811
    return machine


def walks_of(target, *services):
    return list(run_walks(target, {it.name: it for it in services}, EMPTY, ()))


def inspect_with(monkeypatch, walks, timeout_s=120):
    """Run an inspection in which discovery and the checks find nothing, and read nothing."""

    async def nothing(*_):
        return {}

    async def no_services(*_):
        return ()

    async def run_once(_):
        return EMPTY

    monkeypatch.setattr(inspection, "local_platforms", nothing)
    monkeypatch.setattr(inspection, "read_states", nothing)
    monkeypatch.setattr(inspection, "list_services", no_services)
    monkeypatch.setattr(inspection, "_unmanaged_servers", lambda _: ())
    monkeypatch.setattr(inspection, "machine_collectors", lambda *_, **__: [])
    monkeypatch.setattr(inspection.CheckScheduler, "run_once", run_once)
    monkeypatch.setattr(inspected_walks, "run_walks", walks)
    monkeypatch.setattr(inspected_walks, "stopped_proxies", lambda _: ())
    monkeypatch.setattr(inspection, "WALKS_TIMEOUT_S", timeout_s)
    monkeypatch.setattr(inspection, "failed_managers", tuple)
    return asyncio.run(asyncio.wait_for(inspection.inspect_machine(ChecksConfig()), 150))


@pytest.mark.parametrize("hangs", [True, False])
def test_a_walk_that_hangs_or_raises_does_not_lose_the_report(monkeypatch, hangs):
    first, release = Walk("a.test", Availability.DOWN, "a.test is down"), threading.Event()

    def walks(*_, **__):
        yield first
        release.wait(300 * hangs)
        raise OSError("stale file handle")

    try:
        found = inspect_with(monkeypatch, walks, 5 if hangs else 120)
    finally:
        release.set()
    assert found.walks == (first,)
    assert [it.name for it in found.report.collectors if it.error] == ["walks"]


def test_an_unknown_target_is_still_an_error(monkeypatch):
    with pytest.raises(Malformed):
        inspect_with(monkeypatch, lambda _, *rest, **more: run_walks("b.test", *rest, **more))


@pytest.mark.parametrize("exit_status", [CLEAN_EXIT, NOT_RUN_YET])
def test_a_job_between_its_runs_is_not_down(exit_status):
    job = WalkedService(name="backup", is_running=False, is_job=True, exit=exit_status)
    assert [it.state for it in walks_of("backup", job)] == [Availability.UNKNOWN]


def test_a_stopped_proxy_beside_a_running_one_is_no_outage():
    old = WalkedService(name="apache2", is_running=False, was_stopped=True)
    assert walks_of("", old, WalkedService(name="nginx")) == []
    assert len(walks_of("", old)) == 1


def test_an_upstream_on_localhost_may_listen_only_on_ipv6(host):
    try:
        server = socket.create_server(("::1", 0), family=socket.AF_INET6)
    except OSError:
        pytest.skip("no IPv6 loopback")
    with server:
        host.status, host.upstream = 404, Address("localhost", server.getsockname()[1])
        assert host.walk().state is Availability.UNKNOWN


def test_a_name_is_reachable_if_any_of_its_addresses_is(host, monkeypatch):
    names = {"app.test": ("127.0.0.2", "127.0.0.1")}
    monkeypatch.setattr("engine.observe.walk.read.system.read_hosts_file", lambda _: names)
    with socket.create_server(("127.0.0.1", 0)) as server:
        host.status, host.upstream = 404, Address("app.test", server.getsockname()[1])
        assert host.walk().state is Availability.UNKNOWN


@pytest.mark.parametrize("port", [0, 99_999])
def test_an_unknown_or_invalid_port_is_not_tested(port):
    services = {"app": WalkedService(name="app", pids=(os.getpid(),))}
    assert LocalSystem(services, 1).connect("app", Address("127.0.0.1", port)) is None


def test_a_users_link_does_not_get_a_command_that_opens_a_private_path(host):
    private, link = host.directory / "private", host.directory / "run" / "link.sock"
    private.mkdir(0o700)
    link.symlink_to(private / "key")
    host.status, host.upstream = 502, Address(path=str(link))
    assert host.walk().cause.next_command == f"namei -l {private}"


def test_a_containers_socket_gets_no_command_that_changes_the_host(host, monkeypatch):
    monkeypatch.setattr(
        test_walks, "WalkedService", lambda **it: WalkedService(is_container=True, **it)
    )
    host.status = 502
    (host.directory / "run").chmod(0o700)
    assert not host.walk().cause.is_repair


@pytest.mark.parametrize(
    "line", ["Not Found: /favicon.ico", "Error in /api/orders: permission denied for table orders"]
)
def test_the_path_of_a_url_is_no_confirmed_file(host, line):
    host.error = line
    assert not host.walk().cause.is_confirmed


def test_a_stopped_predecessor_is_not_the_cause_of_its_successors_error(host, monkeypatch):
    old = WalkedService(name="old", is_running=False, was_stopped=True)
    walk_site = test_walks.walk_site

    def with_old(page, services, *_):
        services = {**services, "old": old}
        return walk_site(page, services, LocalSystem(services, 60))

    monkeypatch.setattr(test_walks, "walk_site", with_old)
    monkeypatch.setattr(LocalSystem, "definition", lambda *_: f"--bind {host.upstream}")
    host.error = "KeyError: 'price'"
    assert host.walk().cause.object.name == "app"


@pytest.mark.parametrize("home", ["/root", str(Path("/home", "deploy"))])
def test_no_command_opens_a_home_directory_to_the_proxy(home):
    barrier = Barrier(home, 0o40700, "www-data", "www-data", can_set_acl=True)
    assert not access_repair([barrier], "", "").command
