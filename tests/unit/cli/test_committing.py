"""Committing a command to the log and waiting until it takes effect."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.cli import CommandError
from engine.cli.common import submit
from engine.cli.common.operator_client import OperatorClient
from engine.cli.common.submit import fetch_config_status, submit_and_wait, wait_for_next_epoch
from engine.cli.policy import command as policy
from engine.cli.policy.trust import _trust
from engine.consensus.cluster.operator_requests import ClusterConfigStatus
from engine.core.types import CommandId, OperatorRole, Policy, PolicyChanged
from engine.observe.fleet.manifest import EVERY_REPAIR
from engine.remediation.actuator.freeze_socket import serve_freeze_socket
from engine.stream.commands import Operator
from tests.cluster_harness import COMMUNICATION, OPERATOR
from tests.unit.cli.test_policy_command import WANTED, FakeInstance


def _configured(command: CommandId) -> PolicyChanged:
    return PolicyChanged(command, WANTED.encoded)


async def _submit(run: FakeInstance, timeout_s: float) -> ClusterConfigStatus:
    async with serve_freeze_socket(run.paths.swarm_socket, run.replacements.answer):
        client = OperatorClient(run.paths)
        own, state_machine = client.operator, run.harness.state_machine
        client.operator = Operator(
            own.name, own.signer, own.cluster, lambda: state_machine.epoch_configs[-1].epoch
        )
        ordered = await submit_and_wait(client, _configured, 5)
        return await wait_for_next_epoch(client, ordered, run.progress_lines.append, timeout_s)


async def test_a_command_takes_effect_even_if_its_epoch_ended_before_the_first_poll(
    tmp_path: Path,
) -> None:
    status = await _submit(FakeInstance(tmp_path, FakeInstance.begin), timeout_s=0)

    assert status.epoch == 1


async def test_a_command_in_an_ongoing_epoch_reports_where_it_will_take_effect(
    tmp_path: Path,
) -> None:
    with pytest.raises(CommandError, match="is recorded and takes effect after ledger entry"):
        await _submit(FakeInstance(tmp_path), timeout_s=0)


async def test_a_command_that_arrives_as_an_epoch_ends_is_resubmitted_in_the_next(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(submit, "RESUBMIT_AFTER_S", 0.1)
    run = FakeInstance(tmp_path, FakeInstance.begin)
    run.submit_as_other(run.harness.replaced(COMMUNICATION))
    run.number = 40  # Too close to the end of the epoch.

    status = await _submit(run, timeout_s=0)

    assert status.epoch == 2
    assert run.harness.state_machine.rules == WANTED


async def test_a_command_that_needs_another_role_is_rejected_before_any_submission_or_output(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async def responding(client: OperatorClient, command: str = "") -> ClusterConfigStatus:
        return replace(
            await fetch_config_status(client, command), people={OPERATOR: OperatorRole.RESPOND}
        )

    run = FakeInstance(tmp_path)
    for module in (submit, policy):
        monkeypatch.setattr(module, "fetch_config_status", responding)
    async with serve_freeze_socket(run.paths.swarm_socket, run.replacements.answer):
        with pytest.raises(
            CommandError, match="requires the role admin, but your role is responder"
        ):
            await _trust(
                OperatorClient(run.paths), "payments", EVERY_REPAIR, Policy.AUTO, anyway=True
            )
        with pytest.raises(CommandError, match="requires the role admin"):
            await policy._apply_policy(run.paths, WANTED, 5)

    assert capsys.readouterr().out == ""
    assert run.harness.state_machine.changes.boundary is None
