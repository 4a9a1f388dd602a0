"""An explanation lists an unchanged diagnosis only once."""

from datetime import UTC

from engine.reports.incidents.explanation import DiagnosisStep, ExplainedCandidate
from engine.reports.incidents.explanation_text import explanation_lines


def test_a_repeated_diagnosis_refers_to_the_earlier_one() -> None:
    steps = [
        DiagnosisStep(
            at_ms,
            "diagnosis-1",
            is_revision=False,
            candidates=[ExplainedCandidate(service=service, fault="crash")],
            cleared_services=[],
            evidence=["the process exited"],
        )
        for at_ms, service in ((1_000, "web"), (2_000, "web"), (3_000, "db"))
    ]

    text = "\n".join(explanation_lines(steps, UTC))

    assert text.count("1. web crash") == text.count("1. db crash") == 1
    assert "The result is the same as at 00:00:01." in text
