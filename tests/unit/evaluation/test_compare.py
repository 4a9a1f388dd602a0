"""Scoring results against the ground truth: correctness, paired intervals, gates and the command."""

import json
from pathlib import Path

import numpy as np
import pytest
from msgspec.structs import replace

from engine.core.codec import Malformed
from lab.evaluation import ground_truth, single_series
from lab.evaluation.calibration import calibration, fit_platt_scaling
from lab.evaluation.folds import folds, system_of
from lab.evaluation.ground_truth import (
    LabeledRecording,
    ReportedAlarm,
    ReportedResult,
    ReportedSuspect,
)
from lab.evaluation.pairing import POOLED, PairedComparisonRow, gates, table
from main import main
from tests.recordings import write_recording

FAULTS, CALM = 12, 4
START_S = 1_800.0


def written(directory: Path) -> list[LabeledRecording]:
    """Write two sets of faults in ``b``, and recordings without faults."""
    for name in ("one", "two"):
        (directory / name / "truth").mkdir(parents=True)
        for index in range(FAULTS + CALM):
            key = f"{name}-{index}"
            write_recording(directory / name / key)
            is_fault = index < FAULTS
            truth: dict[str, object] = {"fault": is_fault, "kind": "odd" if index % 2 else "even"}
            truth |= {"start": START_S, "service": "b"} if is_fault else {}
            (directory / name / "truth" / f"{key}.json").write_text(json.dumps(truth))
    return ground_truth.read(directory)


def lines(
    cases: list[LabeledRecording], first: str, alarm_s: float | None
) -> dict[str, ReportedResult]:
    """Return the same result for every fault, and empty results for calm recordings."""
    results = {}
    for case in cases:
        ranking = (
            (ReportedSuspect(first, 2.0), ReportedSuspect("c", 1.0)) if case.truth.fault else ()
        )
        alarms = (ReportedAlarm(alarm_s),) if alarm_s is not None and case.truth.fault else ()
        results[case.recording.id] = ReportedResult(case.recording.id, alarms, ranking)
    return results


def measured(
    name: str, purpose: str, results: dict[str, ReportedResult], cases: list[LabeledRecording]
) -> list[PairedComparisonRow]:
    (measure,) = [each for each in ground_truth.MEASURES[purpose] if each.name == name]
    return table(
        cases, measure, {"own": results}, {"other": lines(cases, "a", START_S - 900.0)}, measure
    )


def test_equal_scores_count_with_their_expected_rank() -> None:
    ranking = [ReportedSuspect("a", 1.0), ReportedSuspect("b", 1.0), ReportedSuspect("c", 0.5)]

    assert ground_truth.top_k_probabilities(ranking, "b") == [0.5, 1.0, 1.0, 1.0, 1.0]
    assert ground_truth.top_k_probabilities(ranking, "c")[:3] == [0.0, 0.0, 1.0]
    assert ground_truth.top_k_probabilities(ranking, "stranger") == [0.0] * 5


def test_an_always_correct_method_wins_by_the_full_margin_in_every_group(tmp_path: Path) -> None:
    cases = written(tmp_path)
    rows = measured("AC@1", "cause", lines(cases, "b", None), cases)

    assert [row.group for row in rows] == [
        "one", "one / even", "one / odd", "two", "two / even", "two / odd", POOLED,
    ]  # fmt: skip
    assert {(row.own, row.baseline, row.low, row.high) for row in rows} == {(1.0, 0.0, 1.0, 1.0)}
    assert all(row.chance == pytest.approx(1 / 3) for row in rows)
    # All other faults in a set are also in ``b``, so a constant ranking is always right.
    assert all(row.constant == 1.0 for row in rows)
    (measure, *_) = ground_truth.MEASURES["cause"]
    assert [gate.holds for gate in gates(measure, rows)] == [True, True]


def test_equal_methods_have_an_interval_of_zero(tmp_path: Path) -> None:
    cases = written(tmp_path)
    rows = measured("AC@1", "cause", lines(cases, "a", None), cases)

    assert {(row.difference, row.low, row.high) for row in rows} == {(0.0, 0.0, 0.0)}
    (measure, *_) = ground_truth.MEASURES["cause"]
    assert [gate.holds for gate in gates(measure, rows)] == [False, True]


def test_timely_alarms_count_as_hits_and_others_as_errors(
    tmp_path: Path,
) -> None:
    cases = written(tmp_path)
    results = lines(cases, "b", START_S + 200.0)

    assert measured("detected", "detection", results, cases)[-1].own == 1.0
    assert measured("event F1", "detection", results, cases)[-1].own == 1.0
    false = measured("false alarms per service-day", "detection", results, cases)[-1]
    assert false.own == 0.0
    assert false.baseline > 5.0
    assert false.low > 0.0
    assert measured("left quiet", "detection", results, cases)[-1].own == 1.0


def test_false_alarms_of_a_lone_series_are_counted_at_the_same_recall() -> None:
    scores = np.zeros(1_000)
    scores[500], scores[800], scores[[300, 302, 900]] = 3.0, 2.0, 2.5
    series = single_series.ScoredSeries(300.0, scores, ((490, 510), (790, 810)))

    assert single_series.threshold_for([series], 0.5) == 3.0
    assert single_series.threshold_for([series], 1.0) == 2.0
    assert single_series.false_alarms(series, 3.0)[0] == 0
    count, days = single_series.false_alarms(series, 2.0)
    assert count == 3
    assert days == pytest.approx((1_000 - 150 - 42) * 300.0 / 86_400)


def store(path: Path, results: dict[str, ReportedResult]) -> Path:
    rows = [
        {
            "recording": name,
            "ranking": [{"service": r.service, "score": r.score} for r in s.ranking],
        }
        for name, s in results.items()
    ]
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return path


def test_the_command_prints_the_table_and_fails_where_a_gate_does(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cases = written(tmp_path)
    right = store(tmp_path / "right.jsonl", lines(cases, "b", None))
    wrong = store(tmp_path / "wrong.jsonl", lines(cases, "a", None))

    assert main(["lab", "compare", str(tmp_path), "--own", str(right), "--with", str(wrong)]) == 0
    output = capsys.readouterr().out
    assert (
        "| all sets | 24 | 1.00 | 0.00 wrong | +1.00 [+1.00, +1.00] | 0.00 | 1.00 | 0.33 |"
        in output
    )
    assert "holds: AC@1: better, all sets" in output
    assert main(["lab", "compare", str(tmp_path), "--own", str(wrong), "--with", str(right)]) == 1
    assert (
        "DOES NOT HOLD: AC@1: not worse on any set (worse on one, two)" in capsys.readouterr().out
    )


def test_the_command_scores_lone_series_in_sample_and_left_out(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    scores = {"odd": [0.0] * 50 + [9.0] + [0.0] * 49, "even": [0.0] * 50 + [2.0] + [0.0] * 49}
    json_lines = []
    for case in written(tmp_path / "sets"):
        path = tmp_path / "sets" / case.set_name / "truth" / f"{case.recording.id}.json"
        rows = [[50, 59]] if case.truth.fault else []
        path.write_text(json.dumps(json.loads(path.read_text()) | {"rows": rows}))
        case_scores = scores.get(case.kind, [0.0] * 100)
        json_lines.append(
            json.dumps({"recording": case.recording.id, "scores": case_scores}) + "\n"
        )
    own = tmp_path / "own.jsonl"
    own.write_text("".join(json_lines))

    sets = str(tmp_path / "sets")
    main(["lab", "compare", sets, "--own", str(own), "--with", str(own), "--for", "detection"])

    # The even series' threshold finds the odd ones, but not the other way round.
    assert "| own | 100.0 | 50.0 | 100.0 | 50.0 | 100.0 | 50.0 |" in capsys.readouterr().out


def test_the_anomaly_threshold_is_chosen_on_the_other_systems(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cases = written(tmp_path / "sets")
    json_lines = []
    for case in cases:
        # In one system only strong anomalies are real. In the other, weak ones are too.
        is_one = case.set_name == "one"
        alarms = [{"t": 900.0, "service": "a", "score": 1.15 if is_one else 0.1}]
        if case.truth.fault:
            alarms.append({"t": START_S + 60.0, "service": "b", "score": 1.3 if is_one else 1.05})
        json_lines.append(json.dumps({"recording": case.recording.id, "alarms": alarms}) + "\n")
    path = tmp_path / "signs.jsonl"
    path.write_text("".join(json_lines))
    never = store(tmp_path / "never.jsonl", lines(cases, "b", None))
    command = ["lab", "compare", str(tmp_path / "sets"), "--own", str(never), "--with", str(never)]

    main([*command, "--anomalies", str(path), "--for", "detection"])

    rows = capsys.readouterr().out.splitlines()
    detected, _, f1, *_ = [row for row in rows if row.startswith("| two | ")]
    # The first system's threshold misses all faults of the second, because the first is noisy.
    assert detected.startswith(f"| two | {FAULTS} | 0.00 anomaly threshold 1.25 |")
    assert f1.startswith(f"| two | {FAULTS + CALM} | 0.00 anomaly threshold 1.25 |")
    (quiet,) = [row for row in rows if row.startswith(f"| one | {CALM} | ")]
    assert quiet.startswith(f"| one | {CALM} | 0.00 anomaly threshold 1 |")

    assert main([*command, "--anomalies", str(path)]) == 2
    assert "--for detection" in capsys.readouterr().err


@pytest.mark.parametrize("text", ["{", "[]", '{"recording": 3}'])
def test_invalid_results_give_one_clear_error(tmp_path: Path, text: str) -> None:
    path = tmp_path / "bad.jsonl"
    path.write_text(text)

    with pytest.raises(Malformed, match=r"bad\.jsonl"):
        ground_truth.read_lines(path)


def test_sets_that_begin_alike_are_one_system() -> None:
    names = ["shop", "shop-busy", "shopping", "bank-old"]

    assert [system_of(name, names) for name in names] == ["shop", "shop", "shopping", "bank-old"]


def test_ours_is_chosen_on_the_other_systems_and_the_baseline_in_hindsight(tmp_path: Path) -> None:
    cases = written(tmp_path)
    right, wrong = lines(cases, "b", None), lines(cases, "a", None)
    # Each of the two methods is right on only one system.
    both = {
        only: {name: (right if name.startswith(only) else wrong)[name] for name in right}
        for only in ("one", "two")
    }
    (measure, *_) = ground_truth.MEASURES["cause"]

    rows = {row.group: row for row in table(cases, measure, both, both, measure)}

    assert (rows["one"].own, rows["one"].elsewhere) == (0.0, 0.0)
    assert (rows["one"].name, rows["one"].baseline) == ("one", 1.0)
    assert (rows[POOLED].own, rows[POOLED].baseline) == (0.0, 1.0)


def test_of_one_system_one_half_chooses_and_the_other_judges(tmp_path: Path) -> None:
    cases = [case for case in written(tmp_path) if case.set_name == "one"]
    (fold,) = folds(cases)

    assert fold.is_half
    assert len(fold.judged) == len(fold.chosen_on) == len(cases) // 2
    assert {case.recording.id for case in (*fold.judged, *fold.chosen_on)} == {
        case.recording.id for case in cases
    }
    (measure, *_) = ground_truth.MEASURES["cause"]
    results = lines(cases, "b", None)
    rows = table(cases, measure, {"x": results, "y": results}, {"other": results}, measure)
    assert rows[0].group == "one, one half"
    assert rows[0].n < FAULTS


def test_confidence_is_fitted_on_the_other_systems(tmp_path: Path) -> None:
    cases = written(tmp_path)
    # Always confident, but right on only one system.
    right, wrong = lines(cases, "b", None), lines(cases, "a", None)
    results = {
        name: replace((right if name.startswith("one") else wrong)[name], confidence=0.9)
        for name in right
    }

    rows, fit = calibration(cases, results)

    one, two = rows
    assert (one.system, one.confident, one.confident_right, one.fitted) == (
        "one",
        FAULTS,
        FAULTS,
        0,
    )
    assert (two.system, two.confident, two.confident_right, two.fitted) == (
        "two",
        FAULTS,
        0,
        FAULTS,
    )
    assert fit.of(0.9) == pytest.approx(0.5, abs=0.02)


def test_a_fit_learns_what_confidence_is_worth() -> None:
    samples = [(0.9, 1.0)] * 50 + [(0.9, 0.0)] * 50 + [(0.6, 1.0)] * 20 + [(0.6, 0.0)] * 80

    fit = fit_platt_scaling(samples)

    assert fit.of(0.9) == pytest.approx(0.5, abs=0.02)
    assert fit.of(0.6) == pytest.approx(0.2, abs=0.02)
    assert fit_platt_scaling([]).of(0.7) == pytest.approx(0.7)
