"""The executor on a real systemd, including what systemd does on its own."""

import asyncio
import json
import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.lifecycle import OrchestratorPhase, ProcessLifecycleState
from engine.core.types import OutcomeKind, RestartService, ServiceName
from engine.integrations.systemd import client, read, walk
from engine.integrations.systemd.binding import Systemd
from engine.integrations.systemd.permissions import polkit_rule
from engine.observe.platforms import event_stream, tools
from engine.observe.platforms.observed_state import StateUnavailableError
from engine.observe.walk.model import WalkedService
from engine.remediation.resources.sources import polling_groups, read_service_state
from tests.fleet import replayed_discovery
from tests.fleet.executor_harness import ExecutorHarness, key, open_harness
from tests.fleet.systemd_machine import SystemdMachine, needs_systemd, systemd_machine
from tests.until import until, wait_until

pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(90),
    *needs_systemd(),
]
WEB = "web.service"
FRAGILE = """[Unit]
StartLimitIntervalSec=60
StartLimitBurst=3
[Service]
ExecStart=/bin/sleep 1000
Restart=on-failure
RestartSec=50ms
"""
ANNOUNCES = """[Service]
Type=notify
NotifyAccess=all
ExecStart=/bin/sh -c 'systemd-notify --ready; systemd-notify STOPPING=1; sleep 0.2'
"""
"""A service that fails like a .NET worker: it logs that it is stopping and exits with 0."""
SUPERVISORD = """[supervisord]
logfile=/run/s.log
pidfile=/run/s.pid
childlogdir=/run
[unix_http_server]
file=/run/s.sock
[rpcinterface:supervisor]
supervisor.rpcinterface_factory=supervisor.rpcinterface:make_main_rpcinterface
[program:cart]
command={command}
startsecs=0
"""
COUNTS = """[Service]
Type=notify
NotifyAccess=all
ExecStart=/bin/sh -c 'systemd-notify --ready; for it in $$(seq 9999); do systemd-notify "STATUS=$$(seq -s. $$((it %% 9 + 1)))"; sleep 0.1; done'
"""
"""A service that keeps changing its status text and the length of that text."""
SLOW_TO_STOP = """[Service]
ExecStart=/bin/sh -c 'trap "" TERM; exec sleep 1000'
"""
NAMES = ("web", "stopped", "ended", "worker", "none")
SUDO = """#!/bin/sh
case "$*" in
"--non-interactive systemctl restart {unit}" | "--non-interactive systemctl reset-failed {unit}") ;;
*) exit 1 ;;
esac
shift
exec {tools}/"$@"
"""


@pytest.fixture(scope="module")
def shared() -> Iterator[Path]:
    """Yield a directory that has the same path in the machine."""
    with tempfile.TemporaryDirectory(prefix="systemd-") as directory:
        yield Path(directory)


@pytest.fixture(scope="module")
def machine(shared: Path) -> Iterator[SystemdMachine]:
    with systemd_machine(shared) as machine:
        yield machine


@pytest.fixture
def harness(machine: SystemdMachine, tmp_path: Path) -> Iterator[ExecutorHarness]:
    machine.install(WEB, FRAGILE)
    machine.run("systemctl", "restart", WEB)
    with open_harness(tmp_path, {"web": Systemd(WEB)}) as harness:
        yield harness
    machine.run("systemctl", "stop", WEB)


async def test_each_command_restarts_its_process_instance_once_and_no_other(
    harness: ExecutorHarness,
) -> None:
    first = await harness.run("web")

    done = await harness.restart("web")
    again = await harness.executor.perform(key(1), RestartService(ServiceName("web"), first))
    stale = await harness.restart("web", first)

    assert done.outcome is OutcomeKind.DONE
    assert again == done
    assert (stale.outcome, stale.reason) == (
        OutcomeKind.NOT_DONE,
        "the process instance has changed since the plan was made",
    )
    assert await harness.run("web") == done.process_instance != first


async def test_restarts_beyond_the_start_limit_of_a_unit_leave_the_service_running(
    harness: ExecutorHarness,
) -> None:
    for _ in range(5):
        assert (await harness.restart("web")).outcome is OutcomeKind.DONE


async def test_the_last_exit_is_known_after_systemd_has_restarted_the_unit(
    harness: ExecutorHarness, machine: SystemdMachine
) -> None:
    killed = await harness.run("web")
    machine.kill(WEB)
    while (status := await harness.status("web")).process_instance == killed or not status.alive:
        pass

    assert (status.restarts, status.last_exit) == (1, "signal 9")


@pytest.mark.orchestrator
async def test_a_crash_loop_is_one_dead_process_instance_that_a_restart_does_not_fix(
    harness: ExecutorHarness, machine: SystemdMachine
) -> None:
    machine.install(
        WEB, FRAGILE.replace("sleep 1000", "sh -c 'sleep 0.1; exit 7'").replace("=3", "=0")
    )
    machine.run("systemctl", "restart", WEB)
    while (first := await harness.status("web")).restarts < 3:
        pass

    report = await harness.restart("web")
    assert (first.alive, first.exit[:7]) == (False, "code 7,")
    assert report.outcome is not OutcomeKind.DONE
    assert report.reason


async def test_a_release_symlink_is_rolled_back_and_restored(
    machine: SystemdMachine, shared: Path, tmp_path: Path
) -> None:
    for release in ("1.0", "1.1"):
        (shared / "releases" / release).mkdir(parents=True)
    link = shared / "current"
    link.symlink_to("releases/1.0")
    machine.install(WEB, FRAGILE + f"WorkingDirectory={link}\n")
    machine.run("systemctl", "restart", WEB)
    with open_harness(tmp_path, {"web": Systemd(WEB, release_link=str(link))}) as harness:
        assert (await harness.run("web")).release == "1.0"
        link.unlink()
        link.symlink_to("releases/1.1")  # An operator deploys: first the link …
        assert (await harness.run("web")).release == "1.0"
        machine.run("systemctl", "restart", WEB)  # … then the service.

        back = await harness.roll_back("web", "1.0")
        assert (back.outcome, back.process_instance) == (OutcomeKind.DONE, await harness.run("web"))
        assert _directory_of(machine) == shared / "releases" / "1.0"
        undone = await harness.undo("web", "1.1")
        assert undone.outcome is OutcomeKind.DONE
        assert _directory_of(machine) == shared / "releases" / "1.1"

        (shared / "releases" / "1.0").rmdir()
        gone = await harness.roll_back("web", "1.0")
        assert (gone.outcome, "deploy 1.0 again" in gone.reason) == (OutcomeKind.NOT_DONE, True)


def _directory_of(machine: SystemdMachine) -> Path:
    """Return the working directory of the running service."""
    pid = machine.run("systemctl", "show", "--property=MainPID", "--value", WEB)
    return Path(machine.run("readlink", f"/proc/{pid}/cwd"))


async def test_all_units_are_read_at_once_and_a_stopped_unit_is_not_a_fault(
    machine: SystemdMachine, tmp_path: Path
) -> None:
    bindings = {name: Systemd(f"{name}.service") for name in NAMES}
    machine.install(WEB, FRAGILE)
    machine.install("stopped.service", FRAGILE)
    # Another unit must want these, or systemd discards their exit status at once.
    machine.install("ended.service", "[Service]\nExecStart=/bin/true\n")
    machine.install("worker.service", ANNOUNCES)
    machine.install("wants.target", "[Unit]\nWants=stopped.service ended.service worker.service\n")
    machine.run("systemctl", "start", WEB, "wants.target")
    machine.run("systemctl", "stop", "stopped.service")
    with open_harness(tmp_path, bindings) as harness:
        reading = asyncio.create_task(harness.reader.run())
        try:
            await until(lambda: len(harness.reader.status.services) > 3)
            await until(
                lambda: (
                    not any(
                        it.name == "worker" and it.alive for it in harness.reader.status.services
                    )
                )
            )
        finally:
            reading.cancel()

        states = {it.name: it.life.state for it in harness.reader.status.services if it.life}
        assert states == {
            "web": ProcessLifecycleState.STARTING,
            "stopped": ProcessLifecycleState.STOPPED,
            "ended": ProcessLifecycleState.ENDED,
            "worker": ProcessLifecycleState.DEAD,
        }
        with pytest.raises(StateUnavailableError, match=r"cannot run the unit 'none\.service'"):
            await read_service_state(bindings["none"])


@pytest.mark.programs("pkcheck")
async def test_a_user_with_the_printed_rule_can_restart_only_that_unit(
    machine: SystemdMachine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in (WEB, "other.service"):
        machine.install(name, FRAGILE)
    rule = polkit_rule(["web"], "nobody")
    machine.run("tee", "/etc/polkit-1/rules.d/50-test.rules", given=rule)
    machine.run("systemctl", "start", "dbus.socket", "polkit.service", WEB, "other.service")
    monkeypatch.setenv("PATH", f"{machine.tools_of('nobody')}:{os.environ['PATH']}")
    with open_harness(tmp_path, {"web": Systemd("web"), "other": Systemd("other")}) as harness:
        allowed, refused = await harness.restart("web"), await harness.restart("other")

    assert allowed.outcome is OutcomeKind.DONE
    assert refused.outcome is OutcomeKind.NOT_DONE
    assert refused.reason.startswith("systemd rejected the request: ")


@pytest.mark.orchestrator
async def test_where_systemd_refuses_sudo_may_allow_it(
    machine: SystemdMachine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.install(WEB, FRAGILE)
    machine.run("systemctl", "restart", "dbus.socket", WEB)
    tools = machine.tools_of("daemon")
    sudo = tools / "sudo"  # This fake lets any user run what the printed rule allows.
    sudo.write_text(SUDO.format(unit=WEB, tools=machine.tools))
    sudo.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tools}:{os.environ['PATH']}")
    monkeypatch.setattr("engine.observe.host.identity.own_uid", lambda: 1)
    with open_harness(tmp_path, {"web": Systemd(WEB)}) as harness:
        first = await harness.run("web")
        report = await harness.restart("web")
        assert (report.outcome, await harness.run("web") != first) == (OutcomeKind.DONE, True)


def test_the_discovery_of_units_and_supervisord_programs_is_replayed(
    machine: SystemdMachine,
) -> None:
    serve = f"{sys.executable} -m http.server --bind 0.0.0.0"
    machine.run("tee", "/run/s.conf", given=SUPERVISORD.format(command=f"{serve} 8001"))
    machine.install("shop.service", f"[Service]\nExecStart={serve} 8000\n")
    machine.install(
        "supervisor.service",
        f"[Service]\nType=forking\nExecStart={sys.executable} -m supervisor.supervisord -c /run/s.conf\n",
    )
    machine.run("systemctl", "start", "shop", "supervisor")
    try:
        wait_until(lambda: machine.run("cat", "/proc/net/tcp").count(" 0A ") == 2)
        found = json.loads(machine.run(*replayed_discovery.COMMAND))
    finally:
        machine.run("systemctl", "stop", "shop", "supervisor")

    assert (found["shop"], found["cart"]) == (True, True)


@pytest.fixture
def bus(machine: SystemdMachine, shared: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Make the machine's bus visible to this process, through a relay."""
    machine.run("systemctl", "start", "dbus.socket", "dbus.service")
    relay = "/lib/systemd/systemd-socket-proxyd /run/dbus/system_bus_socket"
    machine.install("relay.service", f"[Service]\nExecStart={relay}\n")
    machine.install("relay.socket", f"[Socket]\nListenStream={shared}/private\n")
    machine.run("systemctl", "start", "relay.socket")
    monkeypatch.setattr(read, "SYSTEM_SOCKET", f"{shared}/private")
    yield
    machine.run("systemctl", "stop", "relay.socket", "relay")


@pytest.mark.usefixtures("bus")
async def test_only_a_change_of_a_monitored_unit_triggers_a_poll(
    machine: SystemdMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("my-app", "other"):
        machine.install(f"{name}.service", FRAGILE)
    (group,) = polling_groups({"app": Systemd("my-app")})
    triggers, chunks, is_change = [], [], group.watch._is_change
    monkeypatch.setattr(group.watch, "trigger", lambda: triggers.append(True))
    monkeypatch.setattr(group.watch, "_is_change", lambda it: chunks.append(it) or is_change(it))
    watching = asyncio.create_task(group.watch.run())
    try:
        await until(lambda: bool(triggers))
        triggers.clear()

        for _ in range(2):  # systemd loads a stopped unit for each query, and announces that.
            await group.poll("app")
        machine.run("systemctl", "start", "other")
        await until(lambda: b"other_2eservice" in b"".join(chunks))
        assert not triggers

        machine.run("systemctl", "start", "my-app")
        await until(lambda: bool(triggers))
    finally:
        watching.cancel()
        machine.run("systemctl", "stop", "my-app", "other")


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return a list that gets the name of each tool that starts."""
    names, start = list[str](), tools._start
    monkeypatch.setattr(
        tools, "_start", lambda argv, *it: names.append(argv[0]) or start(argv, *it)
    )
    monkeypatch.setattr(client, "MAX_UNCHANGED_S", 3_600)
    return names


@pytest.mark.usefixtures("bus")
async def test_a_new_status_text_starts_no_systemctl(
    machine: SystemdMachine, monkeypatch: pytest.MonkeyPatch, started: list[str]
) -> None:
    monkeypatch.setattr(event_stream, "CONNECTED_S", 0)
    machine.install("counts.service", COUNTS)
    machine.run("systemctl", "start", "counts")
    (group,) = polling_groups({"app": Systemd("counts")})
    chunks, is_change = [], group.watch._is_change
    monkeypatch.setattr(group.watch, "_is_change", lambda it: chunks.append(it) or is_change(it))

    async def after_texts(count: int) -> bool:
        chunks.clear()
        await until(lambda: b"".join(chunks).count(b"StatusText") >= count)
        return (await group.poll("app"))["app"].alive

    watching = asyncio.create_task(group.watch.run())
    try:
        assert all([await after_texts(2) for _ in range(3)])
        started.clear()
        assert await after_texts(10)
        assert not started

        machine.run("systemctl", "stop", "counts")
        await until(lambda: not group.watch.is_unchanged)
        assert not (await group.poll("app"))["app"].alive
    finally:
        watching.cancel()
        machine.run("systemctl", "stop", "counts")


async def test_without_a_bus_systemctl_starts_only_after_systemd_has_run(
    machine: SystemdMachine, monkeypatch: pytest.MonkeyPatch, started: list[str]
) -> None:
    monkeypatch.setattr(read, "SYSTEM_SOCKET", "")
    monkeypatch.setattr(read, "_manager_processes", lambda _: [machine.init])
    machine.install("slow.service", SLOW_TO_STOP)
    machine.run("systemctl", "start", "slow")
    (group,) = polling_groups({"app": Systemd("slow")})
    await group.watch.run()
    try:
        for _ in range(50):
            assert (await group.poll("app"))["app"].alive
            await asyncio.sleep(0.01)
        assert len(started) < 15

        # Neither the processes nor the files of this unit change when its stop begins.
        machine.run("systemctl", "stop", "--no-block", "slow")
        assert (await group.poll("app"))["app"].phase is OrchestratorPhase.STOPPING
    finally:
        machine.kill("slow")


def test_walks_read_a_running_unit_again_only_after_a_restart_or_a_reload(
    machine: SystemdMachine, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls, read_unit = [], walk.read_unit
    monkeypatch.setattr(walk, "read_unit", lambda it: calls.append(it) or read_unit(it))
    monkeypatch.setattr(
        walk, "_REWRITTEN", [f"/proc/{machine.init}/root{it}" for it in walk._REWRITTEN]
    )

    def command(*pids: int) -> str:
        service = WalkedService(name="kept", unit="kept.service", pids=pids)
        return " ".join(walk.SystemdWalk({}).command(service))

    machine.install("kept.service", FRAGILE)
    assert ([command(7) for _ in range(3)], len(calls)) == (["/bin/sleep 1000"] * 3, 1)
    machine.install("kept.service", FRAGILE.replace("1000", "2000"))
    assert [command(7), command(7), command(8), command()] == ["/bin/sleep 2000"] * 4
    assert len(calls) == 4
