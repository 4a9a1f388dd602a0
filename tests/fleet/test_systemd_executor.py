"""The executor on a real systemd, including what systemd does on its own."""

import asyncio
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import OutcomeKind, RestartService, ServiceName
from engine.remediation.orchestrators.observed_state import StateUnavailableError
from engine.remediation.resources.bindings import Systemd
from engine.remediation.resources.permissions import polkit_rule
from engine.remediation.resources.sources import read_service_state
from tests.fleet.hands_on import Hands, hands_on, key
from tests.fleet.namespaces import what_is_missing
from tests.fleet.systemd_machine import SystemdMachine, systemd_machine
from tests.until import until

MISSING = what_is_missing("systemctl", "journalctl")
pytestmark = [
    pytest.mark.fleet,
    pytest.mark.timeout(90),
    pytest.mark.skipif(bool(MISSING), reason=MISSING),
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
    with tempfile.TemporaryDirectory(prefix="systemd-") as folder:
        yield Path(folder)


@pytest.fixture(scope="module")
def machine(shared: Path) -> Iterator[SystemdMachine]:
    with systemd_machine(shared) as machine:
        yield machine


@pytest.fixture
def hands(machine: SystemdMachine, tmp_path: Path) -> Iterator[Hands]:
    machine.install(WEB, FRAGILE)
    machine.run("systemctl", "restart", WEB)
    with hands_on(tmp_path, {"web": Systemd(WEB)}) as hands:
        yield hands
    machine.run("systemctl", "stop", WEB)


async def test_each_command_restarts_its_process_instance_once_and_no_other(
    hands: Hands,
) -> None:
    first = await hands.run("web")

    done = await hands.restart("web")
    again = await hands.executor.perform(key(1), RestartService(ServiceName("web"), first))
    stale = await hands.restart("web", first)

    assert done.outcome is OutcomeKind.DONE
    assert again == done
    assert (stale.outcome, stale.reason) == (OutcomeKind.NOT_DONE, "another run is live")
    assert await hands.run("web") == done.generation != first


async def test_restarts_beyond_the_start_limit_of_a_unit_leave_the_service_running(
    hands: Hands,
) -> None:
    for _ in range(5):
        assert (await hands.restart("web")).outcome is OutcomeKind.DONE


async def test_the_last_exit_is_known_after_systemd_has_restarted_the_unit(
    hands: Hands, machine: SystemdMachine
) -> None:
    killed = await hands.run("web")
    machine.kill(WEB)
    while (status := await hands.status("web")).generation == killed or not status.alive:
        pass

    assert (status.restarts, status.last_exit) == (1, "signal 9")


@pytest.mark.orchestrator
async def test_a_crash_loop_is_one_dead_process_instance_that_a_restart_does_not_fix(
    hands: Hands, machine: SystemdMachine
) -> None:
    machine.install(
        WEB, FRAGILE.replace("sleep 1000", "sh -c 'sleep 0.1; exit 7'").replace("=3", "=0")
    )
    machine.run("systemctl", "restart", WEB)
    while (first := await hands.status("web")).restarts < 3:
        pass

    report = await hands.restart("web")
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
    with hands_on(tmp_path, {"web": Systemd(WEB, release_link=str(link))}) as hands:
        assert (await hands.run("web")).release == "1.0"
        link.unlink()
        link.symlink_to("releases/1.1")  # An operator deploys: first the link …
        assert (await hands.run("web")).release == "1.0"
        machine.run("systemctl", "restart", WEB)  # … then the service.

        back = await hands.roll_back("web", "1.0")
        assert (back.outcome, back.generation) == (OutcomeKind.DONE, await hands.run("web"))
        assert _folder_of(machine) == shared / "releases" / "1.0"
        undone = await hands.undo("web", "1.1")
        assert undone.outcome is OutcomeKind.DONE
        assert _folder_of(machine) == shared / "releases" / "1.1"

        (shared / "releases" / "1.0").rmdir()
        gone = await hands.roll_back("web", "1.0")
        assert (gone.outcome, "deploy 1.0 anew" in gone.reason) == (OutcomeKind.NOT_DONE, True)


def _folder_of(machine: SystemdMachine) -> Path:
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
    with hands_on(tmp_path, bindings) as hands:
        reading = asyncio.create_task(hands.reader.run())
        try:
            await until(lambda: len(hands.reader.status.services) > 3)
            await until(
                lambda: (
                    not any(it.name == "worker" and it.alive for it in hands.reader.status.services)
                )
            )
        finally:
            reading.cancel()

        told = {it.name: it.life.state for it in hands.reader.status.services if it.life}
        assert told == {
            "web": ProcessLifecycleState.STARTING,
            "stopped": ProcessLifecycleState.STOPPED,
            "ended": ProcessLifecycleState.ENDED,
            "worker": ProcessLifecycleState.DEAD,
        }
        with pytest.raises(StateUnavailableError, match=r"no unit 'none\.service'"):
            await read_service_state(bindings["none"])


@pytest.mark.skipif(not shutil.which("pkcheck"), reason="not installed: polkitd")
async def test_a_user_with_the_printed_rule_can_restart_only_that_unit(
    machine: SystemdMachine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in (WEB, "other.service"):
        machine.install(name, FRAGILE)
    rule = polkit_rule(["web"], "nobody")
    machine.run("tee", "/etc/polkit-1/rules.d/50-test.rules", given=rule)
    machine.run("systemctl", "start", "dbus.socket", "polkit.service", WEB, "other.service")
    monkeypatch.setenv("PATH", f"{machine.tools_of('nobody')}:{os.environ['PATH']}")
    with hands_on(tmp_path, {"web": Systemd("web"), "other": Systemd("other")}) as hands:
        allowed, refused = await hands.restart("web"), await hands.restart("other")

    assert allowed.outcome is OutcomeKind.DONE
    assert refused.outcome is OutcomeKind.NOT_DONE
    assert refused.reason.startswith("systemd refuses: ")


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
    monkeypatch.setattr("engine.remediation.orchestrators.systemd.change.os.geteuid", lambda: 1)
    with hands_on(tmp_path, {"web": Systemd(WEB)}) as hands:
        first = await hands.run("web")
        report = await hands.restart("web")
        assert (report.outcome, await hands.run("web") != first) == (OutcomeKind.DONE, True)
