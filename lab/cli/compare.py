"""``lab compare``: score the results of ``lab evaluate`` against the true causes.

Our method is compared with baselines. Its variant is chosen without looking at the recorded system
that is being scored.
"""

import argparse
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from engine.cli import CommandError
from engine.core.codec import Malformed
from lab.evaluation import ground_truth, nab_score, single_series, strengths, warning_measures
from lab.evaluation.calibration import HIGH_CONFIDENCE, calibration
from lab.evaluation.pairing import (
    ComparisonGate,
    PairedComparisonRow,
    ResultsByRecording,
    gates,
    table,
)
from lab.harness.table import format_table

CHOSEN = (
    "Leave one system out: each system is scored with our variant that does best on the "
    "other systems.\n"
    "Its name is shown next to the score. Sets with the same prefix (shop, shop-busy) are "
    "one system.\n"
    "With only one system, half of its recordings choose the variant and the other half are "
    "scored."
)
NOT_CHOSEN = (
    "Only one variant of our method was given, so nothing is held out. These scores are not "
    "an\n"
    "independent test of anything that was tuned on these recordings."
)
BASELINES = (
    "Each system's best baseline is chosen after seeing its results, which favours the "
    "baseline. The\n"
    "score of the baseline that does best on the other systems is shown next to it."
)


MEASURES = {**ground_truth.MEASURES, "warnings": warning_measures.MEASURES}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments to ``parser``."""
    parser.add_argument(
        "directory",
        type=Path,
        metavar="DIR",
        help="read the recorded incidents, each labelled with its true cause, from this directory",
    )
    parser.add_argument(
        "--own",
        type=Path,
        nargs="+",
        required=True,
        metavar="FILE",
        help="score these result files from 'lab evaluate'; among several files, "
        "cross-validation picks the best (required)",
    )
    parser.add_argument(
        "--with",
        dest="baselines",
        type=Path,
        nargs="+",
        required=True,
        metavar="FILE",
        help="compare with these result files of other methods, from 'lab evaluate --method' "
        "(required)",
    )
    parser.add_argument(
        "--for",
        dest="purpose",
        choices=MEASURES,
        default="cause",
        help="choose the task to score: 'cause' for diagnosis, 'detection' for detection and "
        "diagnosis, or 'warnings' for forecasts that a resource runs out (default: "
        "cause)",
    )
    parser.add_argument(
        "--anomalies",
        type=Path,
        metavar="FILE",
        help="tune the alarm threshold on these result files from 'lab evaluate --method "
        "anomalies'; needs --for detection",
    )


def run(args: argparse.Namespace) -> int:
    """Print the comparison with the baselines, and the pass/fail checks. Return 1 if a check fails.

    Raises:
        CommandError: A file cannot be read, or there is nothing to compare.
    """
    if args.anomalies is not None and args.purpose != "detection":
        raise CommandError(
            "--anomalies applies only to detection: add --for detection", exit_code=2
        )
    try:
        cases = ground_truth.read(args.directory)
        own = {str(path): ground_truth.read_lines(path) for path in args.own}
        baselines = {path.stem: ground_truth.read_lines(path) for path in args.baselines}
        anomaly_results = (
            ground_truth.read_lines(args.anomalies) if args.anomalies is not None else None
        )
    except Malformed as error:
        raise CommandError(str(error)) from None
    given = own if anomaly_results is None else own | {str(args.anomalies): anomaly_results}
    answered = [
        case for case in cases if all(case.recording.id in lines for lines in given.values())
    ]
    named = " and ".join(given)
    if not answered:
        raise CommandError(
            f"{named}: no result matches a recording in {args.directory} that has a truth file"
        )
    if len(answered) < len(cases):
        left_out = len(cases) - len(answered)
        print(f"skipped {left_out} recordings that have no result in {named}", file=sys.stderr)
    of_alarms = (
        own
        if anomaly_results is None
        else strengths.results_by_threshold(answered, anomaly_results)
    )
    print(CHOSEN if max(len(own), len(of_alarms)) > 1 else NOT_CHOSEN)
    print(BASELINES)
    found: list[ComparisonGate] = []
    measures = MEASURES[args.purpose]
    leading = next(measure for measure in measures if measure.leads)
    for measure in measures:
        chosen_by = leading if measure.is_one_sided else measure
        variants = of_alarms if chosen_by is leading else own
        rows = table(answered, measure, variants, baselines, chosen_by)
        if rows:
            _print(measure, rows, names_variant=len(variants) > 1)
            found += gates(measure, rows)
    if args.purpose == "detection":
        _print_single_series(answered, own | baselines)
        _print_nab_scores(answered, own, baselines)
    elif args.purpose == "cause":
        for name, lines in own.items():
            _print_calibration(answered, name if len(own) > 1 else "own", lines)
    return _print_gates(found)


def _print_gates(found: Sequence[ComparisonGate]) -> int:
    """Print the outcome of each pass/fail check of the comparison. Return 1 if any fails."""
    for gate in found:
        print(f"{'holds' if gate.holds else 'DOES NOT HOLD'}: {gate.words}")
    return int(not all(gate.holds for gate in found))


def _print(
    measure: ground_truth.EvaluationMeasure,
    rows: Sequence[PairedComparisonRow],
    *,
    names_variant: bool,
) -> None:
    more = "more" if measure.sign > 0 else "less"
    table: list[Sequence[str]] = [
        (
            *(f"{measure.name} ({more} is better)", "n", "own", "best baseline"),
            *("better by [95 %]", "baseline chosen elsewhere", "constant list", "chance"),
        )
    ]
    for row in rows:
        variant = f" {Path(row.variant).name}" if names_variant else ""
        own, baseline = f"{row.own:.2f}{variant}", f"{row.baseline:.2f} {row.name}"
        interval = f"{row.difference:+.2f} [{row.low:+.2f}, {row.high:+.2f}]"
        others = map(_figure, (row.elsewhere, row.constant, row.chance))
        table.append((row.group, str(row.n), own, baseline, interval, *others))
    _print_table(table)


def _print_table(rows: Sequence[Sequence[str]]) -> None:
    print("", *format_table(rows, markdown=True), "", sep="\n")


def _print_calibration(
    cases: Sequence[ground_truth.LabeledRecording], name: str, lines: ResultsByRecording
) -> None:
    """Print, for each recorded system, how often the high-confidence diagnoses were right.

    The table shows this for the reported confidence, and for a confidence that was calibrated on
    the other systems.
    """
    rows, fit = calibration(cases, lines)
    if not rows:
        return
    sure = f"{HIGH_CONFIDENCE:.1f}".lstrip("0")
    table: list[Sequence[str]] = [
        (
            *(f"{name}: top diagnosis", "answers", "right"),
            *(f"confidence {sure} or more", "right of these"),
            *(f"{sure} or more, calibrated on the other systems", "right of these"),
        )
    ]
    for row in rows:
        counts = (
            row.answers,
            row.right,
            row.confident,
            row.confident_right,
            row.fitted,
            row.fitted_right,
        )
        table.append((row.system, *(f"{count:.0f}" for count in counts)))
    _print_table(table)
    print(f"Calibrated on all systems: log odds × {fit.slope:.2f} {fit.intercept:+.2f}\n")


def _figure(value: float | None, digits: int = 2) -> str:
    return "–" if value is None else f"{value:.{digits}f}"


def _print_single_series(
    cases: Sequence[ground_truth.LabeledRecording], methods: Mapping[str, ResultsByRecording]
) -> None:
    """Print each detection method's false alarm rate on the recordings that have a single metric.

    The rate is per metric and day, at several fixed recall levels.
    """
    rows = []
    for name, lines in methods.items():
        found = [single_series.series_of(case, lines.get(case.recording.id)) for case in cases]
        series = [each for each in found if each is not None]
        if any(each.windows for each in series):
            rates = (_figure(_rate(series, recall)) for recall in single_series.RECALLS)
            rows.append((name, *rates))
    if rows:
        recalls = (f"recall {recall:.0%}" for recall in single_series.RECALLS)
        _print_table([("false alarms per metric-day, single series", *recalls), *rows])


def _print_nab_scores(
    cases: Sequence[ground_truth.LabeledRecording],
    own: Mapping[str, ResultsByRecording],
    baselines: Mapping[str, ResultsByRecording],
) -> None:
    """Print Numenta Anomaly Benchmark (NAB) scores for the recordings that have a single metric.

    Each score is shown twice: with the threshold tuned on all series, and tuned only on the other
    kinds of series.
    """
    judges = {"own": list(own.values())} | {name: [lines] for name, lines in baselines.items()}
    rows = []
    for name, variants in judges.items():
        series = [single_series.by_kind(cases, lines) for lines in variants]
        # A variant that skipped some series cannot be compared with the others.
        counts = [sum(map(len, each.values())) for each in series]
        series = [each for each, count in zip(series, counts, strict=True) if count == max(counts)]
        if any(each.windows for kind in series[0].values() for each in kind):
            cells = [name]
            for profile in nab_score.PROFILES:
                score = nab_score.compute_nab_score(series, profile)
                cells += (_figure(score.in_sample, 1), _figure(score.left_out, 1))
            rows.append(cells)
    if not rows:
        return
    headings = ["NAB score, single series"]
    for profile in nab_score.PROFILES:
        headings += (profile.name, "held out")
    print(
        'The threshold and variant are tuned on all series. For "held out", they are tuned '
        "on the other kinds of series."
    )
    _print_table([headings, *rows])


def _rate(series: Sequence[single_series.ScoredSeries], recall: float) -> float:
    threshold = single_series.threshold_for(series, recall)
    counted = [single_series.false_alarms(each, threshold) for each in series]
    days = sum(days for _, days in counted)
    return sum(count for count, _ in counted) / days if days else 0.0
