"""Local actions run once even if the actuator dies, and their outcome is read from the service's state."""

import asyncio
import os
import signal
from collections.abc import AsyncGenerator, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import pytest_asyncio
from structlog.testing import capture_logs

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.lifecycle import ProcessLifecycleState
from engine.core.types import InstanceId, OutcomeKind, RestartService, ServiceName
from engine.integrations.command.binding import CommandBinding
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.fleet.manifest import ServiceStatus
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.resources.executor_store import ExecutorStore, StartedActionRecord
from engine.remediation.resources.reader import ServiceStateReader
from engine.remediation.resources.settling import SettlingPolicy
from engine.server.actuator.executors import RoutingExecutor
from tests.until import until

if TYPE_CHECKING:
    from engine.remediation.resources.bindings import LocalBinding

NAME = ServiceName("legacy")
KEY = ActionKey(bytes(32), 0)
QUICK = SettlingPolicy(stays_s=0.05, timeout_s=2.0, failed_s=0.2, poll_every_s=0.01)
CTL = """#!/bin/sh
cd {folder} || exit 4
case "$1" in
status) kill -0 "$(cat pid)" 2>/dev/null || exit 3; {says} ;;
restart)
    echo >>restarts
    {delay}
    [ -s pid ] && kill "$(cat pid)"
    sleep 600 &
    echo $! >pid ;;
esac
"""


@dataclass
class Machine:
    """A service controlled by commands, with an actuator that can be restarted."""

    directory: Path
    memory: ExecutorStore
    status_command: str = 'echo "pid $(cat pid)"'
    delay: str = ""

    def start(self) -> LocalExecutor:
        """Return an executor as the actuator creates it at startup."""
        ctl = self.directory / "ctl"
        ctl.write_text(
            CTL.format(folder=self.directory, says=self.status_command, delay=self.delay)
        )
        ctl.chmod(0o755)
        self.binding = CommandBinding((str(ctl), "status"), (str(ctl), "restart"))
        bindings: dict[str, LocalBinding] = {NAME: self.binding}
        self.reader = ServiceStateReader(bindings, self.memory, SystemClock())
        return LocalExecutor(bindings, self.reader, self.memory, SystemClock(), QUICK)

    async def status(self) -> ServiceStatus:
        status = await self.reader.poll(NAME)
        assert status is not None
        return status

    async def restart(self) -> RestartService:
        """Return a restart action for the current process instance."""
        process_instance = (await self.status()).process_instance
        assert process_instance is not None
        return RestartService(NAME, process_instance)

    @property
    def restarts(self) -> int:
        """Number of times that the restart command ran."""
        path = self.directory / "restarts"
        return len(path.read_text().splitlines()) if path.exists() else 0


@pytest.fixture
def memory(tmp_path: Path) -> Iterator[ExecutorStore]:
    with closing(ExecutorStore(tmp_path / "hands.sqlite")) as memory:
        yield memory


@pytest_asyncio.fixture
async def machine(tmp_path: Path, memory: ExecutorStore) -> AsyncGenerator[Machine]:
    (tmp_path / "pid").touch()
    yield Machine(tmp_path, memory)
    if left := (tmp_path / "pid").read_text():
        os.kill(int(left), signal.SIGKILL)


async def test_an_action_runs_once_per_key_even_across_an_actuator_restart(
    machine: Machine,
) -> None:
    executor = machine.start()
    action = await machine.restart()

    first = await executor.perform(KEY, action)
    again = await machine.start().perform(KEY, action)

    assert first == again
    assert (first.outcome, machine.restarts) == (OutcomeKind.DONE, 1)
    assert first.process_instance == (await machine.status()).process_instance


async def test_a_command_that_outlived_its_actuator_is_awaited_and_not_run_again(
    machine: Machine,
) -> None:
    machine.delay = "sleep 0.5"
    executor = machine.start()
    action = await machine.restart()
    first = asyncio.create_task(executor.perform(KEY, action))
    await until(lambda: machine.restarts)
    first.cancel()  # The actuator exits here while the command keeps running.

    report = await machine.start().perform(KEY, action)

    assert (report.outcome, machine.restarts) == (OutcomeKind.DONE, 1)


async def test_what_was_begun_and_left_no_trace_is_unknown_and_not_repeated(
    machine: Machine,
) -> None:
    executor = machine.start()
    action = await machine.restart()
    machine.memory.keep(KEY, StartedActionRecord(action.process_instance, was_alive=False))

    assert (await executor.perform(KEY, action)).outcome is OutcomeKind.UNKNOWN
    assert (await machine.start().perform(KEY, action)).outcome is OutcomeKind.UNKNOWN
    assert machine.restarts == 0


async def test_a_changed_command_invalidates_an_approved_action(machine: Machine) -> None:
    machine.start()
    action = await machine.restart()
    bindings: dict[str, LocalBinding] = {
        NAME: CommandBinding(machine.binding.status, (*machine.binding.restart, "--wipe"))
    }
    reader = ServiceStateReader(bindings, machine.memory, SystemClock())

    report = await LocalExecutor(bindings, reader, machine.memory, SystemClock(), QUICK).perform(
        KEY, action
    )

    assert (report.outcome, report.reason) == (
        OutcomeKind.NOT_DONE,
        "the process instance has changed since the plan was made",
    )
    assert machine.restarts == 0


async def test_a_command_that_fails_and_changes_nothing_is_reported_as_not_done(
    machine: Machine,
) -> None:
    machine.delay = "exit 7"
    executor = machine.start()
    action = await machine.restart()

    report = await executor.perform(KEY, action)

    assert (report.outcome, report.reason) == (OutcomeKind.NOT_DONE, "the command failed")
    assert await executor.perform(KEY, action) == report
    assert machine.restarts == 1


async def test_exit_codes_decide_if_process_instances_look_alike_and_this_is_logged_once(
    machine: Machine,
) -> None:
    machine.status_command = "echo running"
    executor = machine.start()
    with capture_logs() as logs:
        for number in range(3):
            key = ActionKey(bytes([number]) * 32, 0)
            report = await executor.perform(key, await machine.restart())
            assert report.outcome is OutcomeKind.DONE

    assert machine.restarts == 3
    assert [it["event"] for it in logs].count("runs_look_alike") == 1


async def test_past_releases_are_still_known_after_an_actuator_restart(
    machine: Machine,
) -> None:
    machine.status_command = 'echo "pid $(cat pid)"; echo "release=1.4.1"'
    await machine.start().perform(KEY, await machine.restart())
    machine.status_command = machine.status_command.replace("1.4.1", "1.4.2")
    machine.start()

    changes = (await machine.status()).changes

    assert [change.release for change in changes] == ["1.4.1", "1.4.2"]


@pytest.fixture
def info(monkeypatch: pytest.MonkeyPatch) -> dict[str, object]:
    """What supervisord reports about its only program, ``legacy``."""
    program = {"name": "legacy", "group": "legacy", "now": 99}
    program |= {"statename": "RUNNING", "pid": 7, "start": 5}

    async def call(_binding: Supervisord, method: str) -> list[dict[str, object]]:
        assert method == "getAllProcessInfo"
        return [program]

    monkeypatch.setattr("engine.integrations.supervisord.read.call_supervisord", call)
    return program


async def test_a_request_that_supervisord_may_not_have_received_can_be_repeated(
    memory: ExecutorStore, info: dict[str, object]
) -> None:
    """If the stop request never arrived, the old process still runs, so the action is not done and can be retried."""
    bindings: dict[str, LocalBinding] = {NAME: Supervisord("/run/supervisor.sock", "legacy")}
    reader = ServiceStateReader(bindings, memory, SystemClock())
    executor = LocalExecutor(bindings, reader, memory, SystemClock(), QUICK)
    process_instance = InstanceId(7, 5_000, "")
    memory.keep(KEY, StartedActionRecord(process_instance, was_alive=True))

    assert (
        await executor.observe(KEY, RestartService(NAME, process_instance))
    ).outcome is OutcomeKind.NOT_DONE
    replaced = InstanceId(6, 4_000, "")
    memory.keep(KEY, StartedActionRecord(replaced, was_alive=True))
    report = await executor.observe(KEY, RestartService(NAME, replaced))
    assert (report.outcome, report.process_instance) == (OutcomeKind.DONE, process_instance)


async def test_a_service_without_a_resource_is_only_monitored() -> None:
    action = RestartService(NAME, InstanceId(7, 5_000, ""))

    report = await RoutingExecutor({}).perform(KEY, action)

    assert report.outcome is OutcomeKind.NOT_DONE
    assert "only monitored" in report.reason


async def test_a_deliberate_stop_is_reported_as_manual(
    memory: ExecutorStore, info: dict[str, object]
) -> None:
    reader = ServiceStateReader({NAME: Supervisord("/run/s.sock", "legacy")}, memory, SystemClock())
    await reader.poll(NAME)
    assert [it.alive for it in reader.status.services] == [True]

    info |= {"statename": "STOPPED", "pid": 0}
    stopped = await reader.poll(NAME)
    assert stopped is not None
    assert stopped.life is not None
    assert (stopped.alive, stopped.life.state) == (False, ProcessLifecycleState.STOPPED)
    assert reader.status.services == (stopped,)

    info |= {"statename": "EXITED", "exitstatus": 1, "spawnerr": "Bad exit code 1"}
    await reader.poll(NAME)
    (ended,) = reader.status.services
    assert ended.life is not None
    assert (ended.exit, ended.life.state) == ("code 1", ProcessLifecycleState.DEAD)
