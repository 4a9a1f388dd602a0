"""Every recorded scenario is replayed through the real planners, and none may get worse."""

import lzma
import re

import pytest
from msgspec.structs import replace

from engine.agents.recording.file import read_recording
from lab.harness.fleets import FaultScene
from lab.replay.outcome import Outcome
from lab.replay.player import replay
from lab.replay.scoring import ReplayScore, regressions, score_replay
from lab.replay.suite import (
    RECORDINGS_DIR,
    find_recordings,
    read_accepted,
    replay_file,
    scenario_name,
)
from lab.scorecard.recording import IncidentRecord
from tests.replay.screens import ScreenChecker

RECORDINGS = find_recordings([RECORDINGS_DIR])
MAX_TOTAL_BYTES = 20_000_000
"""The size that docs/how-to/replay.md states."""
# On a fleet's own hosts, the product keeps its state in the home directory of root.
# deploy and nodered are users of the fleets. /proc/PID/root is a container's file system.
MACHINE_PATH = re.compile(
    rb"/(?:(?<!\d/)root(?!/\.local/state)|home(?!/(?:deploy|nodered)\b)|work|Users)/[\w.]"
    rb"|/runs/\d{8}-|/\.venv/"
)


@pytest.mark.parametrize("path", RECORDINGS, ids=lambda it: f"{it.parent.name}/{scenario_name(it)}")
def test_a_recorded_scenario_is_no_worse_than_accepted_and_no_screen_contradicts_itself(path):
    assert scenario_name(path) in read_accepted(path.parent), "run `lab replay --accept`"
    screens = ScreenChecker()
    result = replay_file(path, on_screens=screens.check)
    assert result.is_fault is not None, "nothing declares the right answer"
    assert result.regressions == ()
    assert not result.score.is_plan_harmful
    assert screens.drawn
    assert screens.contradictions == {}


def test_the_recordings_are_small_and_name_no_machine():
    assert sum(it.stat().st_size for it in RECORDINGS) <= MAX_TOTAL_BYTES
    assert not [it for it in RECORDINGS if MACHINE_PATH.search(lzma.decompress(it.read_bytes()))]


def test_the_answer_comes_from_the_telemetry_and_not_from_the_recorded_ledger():
    recording = read_recording(RECORDINGS_DIR / "wordpress" / "lock.json.xz")
    blind = replace(recording, inputs=tuple(it for it in recording.inputs if it.kind != "checks"))
    assert "mariadb locked" in replay(recording).causes
    assert replay(blind).first_plan != replay(recording).first_plan


def test_an_outage_that_ends_without_a_known_cause_is_not_escalated_afterwards():
    outcome = replay(read_recording(RECORDINGS_DIR / "forge" / "gitea-restart.json.xz"))
    assert outcome.notifications
    assert not [it for it in outcome.notifications if "Escalated" in it.headline]


ACCEPTED = ReplayScore(
    first_plan="restart-service db",
    opened_s=4,
    planned_s=9,
    right_service=True,
    right_cause=True,
    explained=True,
)


@pytest.mark.parametrize(
    "changes",
    [
        {"right_cause": False},
        {"explained": False},
        {"misleading": 1},
        {"false_alarm": True},
        {"first_plan": ""},
        {"is_plan_harmful": True},
        {"opened_s": None},
        {"planned_s": 13},
    ],
)
def test_each_kind_of_regression_is_reported(changes):
    assert len(list(regressions(ACCEPTED, replace(ACCEPTED, **changes)))) == 1
    assert not list(regressions(ACCEPTED, replace(ACCEPTED, opened_s=1, planned_s=11)))


@pytest.mark.parametrize("is_confirmed", [True, False])
def test_a_confirmed_external_dependency_is_the_service_at_fault(is_confirmed):
    scenario = FaultScene("api-hangs", "", ("api.test*",), ("unreachable",), has_check=True)
    incident = IncidentRecord(
        "a#1", 0.0, service="shop", is_confirmed=is_confirmed, object="external:api.test:443"
    )
    assert score_replay(scenario, Outcome(incidents=(incident,))).right_service is is_confirmed
