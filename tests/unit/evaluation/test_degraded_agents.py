"""Five agents with partial data match one with full data, even if one is Byzantine."""

from pathlib import Path

import pytest

from engine.agents.analysis.diagnosis.merging import merge_rankings
from engine.observe.telemetry.recording import TelemetryRecording, read
from engine.observe.telemetry.records import LogRecord, MetricPoint
from lab.evaluation.degraded_agents import worst_case_opinion
from lab.evaluation.methods import METHODS
from lab.evaluation.replay import play
from tests.little_system import CALLS, END_S, ONSET_S, SERVICES, STEP_S, ServiceFailure, records
from tests.recordings import log, span, write_recording

CAUSES = [("store", "failing"), ("search", "hot")]


def recorded(directory: Path, service: str, kind: str) -> TelemetryRecording:
    """Write a recording of the small simulated system with one fault."""
    samples, logs, spans = [], [], []
    for record in records(ServiceFailure(service, kind), seed=5):
        if isinstance(record, MetricPoint):
            samples.append((record.t, record.service, record.metric, record.value))
        elif isinstance(record, LogRecord):
            logs.append(log(record.t, record.service, record.body, record.severity))
        else:
            spans.append(
                span(
                    record.t,
                    record.service,
                    record.span_id,
                    record.parent_id or None,
                    record.duration_ms,
                    error=record.error,
                    trace_id=record.trace_id,
                    name=record.name,
                )
            )
    spans.sort(key=lambda each: float(each["t"]))
    logs.sort(key=lambda each: float(each["t"]))
    return read(
        write_recording(
            directory / f"{service}-{kind}",
            samples,
            logs,
            spans,
            step_s=STEP_S,
            end=END_S,
            services=SERVICES,
            calls=CALLS,
        )
    )


@pytest.fixture(scope="module")
def slow_pay(tmp_path_factory: pytest.TempPathFactory) -> TelemetryRecording:
    return recorded(tmp_path_factory.mktemp("recordings"), "pay", "slow")


@pytest.mark.parametrize(("service", "kind"), CAUSES)
def test_the_cause_ranks_first_whatever_the_byzantine_agent_reports(
    tmp_path: Path, service: str, kind: str
) -> None:
    line = play(
        recorded(tmp_path, service, kind), METHODS["merged-byzantine"], fault_start_s=ONSET_S
    )

    assert line.ranking[0]["service"] == service
    assert line.diagnose_cpu_ms is not None


@pytest.mark.parametrize("name", METHODS)
def test_every_method_answers_in_the_same_form(slow_pay: TelemetryRecording, name: str) -> None:
    line = play(slow_pay, METHODS[name], fault_start_s=ONSET_S)

    assert {entry["service"] for entry in line.ranking} <= set(SERVICES)
    assert line.ranking == sorted(line.ranking, key=lambda entry: -float(entry["score"]))


def test_the_byzantine_agent_sends_the_most_harmful_ranking() -> None:
    honest = [{"a": 1.0, "b": 0.9}, {"a": 1.0, "b": 0.5}, {"b": 1.0, "a": 0.8}, {"a": 1.0}]

    lie = worst_case_opinion(honest, ["a", "b", "c"], 1)

    assert lie == {"b": 1.0}
    assert merge_rankings([*honest, lie], 1)["b"] > merge_rankings(honest, 1)["b"]
