"""After a restore, actions that may have run since the backup are unknown and not repeated."""

from pathlib import Path

import pytest

from engine.core.types import OutcomeKind
from engine.remediation.actuator.authorization import ActionRequest
from engine.server.data_dir.lost_actions import note_lost_actions
from tests.cluster_harness import AGENTS, restart, roll_back
from tests.unit.remediation.actuator.fake_orchestrator import NOW_MS, Machine, certify, undo_order

UNKNOWN_ONCE = [("StepExecuted", 0, OutcomeKind.UNKNOWN)]


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path / "journal.sqlite")


def note(machine: Machine) -> int:
    return note_lost_actions(machine.harness.state_machine, machine.journal, NOW_MS)


async def test_what_was_certified_is_reported_as_unknown_and_not_done(machine: Machine) -> None:
    request = ActionRequest(certify(machine.harness, restart()))

    assert note(machine) == 1
    await machine.restart()
    await machine.execute(request)

    assert machine.log.outcomes == UNKNOWN_ONCE
    assert machine.shop.effects == []


async def test_what_was_decided_and_is_certified_later_is_not_done(machine: Machine) -> None:
    machine.harness.open()
    machine.harness.decide(restart())
    machine.harness.certify(*AGENTS[:2])

    assert note(machine) == 1
    machine.harness.certify(*AGENTS[2:])
    certificate = machine.harness.attempt.certificate
    assert certificate is not None
    await machine.restart()
    await machine.execute(ActionRequest(certificate))

    assert machine.shop.effects == []


async def test_an_outcome_in_the_journal_is_reported_again(machine: Machine) -> None:
    """The log may be older than the journal and then lacks the report."""
    await machine.execute(ActionRequest(certify(machine.harness, restart())))
    machine.log.operations.clear()

    assert note(machine) == 1
    await machine.restart()

    assert machine.log.outcomes == [("StepExecuted", 0, OutcomeKind.DONE)]
    assert len(machine.shop.effects) == 1


async def test_an_undo_that_was_fired_is_not_done_again(machine: Machine) -> None:
    certificate = certify(machine.harness, roll_back())
    machine.harness.act()
    machine.harness.worsen(*AGENTS[:2])

    assert note(machine) == 1
    await machine.restart()
    await machine.execute(undo_order(machine.harness, certificate))

    assert machine.log.outcomes == [("UndoStepExecuted", 0, OutcomeKind.UNKNOWN)]
    assert machine.shop.effects == []


def test_nothing_is_noted_of_what_has_an_outcome(machine: Machine) -> None:
    certify(machine.harness, restart())
    machine.harness.act()

    assert note(machine) == 0
