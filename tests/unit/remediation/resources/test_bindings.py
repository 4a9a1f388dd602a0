"""The description of an action that an operator approves, and the process instance it is bound to."""

import pytest

from engine.core.aws.bindings import EcsService, LambdaAlias
from engine.core.types import (
    Action,
    InstanceId,
    RedeployRelease,
    RestartService,
    RollBack,
    ServiceName,
)
from engine.integrations.command.binding import CommandBinding
from engine.integrations.supervisord.binding import Supervisord
from engine.observe.platforms.observed_state import ObservedState
from engine.remediation.resources.bindings import Binding, describe_action
from engine.remediation.resources.instances import KnownInstance, instance_id_of, track_instance

NAME, PROCESS_INSTANCE = ServiceName("legacy"), InstanceId(1, 1, "2")
RESTART, BACK = RestartService(NAME, PROCESS_INSTANCE), RollBack(NAME, PROCESS_INSTANCE, "1.4.1")
CTL = CommandBinding(
    ("/opt/ctl", "status"), ("/opt/ctl", "re start"), ("/opt/ctl", "--to={release}")
)
PRICING = Supervisord("/run/supervisor.sock", "pricing")


@pytest.mark.parametrize(
    ("binding", "action", "expected"),
    [
        (CTL, RESTART, "/opt/ctl 're start'"),
        (CTL, BACK, "/opt/ctl --to=1.4.1"),
        (CTL, RedeployRelease(NAME, "2"), "/opt/ctl --to=2"),
        (CommandBinding(("/a",), ("/b",)), BACK, "nothing: no roll_back command is set"),
        (PRICING, RESTART, "supervisord restarts pricing"),
        (PRICING, BACK, "nothing: supervisord does not support rollbacks"),
        (EcsService("shop", "legacy"), RESTART, "ECS replaces the task of shop/legacy"),
        (LambdaAlias("f", "live"), BACK, "Lambda points f:live at version 1.4.1"),
    ],
)
def test_an_action_is_described_exactly(binding: Binding, action: Action, expected: str) -> None:
    assert describe_action(binding, action) == expected


def _process_instance(
    known: KnownInstance | None, observed: ObservedState, binding: CommandBinding | Supervisord
) -> InstanceId:
    return instance_id_of(track_instance(known, observed, binding, 9_000), binding)


def test_the_instance_id_changes_when_the_command_changes() -> None:
    observed = ObservedState(alive=True, run="pid 7 100", pid=7, started_ms=5_000, release="2")
    known = track_instance(None, observed, CTL, 6_000)
    changed = CommandBinding(CTL.status, ("/opt/ctl", "wipe"), CTL.roll_back)

    approved = instance_id_of(known, CTL)

    assert _process_instance(known, observed, CTL) == approved
    assert approved.started_ms == 5_000
    assert _process_instance(known, observed, changed).pid != approved.pid


def test_a_supervisord_instance_keeps_its_pid_unless_the_binding_names_another_program() -> None:
    observed = ObservedState(alive=True, run="7 5", pid=7, started_ms=5_000)
    known = track_instance(None, observed, PRICING, 6_000)
    other = Supervisord("/run/other.sock", "pricing")

    assert instance_id_of(known, PRICING) == InstanceId(7, 5_000, "")
    elsewhere = _process_instance(known, observed, other)
    assert elsewhere.pid != 7
    assert (
        _process_instance(track_instance(known, observed, other, 9_000), observed, other)
        == elsewhere
    )


def test_an_instance_keeps_its_id_after_exit_and_an_identical_successor_gets_another() -> None:
    runs = ObservedState(alive=True, run="says running")
    first = track_instance(None, runs, CTL, 1_000)
    gone = track_instance(first, ObservedState(alive=False, exit="stopped"), CTL, 2_000)
    second = track_instance(gone, runs, CTL, 3_000)

    assert instance_id_of(gone, CTL) == instance_id_of(first, CTL)
    assert instance_id_of(second, CTL).pid != instance_id_of(first, CTL).pid
    assert instance_id_of(second, CTL).started_ms == 3_000


def test_instances_that_exit_before_they_are_observed_leave_a_plan_valid() -> None:
    """supervisord keeps restarting a program that cannot stay up, and each attempt has its own start time."""
    tries = [ObservedState(alive=False, started_ms=at_ms) for at_ms in (5_000, 7_000, 9_000)]
    known = track_instance(None, tries[0], PRICING, 10_000)

    assert {_process_instance(known, observed, PRICING) for observed in tries} == {
        InstanceId(0, 5_000, "")
    }
