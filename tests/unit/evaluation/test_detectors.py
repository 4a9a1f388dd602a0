"""The detectors and their baselines, run on recordings."""

import math
import random
from pathlib import Path

import pytest

from engine.observe.telemetry.context import MetricLimit
from engine.observe.telemetry.recording import TelemetryRecording
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from lab.evaluation.anomalies import AnomalyReporter
from lab.evaluation.baselines.detectors import EwmaZ, PredictLinear
from lab.evaluation.ground_truth import GroundTruth, LabeledRecording, ReportedAlarm, ReportedResult
from lab.evaluation.method_types import ReplayAlarm, ReplayForecast
from lab.evaluation.method_types import ReplayDetector as AnyWatch
from lab.evaluation.own_detector import OwnDetector
from lab.evaluation.strengths import results_by_threshold

STEP_S = 60.0


def recording(
    services: tuple[str, ...], limits: tuple[MetricLimit, ...] = ()
) -> TelemetryRecording:
    return TelemetryRecording(Path(), "r", STEP_S, 0.0, 6_000.0, services, (), None, (), limits)


def play(watch: AnyWatch, rows: list[list[MetricPoint]]) -> list[ReplayAlarm | ReplayForecast]:
    return [word for row in rows for word in watch.advance(row[0].t, row)]


def lone(count: int) -> list[list[MetricPoint]]:
    rng = random.Random(1)
    values = [50.0 + rng.gauss(0.0, 1.0) for _ in range(count)]
    values[-1] = 500.0
    return [[MetricPoint(STEP_S * i, "only", "value", v)] for i, v in enumerate(values)]


@pytest.mark.parametrize("kind", [OwnDetector, EwmaZ])
def test_a_lone_signal_has_one_score_a_sample_and_an_alarm_at_its_jump(
    kind: type[OwnDetector] | type[EwmaZ],
) -> None:
    watch = kind(recording(("only",)))

    alerts = play(watch, lone(400))

    assert len(watch.scores) == 400
    assert isinstance(alerts[-1], ReplayAlarm)
    assert alerts[-1].at_s == STEP_S * 399
    assert max(watch.scores) == watch.scores[-1]


def test_several_signals_of_one_service_are_not_lone() -> None:
    watch = OwnDetector(recording(("only",)))
    rows = [[MetricPoint(0.0, "only", "a", 1.0), MetricPoint(0.0, "only", "b", 1.0)]]

    assert play(watch, rows) == []
    assert not watch.scores


def many(broken_from: int) -> list[list[MetricPoint]]:
    rng = random.Random(2)
    return [
        [
            MetricPoint(
                STEP_S * step,
                f"s{service}",
                metric,
                (100.0 + rng.gauss(0, 3)) * (6.0 if service == 2 and step >= broken_from else 1.0),
            )
            for service in range(5)
            for metric in ("cpu", "p50")
        ]
        for step in range(60)
    ]


@pytest.mark.parametrize("kind", [OwnDetector, EwmaZ])
def test_a_broken_service_opens_one_incident(kind: type[OwnDetector] | type[EwmaZ]) -> None:
    watch = kind(recording(tuple(f"s{n}" for n in range(5))))

    alerts = play(watch, many(broken_from=50))

    assert [type(word) for word in alerts] == [ReplayAlarm]
    assert isinstance(alerts[0], ReplayAlarm)
    assert alerts[0].service == "s2"
    assert 50 * STEP_S <= alerts[0].at_s <= 55 * STEP_S


def late_spans(watch: AnyWatch) -> list[ReplayAlarm | ReplayForecast]:
    rng = random.Random(3)
    alerts: list[ReplayAlarm | ReplayForecast] = []
    for second in range(600):
        slow = 40.0 if second >= 450 else 1.0
        spans = [
            TraceSpan(
                second, name, "GET", f"t{second}", f"{name}{second}", "", duration, error=False
            )
            for name, duration in (
                ("a", rng.lognormvariate(3, 0.2)),
                ("b", slow * rng.lognormvariate(3, 0.2)),
            )
        ]
        alerts += watch.advance(float(second), spans)
    return alerts


def test_late_spans_open_an_incident_without_any_metric() -> None:
    alerts = late_spans(OwnDetector(recording(("a", "b"))))

    assert [word.service for word in alerts] == ["b"]
    assert alerts[0].at_s > 450


def test_anomaly_threshold_1_matches_the_detector_and_others_open_sooner_or_later() -> None:
    systems = {
        "spans": (recording(("a", "b")), late_spans),
        "metrics": (recording(tuple(f"s{n}" for n in range(5))), lambda w: play(w, many(50))),
    }
    for name, (seen, played) in systems.items():
        opened_by_watch = [(word.at_s, word.service) for word in played(OwnDetector(seen))]
        alarms = [word for word in played(AnomalyReporter(seen)) if isinstance(word, ReplayAlarm)]
        result = ReportedResult(
            seen.id, tuple(ReportedAlarm(s.at_s, s.service, s.score) for s in alarms)
        )
        variants = results_by_threshold(
            [LabeledRecording("set", seen, GroundTruth(fault=True))], {seen.id: result}
        )
        found = {
            strength: [(alarm.t, alarm.service) for alarm in lines[seen.id].alarms]
            for strength, lines in variants.items()
        }

        assert found["anomaly threshold 1"] == opened_by_watch, name
        firsts = [found[f"anomaly threshold {strength}"][0][0] for strength in (0.7, 1, 1.5)]
        assert firsts == sorted(firsts)
        assert firsts[0] < firsts[2]


@pytest.mark.parametrize("kind", [OwnDetector, PredictLinear])
def test_a_leak_is_forecast_and_a_wave_below_its_limit_is_not(
    kind: type[OwnDetector] | type[PredictLinear],
) -> None:
    limits = (MetricLimit("s", "leak", 100.0), MetricLimit("s", "wave", 100.0))
    watch = kind(recording(("s", "other"), limits))
    rows = [
        [
            MetricPoint(STEP_S * i, "s", "leak", 30.0 + max(0, i - 120) * 0.5 + math.sin(i * 2.0)),
            MetricPoint(STEP_S * i, "s", "wave", 50.0 + 5.0 * math.sin(i / 5)),
        ]
        for i in range(258)
    ]

    forecasts = [word for word in play(watch, rows) if isinstance(word, ReplayForecast)]

    assert {word.metric for word in forecasts} == {"leak"}
    assert forecasts[-1].at_s + forecasts[-1].eta_s == pytest.approx(260 * STEP_S, rel=0.03)
