"""Snapshots of evidence in ``incident show`` and in the exported postmortem."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

import main
from engine.observe.checks.evidence.model import (
    EvidenceSnapshot,
    ProcessState,
    ServiceEvidence,
    SnapshotTrigger,
    encode_snapshot,
)
from engine.observe.checks.evidence.read.store import SnapshotStore
from tests.cluster_harness import CHECKOUT
from tests.unit.incidents.postmortem.incident_ledgers import fixed_crash, write_ledger


def test_an_incident_shows_only_its_own_snapshots(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    def printed(*arguments: str) -> str:
        assert main.main(["incident", *arguments, "--ledger", str(tmp_path / "ledger.sqlite")]) == 0
        return capsys.readouterr().out

    write_ledger(fixed_crash(), tmp_path)
    assert printed("show", "--evidence").startswith("No snapshot of evidence is stored")
    process = ProcessState(pid=7, name="<b>\x1b[2Jpuma", state="stopped")
    snapshot = EvidenceSnapshot(
        at_ms=1_000,
        trigger=SnapshotTrigger.BEFORE_ACTION,
        incident=CHECKOUT,
        action="restart-service payments",
        services=(ServiceEvidence(service="payments", processes=(process,)),),
    )
    for it in (snapshot, replace(snapshot, incident="shop/other#9")):
        SnapshotStore(tmp_path).save(encode_snapshot(it))

    assert "1 of 1 process of payments is stopped." in printed("show")
    assert "puma" not in printed("show")
    assert "7 <b>[2Jpuma: stopped" in printed("show", "--evidence")
    assert "7 &lt;b&gt;[2Jpuma: stopped" in printed("export", "--format", "html")
    [saved] = json.loads(printed("show", "--json"))["snapshots"]
    assert saved["snapshot"]["action"] == "restart-service payments"
