"""Which early warnings about a limit count as correct, false or neither."""

from pathlib import Path

import pytest

from engine.observe.telemetry.context import MetricLimit
from engine.observe.telemetry.recording import TelemetryRecording
from lab.evaluation.ground_truth import (
    GroundTruth,
    LabeledRecording,
    ReportedResult,
    ReportedWarning,
)
from lab.evaluation.warning_measures import MEASURES

STEP_S, ONSET_S, BREACH_S, END_S = 10.0, 1_000.0, 2_000.0, 3_000.0
LIMITS = (MetricLimit("db", "disk", 100.0), MetricLimit("api", "files", 100.0))


def figures(
    truth: GroundTruth, *warnings: tuple[float, str, str]
) -> dict[str, tuple[float, float]]:
    """Return each measure's result for one recording."""
    seen = TelemetryRecording(Path(), "r", STEP_S, 0.0, END_S, ("db", "api"), (), None, (), LIMITS)
    result = ReportedResult("r", warnings=tuple(ReportedWarning(*warning) for warning in warnings))
    parts = {
        each.name: each.part(LabeledRecording("set", seen, truth), result) for each in MEASURES
    }
    return {name: (part.above, part.below) for name, part in parts.items() if part is not None}


FILLS = GroundTruth(fault=True, start=ONSET_S, service="db", metric="disk", breach_t=BREACH_S)
CALM = GroundTruth(fault=False, service="db", metric="disk")


@pytest.mark.parametrize(
    ("warnings", "right", "false"),
    [
        ([], 0, 0),
        ([(1_500.0, "db", "disk")], 1, 0),
        ([(900.0, "db", "disk")], 0, 1),
        ([(1_500.0, "api", "files")], 0, 1),
        # Too late to act on, so neither correct nor false.
        ([(1_950.0, "db", "disk")], 0, 0),
        # Repeats count as one warning, but a repeat after a pause is a new one.
        ([(100.0 + 50.0 * n, "api", "files") for n in range(5)], 0, 1),
        ([(100.0, "api", "files"), (600.0, "api", "files")], 0, 2),
    ],
)
def test_a_warning_is_correct_if_it_names_the_filling_resource_in_time(
    warnings: list[tuple[float, str, str]], right: int, false: int
) -> None:
    found = figures(FILLS, *warnings)

    assert found == {
        "warned in time": (right, 1),
        "warnings that are right": (right, right + false),
        "F1 of warnings": (2 * right, right + false + 1),
        "false warnings per metric-day": (false, pytest.approx(2 * ONSET_S / 86_400)),
    }


def test_where_nothing_fills_up_every_warning_is_false() -> None:
    found = figures(CALM, (1_500.0, "db", "disk"))

    assert found == {
        "warnings that are right": (0, 1),
        "F1 of warnings": (0, 1),
        "false warnings per metric-day": (1, pytest.approx(2 * END_S / 86_400)),
    }
