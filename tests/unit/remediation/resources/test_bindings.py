"""What an action will run, in the words that an operator approves."""

import pytest

from engine.core.aws.bindings import EcsService, LambdaAlias
from engine.core.types import Action, Deploy, Generation, RestartService, RollBack, ServiceName
from engine.remediation.orchestrators.observed_state import Look
from engine.remediation.resources.bindings import (
    Binding,
    Command,
    Supervisord,
    action_by,
)
from engine.remediation.resources.instances import KnownRun, follow, generation_of

NAME, RUN = ServiceName("legacy"), Generation(1, 1, "2")
RESTART, BACK = RestartService(NAME, RUN), RollBack(NAME, RUN, "1.4.1")
CTL = Command(("/opt/ctl", "status"), ("/opt/ctl", "re start"), ("/opt/ctl", "--to={release}"))
PRICING = Supervisord("/run/supervisor.sock", "pricing")


@pytest.mark.parametrize(
    ("binding", "action", "said"),
    [
        (CTL, RESTART, "/opt/ctl 're start'"),
        (CTL, BACK, "/opt/ctl --to=1.4.1"),
        (CTL, Deploy(NAME, "2"), "/opt/ctl --to=2"),
        (Command(("/a",), ("/b",)), BACK, "nothing: no roll_back command is set"),
        (PRICING, RESTART, "supervisord restarts pricing"),
        (PRICING, BACK, "nothing: supervisord knows no releases"),
        (EcsService("shop", "legacy"), RESTART, "ECS replaces the task of shop/legacy"),
        (LambdaAlias("f", "live"), BACK, "Lambda points f:live at version 1.4.1"),
    ],
)
def test_an_action_is_told_exactly(binding: Binding, action: Action, said: str) -> None:
    assert action_by(binding, action) == said


def _generation(known: KnownRun | None, look: Look, binding: Command | Supervisord) -> Generation:
    return generation_of(follow(known, look, binding, 9_000), binding)


def test_a_run_is_another_one_as_soon_as_a_command_is_another_one() -> None:
    look = Look(alive=True, run="pid 7 100", pid=7, started_ms=5_000, release="2")
    known = follow(None, look, CTL, 6_000)
    changed = Command(CTL.status, ("/opt/ctl", "wipe"), CTL.roll_back)

    approved = generation_of(known, CTL)

    assert _generation(known, look, CTL) == approved
    assert approved.started_ms == 5_000
    assert _generation(known, look, changed).pid != approved.pid


def test_a_run_of_supervisord_keeps_its_pid_unless_another_program_is_meant() -> None:
    look = Look(alive=True, run="7 5", pid=7, started_ms=5_000)
    known = follow(None, look, PRICING, 6_000)
    other = Supervisord("/run/other.sock", "pricing")

    assert generation_of(known, PRICING) == Generation(7, 5_000, "")
    elsewhere = _generation(known, look, other)
    assert elsewhere.pid != 7
    assert _generation(follow(known, look, other, 9_000), look, other) == elsewhere


def test_a_run_keeps_its_name_after_its_end_and_the_next_one_that_looks_alike_has_another() -> None:
    runs = Look(alive=True, run="says running")
    first = follow(None, runs, CTL, 1_000)
    gone = follow(first, Look(alive=False, exit="stopped"), CTL, 2_000)
    second = follow(gone, runs, CTL, 3_000)

    assert generation_of(gone, CTL) == generation_of(first, CTL)
    assert generation_of(second, CTL).pid != generation_of(first, CTL).pid
    assert generation_of(second, CTL).started_ms == 3_000


def test_runs_that_end_before_they_are_met_leave_a_plan_valid() -> None:
    """supervisord starts again and again what cannot stay up, and each try has a start of its own."""
    tries = [Look(alive=False, started_ms=at_ms) for at_ms in (5_000, 7_000, 9_000)]
    known = follow(None, tries[0], PRICING, 10_000)

    assert {_generation(known, look, PRICING) for look in tries} == {Generation(0, 5_000, "")}
