"""Runtime parameters, with real commands on a file: set once per request, read back, and reverted."""

import asyncio
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.interfaces import ActionKey
from engine.core.types import (
    EndSession,
    OutcomeKind,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.integrations.command.binding import CommandBinding
from engine.observe.fleet.runtime_parameters import RuntimeParameter
from engine.observe.platforms.custom_parameters import CustomParameter
from engine.remediation.actuator.local_executor import LocalExecutor
from engine.remediation.actuator.parameter_executor import ParameterExecutor
from engine.remediation.resources.bindings import LocalBinding, describe_adjustment
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from engine.server.actuator.executors import RoutingExecutor
from tests.until import until

NAME = ServiceName("legacy")
KEY, UNDO = ActionKey(bytes(32), 0), ActionKey(bytes(32), 0, undo=True)
SHED = SetParameter(NAME, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=60)
CTL = """#!/bin/sh
cd {folder} || exit 4
case "$1" in
status) echo "pid 1" ;;
get) cat "$2" ;;
set) echo "$2 $3" >>turned; {before}; echo "$3" >"$2" ;;
esac
"""


class Machine:
    """A service whose parameters are files, with an actuator that can be restarted."""

    def __init__(self, directory: Path, memory: ExecutorStore) -> None:
        self.directory = directory
        self.memory = memory
        self.before = ":"
        for name, value in {"admitted": "1000", "settings": "monday"}.items():
            (directory / name).write_text(value)

    def start(self) -> RoutingExecutor:
        """Return an executor as the actuator creates it at startup."""
        ctl = self.directory / "ctl"
        ctl.write_text(CTL.format(folder=self.directory, before=self.before))
        ctl.chmod(0o755)
        parameters = tuple(
            CustomParameter(
                parameter_kind,
                (str(ctl), "get", parameter_kind),
                (str(ctl), "set", parameter_kind, "{value}"),
                values,
                timeout_s=1.0,
            )
            for parameter_kind, values in (
                (RuntimeParameterKind.ADMITTED, (1000, 150)),
                (RuntimeParameterKind.SETTINGS, ()),
            )
        )
        self.binding = CommandBinding(
            (str(ctl), "status"), (str(ctl), "restart"), parameters=parameters
        )
        bindings: dict[str, LocalBinding] = {NAME: self.binding}
        clock = SystemClock()
        self.reader = ServiceStateReader(bindings, self.memory, clock)
        self.turner = ParameterExecutor(bindings, self.reader, self.memory, clock)
        local = LocalExecutor(bindings, self.reader, self.memory, clock)
        return RoutingExecutor({NAME: local}, self.turner)

    def value(self, name: str = "admitted") -> str:
        return (self.directory / name).read_text().strip()

    @property
    def parameter_change(self) -> list[str]:
        """The arguments of each call to the user's set command, in order."""
        path = self.directory / "turned"
        return path.read_text().splitlines() if path.exists() else []


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    with closing(ExecutorStore(tmp_path / "hands.sqlite")) as memory:
        yield Machine(tmp_path, memory)


async def test_a_parameter_is_reported_set_once_per_key_and_reverted_by_the_undo(
    machine: Machine,
) -> None:
    executor = machine.start()
    reading = asyncio.create_task(machine.reader.run())
    try:
        await until(
            lambda: machine.reader.status.services and machine.reader.status.services[0].parameters
        )
        (status,) = machine.reader.status.services
    finally:
        reading.cancel()
    assert status.find_parameter(RuntimeParameterKind.ADMITTED) == RuntimeParameter(
        RuntimeParameterKind.ADMITTED, "1000", ("150",)
    )

    done = await executor.perform(KEY, SHED)
    again = await machine.start().perform(KEY, SHED)

    assert done.outcome is OutcomeKind.DONE
    assert (again, machine.value(), machine.parameter_change) == (done, "150", ["admitted 150"])
    assert describe_adjustment(machine.binding, SHED) == f"{machine.directory}/ctl set admitted 150"

    undo = SetParameter(NAME, RuntimeParameterKind.ADMITTED, "150", "1000")
    assert (await executor.perform(UNDO, undo)).outcome is OutcomeKind.DONE
    assert (machine.value(), machine.memory.lapses()) == ("1000", {})


@pytest.mark.usefixtures("fast_time")
async def test_a_temporary_value_is_reverted_even_after_an_actuator_restart(
    machine: Machine,
) -> None:
    executor = machine.start()
    await executor.perform(
        KEY, SetParameter(NAME, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=1)
    )
    assert machine.value() == "150"

    machine.start()
    lapsing = asyncio.create_task(machine.turner.run())
    try:
        await until(lambda: not machine.memory.lapses())
    finally:
        lapsing.cancel()

    assert machine.value() == "1000"


@pytest.mark.usefixtures("fast_time")
async def test_a_value_changed_manually_in_the_meantime_is_left_alone(machine: Machine) -> None:
    executor = machine.start()
    await executor.perform(
        KEY, SetParameter(NAME, RuntimeParameterKind.ADMITTED, "1000", "150", lapses_s=1)
    )
    (machine.directory / "admitted").write_text("500")
    lapsing = asyncio.create_task(machine.turner.run())
    try:
        await until(lambda: not machine.memory.lapses())
    finally:
        lapsing.cancel()

    late = await executor.perform(ActionKey(b"\1" * 32, 0), SHED)

    assert (late.outcome, late.reason) == (
        OutcomeKind.NOT_DONE,
        "the parameter has changed since the plan was made",
    )
    assert (machine.value(), machine.parameter_change) == ("500", ["admitted 150"])


async def test_a_command_that_outlived_its_actuator_is_awaited_and_not_run_again(
    machine: Machine,
) -> None:
    machine.before = "sleep 0.4"
    first = asyncio.create_task(machine.start().perform(KEY, SHED))
    await until(lambda: machine.parameter_change)
    first.cancel()  # The actuator exits here while the command keeps running.

    report = await machine.start().perform(KEY, SHED)

    assert (report.outcome, machine.parameter_change) == (OutcomeKind.DONE, ["admitted 150"])


@pytest.mark.parametrize(
    ("before", "why"),
    [
        ("exit 7", "the command failed"),
        ("exit 0", "the parameter still has its old value"),
        ("sleep 9", "the command timed out"),
    ],
)
async def test_a_command_that_changed_nothing_is_reported_as_not_done(
    machine: Machine, before: str, why: str
) -> None:
    machine.before = before
    executor = machine.start()

    report = await executor.perform(KEY, SHED)

    assert (report.outcome, report.reason) == (OutcomeKind.NOT_DONE, why)
    assert await executor.perform(KEY, SHED) == report
    assert (len(machine.parameter_change), machine.memory.lapses()) == (1, {})


async def test_a_value_that_is_not_allowed_reaches_no_command(machine: Machine) -> None:
    executor = machine.start()
    for value in ("0", "--help", "150; reboot"):
        report = await executor.perform(
            KEY, SetParameter(NAME, RuntimeParameterKind.ADMITTED, "1000", value, lapses_s=9)
        )
        assert report.reason == "that value is not allowed for the parameter"
    no_parameter = await executor.perform(
        KEY, SetParameter(NAME, RuntimeParameterKind.RETRIES, "3", "0")
    )
    assert no_parameter.reason == "this service has no such runtime parameter"
    session = await executor.perform(KEY, EndSession(NAME, "7", 5_000))
    assert session.reason == "no executor supports this action"
    assert machine.parameter_change == []


async def test_settings_revert_to_the_previous_version_and_not_to_an_abandoned_one(
    machine: Machine,
) -> None:
    machine.start()
    own = machine.binding.parameters[1]
    for value in ("monday", "tuesday"):
        (machine.directory / "settings").write_text(value)
        await machine.reader.parameter_reader.read(NAME, own)
    executor = machine.start()
    await machine.reader.parameter_reader.read(NAME, own)
    (parameter,) = machine.reader.parameter_reader.of(NAME)
    assert (parameter.now, parameter.may_be, parameter.since_ms > 0) == (
        "tuesday",
        ("monday",),
        True,
    )

    report = await executor.perform(
        KEY, SetParameter(NAME, RuntimeParameterKind.SETTINGS, "tuesday", "monday")
    )

    (parameter,) = machine.reader.parameter_reader.of(NAME)
    assert (report.outcome, machine.value("settings")) == (OutcomeKind.DONE, "monday")
    assert parameter.may_be == ()
