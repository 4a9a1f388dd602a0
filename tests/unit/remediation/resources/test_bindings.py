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

NAME, RUN = ServiceName("legacy"), InstanceId(1, 1, "2")
RESTART, BACK = RestartService(NAME, RUN), RollBack(NAME, RUN, "1.4.1")
CTL = CommandBinding(
    ("/opt/ctl", "status"), ("/opt/ctl", "re start"), ("/opt/ctl", "--to={release}")
)
PRICING = Supervisord("/run/supervisor.sock", "pricing")


@pytest.mark.parametrize(
    ("binding", "action", "said"),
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
def test_an_action_is_described_exactly(binding: Binding, action: Action, said: str) -> None:
    assert describe_action(binding, action) == said


def _generation(
    known: KnownInstance | None, look: ObservedState, binding: CommandBinding | Supervisord
) -> InstanceId:
    return instance_id_of(track_instance(known, look, binding, 9_000), binding)


def test_the_instance_id_changes_when_the_command_changes() -> None:
    look = ObservedState(alive=True, run="pid 7 100", pid=7, started_ms=5_000, release="2")
    known = track_instance(None, look, CTL, 6_000)
    changed = CommandBinding(CTL.status, ("/opt/ctl", "wipe"), CTL.roll_back)

    approved = instance_id_of(known, CTL)

    assert _generation(known, look, CTL) == approved
    assert approved.started_ms == 5_000
    assert _generation(known, look, changed).pid != approved.pid


def test_a_supervisord_instance_keeps_its_pid_unless_the_binding_names_another_program() -> None:
    look = ObservedState(alive=True, run="7 5", pid=7, started_ms=5_000)
    known = track_instance(None, look, PRICING, 6_000)
    other = Supervisord("/run/other.sock", "pricing")

    assert instance_id_of(known, PRICING) == InstanceId(7, 5_000, "")
    elsewhere = _generation(known, look, other)
    assert elsewhere.pid != 7
    assert _generation(track_instance(known, look, other, 9_000), look, other) == elsewhere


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

    assert {_generation(known, look, PRICING) for look in tries} == {InstanceId(0, 5_000, "")}
