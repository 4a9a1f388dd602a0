"""Stored data works in every later release: clusters resume, and ledgers verify and replay."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.fleet.commands import by_hand
from tests.fleet.stored import FORMATS, GoingOn, run, run_cli, unpacked

pytestmark = [pytest.mark.fleet, pytest.mark.world]


def _name(archive: Path) -> str:
    return archive.name.partition(".")[0]


@pytest.fixture(params=FORMATS, ids=_name)
def stored(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return unpacked(request.param, tmp_path_factory.mktemp("stored"))


def test_a_stored_drill_ledger_verifies_and_replays_and_its_recording_is_evaluated(
    stored: Path,
) -> None:
    ledger, genesis = str(stored / "drill/ledger.sqlite"), str(stored / "drill/genesis.json")
    results = stored / "results.jsonl"

    proof = run(stored, "admin", "verify", "--trust", genesis, ledger)
    timeline = run(stored, "console", "--plain", "--replay", ledger)
    run(stored, "lab", "evaluate", str(stored / "recording"), "--out", str(results))

    assert "1 incidents, 1 certificates, each signed by a quorum" in proof
    assert "acted         actuator: step 1 done" in timeline
    assert re.search(r"closed        shop/(checkout|payments)#1: resolved", timeline)
    judged = json.loads(results.read_text())
    assert judged["ranking"][0]["service"] == "payments"


DEMO_TARGETS = {"format-4": ("2ba7b811", 20215), "format-5": ("45b17108", 24001)}
"""The undone change and the ended session in each archive's ledger of the demo."""


@pytest.mark.parametrize("stored", FORMATS[3:], ids=_name, indirect=True)
def test_a_stored_ledger_with_changes_and_guarded_actions_replays(stored: Path) -> None:
    change, session = DEMO_TARGETS[stored.name]
    ledger, genesis = str(stored / "demo/ledger.sqlite"), str(stored / "demo/genesis.json")

    proof = run(stored, "admin", "verify", "--trust", genesis, ledger)
    timeline = run(stored, "console", "--plain", "--replay", ledger)

    assert "3 incidents, 3 certificates, each signed by a quorum" in proof
    assert f"revert change {change} of cart" in timeline
    assert f"end session {session} of postgres" in timeline
    assert "closed        shop/checkout#3: resolved" in timeline


@pytest.fixture
def cluster(stored: Path) -> Iterator[GoingOn]:
    going_on = GoingOn(stored)
    try:
        yield going_on
    finally:
        going_on.stop()


def test_a_cluster_killed_with_an_open_incident_resumes_and_closes_it(
    cluster: GoingOn,
) -> None:
    by_hand(
        lambda: "swarm         ready" in cluster.timeline_text,
        40,
        f"ready: {cluster.timeline_text}",
    )
    cluster.page("resolved")

    by_hand(
        lambda: "closed        mine/orders#1" in cluster.timeline_text, 60, cluster.timeline_text
    )

    ledger, genesis = (
        cluster.directory / "run/engine/ledger.sqlite",
        cluster.directory / "run/genesis.json",
    )
    # A quorum seals the ledger within seconds of its last entry.
    words = ("admin", "verify", "--trust", str(genesis), str(ledger))
    by_hand(lambda: not run_cli(cluster.directory, *words).returncode, 40, f"holds: {ledger}")
    proof = run(cluster.directory, *words)
    assert "hash chain and signatures are valid; a quorum sealed its end" in proof
