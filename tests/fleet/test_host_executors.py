"""Executors on a plain host: a real supervisord, and a service with user-defined commands."""

import asyncio
import json
import os
import signal
import sys
from collections.abc import AsyncGenerator
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec
import pytest
import pytest_asyncio

from engine.cli.common.finding import DoctorStatus
from engine.cli.doctor.settings import examine_settings
from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.io.files import repoint_link
from engine.core.types import (
    InstanceId,
    OutcomeKind,
    RedeployRelease,
    RestartService,
    RollBack,
    ServiceName,
)
from engine.integrations.command.binding import CommandBinding
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import ServiceStatus
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.actuator.status_socket import serve_status_socket
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.fleet.shop import eventually
from tests.single_reads import fetch_status
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(60)]

PRICING, LEGACY = ServiceName("pricing"), ServiceName("legacy")
CONFIG = """
[supervisord]
nodaemon = true
logfile = {folder}/supervisord.log
pidfile = {folder}/supervisord.pid
childlogdir = {folder}
[unix_http_server]
file = {folder}/supervisor.sock
username = commander
password = not: a secret
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[program:pricing]
command = /bin/sleep 600
startsecs = 0
stopwaitsecs = 2
autorestart = false
[program:broken]
command = /bin/false
startretries = 0
[program:forking]
command = {python} {folder}/forking.py {folder}
autorestart = false
startretries = 0
"""
FORKING = """# As nginx does: a worker goes on listening when the one that started it is killed.
import os, pathlib, signal, socket, sys
folder = pathlib.Path(sys.argv[1])
port = folder / "port"
listener = socket.create_server(("127.0.0.1", int(port.read_text()) if port.exists() else 0))
port.write_text(str(listener.getsockname()[1]))
worker = os.fork()
if worker:
    (folder / "worker").write_text(str(worker))
signal.pause()
"""
CTL = """#!/bin/sh
# Keeps the service as a child in the background, as many such scripts do: it inherits our output.
cd {folder} || exit 4
case "$1" in
status)
    kill -0 "$(cat pid)" 2>/dev/null || exit 3
    echo "running, PID: $(cat pid)"
    echo "version: $(cat release)" ;;
deploy) echo "$2" >release; exec "$0" restart ;;
restart)
    echo "$*" >>restarts
    [ -s pid ] && kill "$(cat pid)"
    sleep 600 &
    echo $! >pid
    echo "started" ;;
*) exit 2 ;;
esac
"""


def key(number: int, *, undo: bool = False) -> ActionKey:
    return ActionKey(bytes([number]) * 32, 0, undo)


@dataclass
class Machine:
    """The executors and state reader of the actuator process."""

    directory: Path
    reader: ServiceStateReader
    executor: LocalExecutor

    async def live(self, service: str) -> ServiceStatus:
        status = await self.reader.poll(service)
        assert status is not None
        return status

    async def run(self, service: str) -> InstanceId:
        """Return the service's live process instance."""
        status = await self.live(service)
        assert status.alive
        assert status.process_instance is not None
        return status.process_instance


@pytest_asyncio.fixture
async def supervisord(tmp_path: Path) -> AsyncGenerator[None]:
    directory = tmp_path
    config = directory / "supervisord.conf"
    (directory / "forking.py").write_text(FORKING)
    config.write_text(CONFIG.format(folder=directory, python=sys.executable))
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-W", "ignore", "-m", "supervisor.supervisord", "-c", str(config)),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.DEVNULL,
    )
    try:
        await until((directory / "supervisor.sock").exists)
        yield
    finally:
        process.terminate()
        await process.wait()
        # The program exits with supervisord, but the program's worker does not.
        if (worker := directory / "worker").exists():
            with suppress(ProcessLookupError):
                os.kill(int(worker.read_text()), signal.SIGKILL)


def program(directory: Path, name: str, socket: str = "supervisor.sock") -> Supervisord:
    password = directory / "password"
    if not password.exists():
        password.touch(0o600)
        password.write_text("not: a secret\n")
    return Supervisord(str(directory / socket), name, "commander", str(password))


@pytest.fixture
def bindings(tmp_path: Path) -> dict[str, LocalBinding]:
    ctl = tmp_path / "ctl"
    ctl.write_text(CTL.format(folder=tmp_path))
    ctl.chmod(0o755)
    (tmp_path / "release").write_text("1.4.1")
    (tmp_path / "pid").touch()
    command = CommandBinding(
        status=(str(ctl), "status"),
        restart=(str(ctl), "restart"),
        roll_back=(str(ctl), "deploy", "{release}"),
    )
    return {
        PRICING: program(tmp_path, "pricing"),
        LEGACY: command,
        "broken": program(tmp_path, "broken"),
        "forking": program(tmp_path, "forking"),
    }


@pytest_asyncio.fixture
async def machine(tmp_path: Path, bindings: dict[str, LocalBinding]) -> AsyncGenerator[Machine]:
    clock = SystemClock()
    with closing(ExecutorStore(tmp_path / "hands.sqlite")) as memory:
        reader = ServiceStateReader(bindings, memory, clock)
        try:
            yield Machine(tmp_path, reader, LocalExecutor(bindings, reader, memory, clock))
        finally:
            if left := (tmp_path / "pid").read_text():
                os.kill(int(left), signal.SIGKILL)


@pytest.mark.usefixtures("supervisord")
async def test_a_killed_program_is_restarted_once_for_each_key(machine: Machine) -> None:
    killed = await machine.run(PRICING)
    os.kill(killed.pid, signal.SIGKILL)
    await until(lambda: not Path(f"/proc/{killed.pid}").exists())
    gone = await machine.live(PRICING)
    assert (gone.alive, gone.process_instance, gone.exit) == (False, killed, "signal 9")

    action = RestartService(PRICING, killed)
    report = await machine.executor.perform(key(1), action)
    again = await machine.executor.perform(key(1), action)

    assert report.outcome is OutcomeKind.DONE
    assert report.process_instance == again.process_instance == await machine.run(PRICING) != killed
    stale = await machine.executor.perform(key(2), action)
    assert (stale.outcome, stale.reason) == (
        OutcomeKind.NOT_DONE,
        "the process instance has changed since the plan was made",
    )
    assert await machine.run(PRICING) == report.process_instance


@pytest.mark.usefixtures("supervisord")
async def test_a_live_program_is_replaced_and_one_that_cannot_start_is_not_reported_fixed(
    machine: Machine,
) -> None:
    hung = await machine.run(PRICING)
    broken = await machine.live("broken")
    assert broken.process_instance is not None

    replaced, hopeless = await asyncio.gather(
        machine.executor.perform(key(1), RestartService(PRICING, hung)),
        machine.executor.perform(
            key(2), RestartService(ServiceName("broken"), broken.process_instance)
        ),
    )

    assert (replaced.outcome, replaced.process_instance) == (
        OutcomeKind.DONE,
        await machine.run(PRICING),
    )
    assert replaced.process_instance != hung
    assert hopeless.outcome is not OutcomeKind.DONE


@pytest.mark.usefixtures("supervisord")
async def test_the_orphan_of_a_killed_program_releases_its_port(machine: Machine) -> None:
    await until((machine.directory / "worker").exists)
    killed = await machine.run("forking")
    worker = int((machine.directory / "worker").read_text())
    os.kill(killed.pid, signal.SIGKILL)
    await until(lambda: not Path(f"/proc/{killed.pid}").exists())
    assert Path(f"/proc/{worker}").exists()

    report = await machine.executor.perform(key(1), RestartService(ServiceName("forking"), killed))

    assert (report.outcome, report.reason) == (OutcomeKind.DONE, "")
    assert not Path(f"/proc/{worker}").exists()


async def test_a_release_is_rolled_back_by_its_owners_command_and_put_back(
    machine: Machine,
) -> None:
    dead = (await machine.live(LEGACY)).process_instance
    assert dead is not None
    first = (await machine.executor.perform(key(1), RestartService(LEGACY, dead))).process_instance
    assert first is not None
    assert first.release == "1.4.1"
    (machine.directory / "release").write_text("1.4.2")  # The owner deploys a release.
    bad = await machine.run(LEGACY)

    back = await machine.executor.perform(key(2), RollBack(LEGACY, bad, "1.4.1"))
    undone = await machine.executor.perform(key(2, undo=True), RedeployRelease(LEGACY, "1.4.2"))
    never = await machine.executor.perform(key(3), RedeployRelease(LEGACY, "6.6.6"))

    assert back.outcome is undone.outcome is OutcomeKind.DONE
    assert back.process_instance is not None
    assert back.process_instance.release == "1.4.1"
    assert undone.process_instance == await machine.run(LEGACY)
    assert (never.outcome, never.reason) == (
        OutcomeKind.NOT_DONE,
        "that release was never seen running on this service",
    )
    ran = [change.release for change in (await machine.live(LEGACY)).changes]
    assert ran == ["1.4.1", "1.4.2", "1.4.1", "1.4.2"]
    assert len((machine.directory / "restarts").read_text().splitlines()) == 3


@pytest.mark.usefixtures("supervisord")
def test_doctor_reports_why_a_service_state_cannot_be_read(
    tmp_path: Path, bindings: dict[str, LocalBinding]
) -> None:
    resources = {
        "pricing": bindings[PRICING],
        "misnamed": program(tmp_path, "prices"),
        "silent": program(tmp_path, "pricing", "other.sock"),
        "refused": msgspec.structs.replace(program(tmp_path, "pricing"), username="somebody"),
    }
    findings = {it.name.split()[-1]: it for it in examine_settings(_settings(tmp_path, resources))}

    assert findings["pricing"].status is DoctorStatus.OK
    assert "its programs are: broken, forking, pricing" in findings["misnamed"].detail
    assert findings["silent"].detail == f"{tmp_path}/other.sock: no such socket"
    assert findings["refused"].detail == "supervisord rejected the username or password"
    assert all(it.fix for it in findings.values() if it.status is DoctorStatus.MISSING)


def _settings(directory: Path, resources: dict[str, LocalBinding]) -> Path:
    fleet = 'name = "tiny"\nobjective = {subject = "pricing", availability_permille = 990, '
    fleet += "latency_ms = 1000, hold_ms = 5000}\n"
    settings = 'fleet = "fleet.toml"\n'
    for name, binding in resources.items():
        fleet += f'[[service]]\nname = "{name}"\nkind = "http"\nrelease = "1"\n'
        settings += f"[resources.{name}]\n"
        for field, value in msgspec.to_builtins(binding).items():
            settings += f"{field} = {json.dumps(value)}\n"
    (directory / "fleet.toml").write_text(fleet)
    (directory / "prod.toml").write_text(settings)
    return directory / "prod.toml"


STOP_ALL = b"<methodCall><methodName>supervisor.stopAllProcesses</methodName></methodCall>"
REQUESTS = [
    b"restart pricing\n",
    b'{"verb":"perform","action":{"type":"restart-service","service":"pricing"}}\n',
    b"POST /RPC2 HTTP/1.1\r\nContent-Length: 81\r\n\r\n" + STOP_ALL,
    bytes(range(256)),
    b"x" * 300_000,
]


@pytest.mark.usefixtures("supervisord")
async def test_no_message_from_an_agent_can_restart_a_service(machine: Machine) -> None:
    before = await machine.run(PRICING)
    await machine.live(LEGACY)
    socket_path = machine.directory / "status.sock"
    async with serve_status_socket(socket_path, lambda: machine.reader.status):
        status = await fetch_status(socket_path)
        assert {it.name for it in status.services} == {PRICING, LEGACY}
        for request in REQUESTS:
            reader, writer = await asyncio.open_unix_connection(socket_path, limit=1 << 20)
            writer.write(request)
            assert await reader.readline() == await _line(socket_path)
            writer.close()

    assert await machine.run(PRICING) == before
    assert not (machine.directory / "restarts").exists()


async def _line(socket_path: Path) -> bytes:
    reader, writer = await asyncio.open_unix_connection(socket_path, limit=1 << 20)
    try:
        return await reader.readline()
    finally:
        writer.close()


@pytest.mark.usefixtures("supervisord")
async def test_a_program_with_a_release_link_is_rolled_back(tmp_path: Path) -> None:
    link, clock = tmp_path / "current", SystemClock()
    for name in ("r1", "r2"):
        (tmp_path / name).mkdir()
    link.symlink_to("r1")
    os.utime(link, (0, 0), follow_symlinks=False)
    binding = msgspec.structs.replace(program(tmp_path, "pricing"), release_link=str(link))
    with closing(ExecutorStore(tmp_path / "hands.sqlite")) as memory:
        reader = ServiceStateReader({PRICING: binding}, memory, clock)
        machine = Machine(
            tmp_path, reader, LocalExecutor({PRICING: binding}, reader, memory, clock)
        )
        await machine.executor.perform(key(1), RestartService(PRICING, await _started(machine)))
        repoint_link(link, Path("r2"))
        await machine.executor.perform(key(2), RestartService(PRICING, await machine.run(PRICING)))
        newer = await machine.run(PRICING)

        report = await machine.executor.perform(key(3), RollBack(PRICING, newer, "r1"))

        assert (newer.release, report.outcome) == ("r2", OutcomeKind.DONE)
        assert (await machine.run(PRICING)).release == link.readlink().name == "r1"


async def _started(machine: Machine) -> InstanceId:
    async def is_alive() -> bool:
        return (await machine.live(PRICING)).alive

    await eventually(is_alive)
    return await machine.run(PRICING)
