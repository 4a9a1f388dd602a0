"""The actuator saves evidence before an action, and the snapshot changes no decision."""

from engine.core.types import AutomationFrozen, CommandId, Repair
from engine.remediation.actuator.authorization import ActionRequest
from tests.cluster_harness import CHECKOUT, OPERATOR, restart
from tests.unit.remediation.actuator.fake_orchestrator import Machine, certify


async def test_evidence_is_saved_once_and_before_the_effect(machine: Machine) -> None:
    saved: list[tuple[str, int]] = []

    async def save(incident: str, _action: Repair) -> None:
        saved.append((incident, len(machine.shop.effects)))

    machine.actuator.before_action = save
    for _ in range(2):
        await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert (saved, len(machine.shop.effects)) == ([(CHECKOUT, 0)], 1)


async def test_a_freeze_during_the_snapshot_stops_the_action(machine: Machine) -> None:
    answers: list[str] = []

    async def freeze(_incident: str, _action: Repair) -> None:
        command = machine.harness.sign(OPERATOR, AutomationFrozen(CommandId("f")))[1]
        answers.append(machine.actuator.freeze_or_unfreeze(command))

    machine.actuator.before_action = freeze
    for _ in range(2):
        await machine.execute(ActionRequest(certify(machine.harness, restart())))

    assert (answers, machine.shop.effects) == (["frozen"], [])
