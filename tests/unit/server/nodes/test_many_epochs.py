"""A node receives the epochs of a long history in parts."""

from pathlib import Path

import pytest

from engine.consensus.ledger.epoch_file import read_unverified_epoch_proofs
from engine.core.clock import SystemClock
from engine.server.nodes import enrolment
from engine.server.nodes.join_protocol import NodeInventory
from tests.unit.consensus.ledger.test_workload_epochs import BusyCluster
from tests.unit.server.nodes.instance import Instance


async def test_a_file_of_epochs_that_is_too_large_arrives_in_parts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    instance = Instance(tmp_path, monkeypatch)
    async with instance.running():
        await instance.command("node token create")
        token = max(capsys.readouterr().out.split(), key=len)
        node = await instance.join(token, "web-1", "nginx")
        proofs = BusyCluster().write(instance.paths.epoch_configs)
        monkeypatch.setattr(enrolment, "MAX_EPOCHS_BYTES", 1)

        for known in range(instance.state_machine.genesis.epoch):
            node.take(await node.ask(NodeInventory(), SystemClock().unix_ms(), known_epoch=known))

            assert read_unverified_epoch_proofs(node.paths.epoch_configs) == proofs[: known + 1]
    assert known > 0
