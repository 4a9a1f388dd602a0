"""What a postmortem asks for after an agent was quarantined."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from engine.core.types import AssessmentVerdict
from engine.reports.incidents.postmortem import history
from engine.reports.incidents.postmortem.action_items import REPLACE
from tests.cluster_harness import COMMUNICATION, ClusterHarness, restart
from tests.unit.incidents.postmortem.test_postmortem import postmortem_of


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_new_key_is_an_action_item_until_the_agent_has_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_replaced: bool
) -> None:
    harness = ClusterHarness()
    harness.open()
    harness.propose(restart())
    harness.assess(COMMUNICATION, AssessmentVerdict.ACCEPT)
    harness.assess(COMMUNICATION, AssessmentVerdict.REJECT)
    keys = harness.genesis.agent_keys() | ({COMMUNICATION: b"new"} if is_replaced else {})
    newest = SimpleNamespace(epoch=1, agent_keys=lambda: keys)
    monkeypatch.setattr(history, "read_epoch_configs", lambda *_: [newest])

    commands = [it.command for it in postmortem_of(harness, tmp_path).tasks]

    assert (f"{REPLACE} {COMMUNICATION}" in commands) != is_replaced
