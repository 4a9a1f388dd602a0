"""Drills with a Byzantine agent: the fault is fixed, and the agent is replaced.

The agent is also quarantined if there is proof.
"""

import json
import subprocess
from pathlib import Path

import pytest

from tests.fleet.commands import ROOT, command, environment

pytestmark = [pytest.mark.fleet, pytest.mark.world]


@pytest.mark.timeout(520)
@pytest.mark.parametrize(
    ("kind", "byzantine_agent", "quarantined"),
    [
        ("conflicting_votes", "communication-1", ["communication-1"]),
        pytest.param("silent", "detection-1", [], marks=pytest.mark.night),
    ],
)
def test_a_drill_with_a_byzantine_agent_ends_with_a_new_key_and_a_full_budget(
    kind: str, byzantine_agent: str, quarantined: list[str], tmp_path: Path
) -> None:
    report = tmp_path / "report.json"
    words = ("kill-payments", "--agent-fault", f"byzantine:{kind}", "--json", str(report))

    done = subprocess.run(
        command("lab", "drill", *words), cwd=ROOT, env=environment(tmp_path), check=False,
        capture_output=True, text=True, timeout=500,
    )  # fmt: skip

    (run,) = json.loads(report.read_bytes())["runs"]
    assert done.returncode == 0, done.stdout + done.stderr
    assert run["recovered"]
    assert run["orders_lost"] == 0
    assert run["convicted"] == quarantined
    assert run["replaced"] == [byzantine_agent]
    assert run["fault_budget"] == 1
    assert run["certificate_verified"]
    output = subprocess.run(
        command("admin", "verify", run["ledger"]), cwd=ROOT, env=environment(tmp_path), check=True,
        capture_output=True, text=True, timeout=60,
    ).stdout  # fmt: skip
    assert f"new key for {byzantine_agent}" in output
