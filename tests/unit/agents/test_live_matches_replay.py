"""Live monitoring and the replay of its recording use the same detector and give the same results."""

from pathlib import Path

import pytest

from engine.observe.telemetry import recording
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from lab.evaluation import replay
from lab.evaluation.methods import OWN
from tests.little_system import ONSET_S, ServiceFailure, records
from tests.lived_run import BEGIN_S, LivedRun
from tests.unit.analysis.detection.test_kinds_of_fault import killed

FAULTS = {
    "slow, and within what users are promised": lambda: records(ServiceFailure("pay", "slow")),
    "hot, by its metrics alone": lambda: records(
        ServiceFailure("pay", "hot"), spans=False, logs=False
    ),
    "gone": lambda: killed("pay"),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_recording_of_a_live_run_gives_the_same_alarms_and_the_same_suspect(
    tmp_path: Path, fault: str
) -> None:
    run = LivedRun(tmp_path)
    run.live(FAULTS[fault]())

    line = replay.play(recording.read(run.recorded()), OWN)

    assert run.suspect == "pay"
    assert ONSET_S < run.opened[0] < ONSET_S + 150.0
    recorded = [alarm["t"] - BEGIN_S for alarm in line.alarms if isinstance(alarm["t"], float)]
    assert recorded == pytest.approx(run.opened, abs=3.0)
    assert line.ranking[0]["service"] == run.suspect


def test_one_clock_that_is_a_century_ahead_does_not_break_detection(tmp_path: Path) -> None:
    run = LivedRun(tmp_path)
    ahead = TraceSpan(3e9, "search", "serve", "ahead", "1", "", 5.0, error=False)
    telemetry = records(ServiceFailure("pay", "hot"), logs=False)
    run.ingest(ahead, MetricPoint(3e9, "search", "request_latency_ms", 30.0))
    run.live(telemetry)

    assert run.suspect == "pay"


def test_a_healthy_run_raises_no_alarm_live_or_in_replay(tmp_path: Path) -> None:
    run = LivedRun(tmp_path)
    run.live(records(seed=2))

    line = replay.play(recording.read(run.recorded()), OWN)

    assert run.opened == []
    assert line.alarms == []
    assert line.ranking == []
