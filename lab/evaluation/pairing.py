"""Statistical comparison of our detection and diagnosis with baseline methods. No I/O.

Results are given per recorded system, per fault kind and for all recordings together. A measure is
a ratio of sums over recordings. Both methods are resampled with the same recordings within each
data set (paired bootstrap, Efron & Tibshirani 1993), so differences in difficulty cancel out.

If our method has several variants, each system is scored with the variant that did best on the
other systems (``lab.evaluation.folds``). The baseline is the one that did best on that same system,
which favors the baseline. The score of the best baseline from the other systems is also shown.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from lab.evaluation.folds import CrossValidationFold, folds, system_of
from lab.evaluation.ground_truth import (
    EvaluationMeasure,
    LabeledRecording,
    RatioTerm,
    ReportedResult,
    ReportedSuspect,
)

DRAWS = 4_000
SEED = 7
Floats = NDArray[np.float64]
ResultsByRecording = Mapping[str, ReportedResult]
"""The results of one method, keyed by recording ID."""
CONSTANT, CHANCE = "constant list", "chance"
POOLED = "all sets"


class PairedComparisonRow(NamedTuple):
    """One row of the comparison table: our method against the best baseline."""

    group: str
    """The recordings that the row covers: a system, one of its data sets or fault kinds, or all."""
    n: int
    own: float
    baseline: float
    name: str
    """Name of the best baseline for this system."""
    difference: float
    low: float
    high: float
    """Upper end of the 95 % interval of the difference. Positive means that our method is better."""
    constant: float | None
    chance: float | None
    elsewhere: float = np.nan
    """Score of the baseline that did best on the other systems."""
    variant: str = ""
    """Name of our variant, chosen on the other systems."""


class ComparisonGate(NamedTuple):
    """A pass/fail check of our method against the baselines, with its outcome."""

    words: str
    holds: bool


def constant_lists(cases: Sequence[LabeledRecording]) -> dict[str, ReportedResult]:
    """Build baseline results that ignore telemetry and blame the most frequent root causes.

    For each recording, services are ranked by how often they caused the faults in the same system's
    other recordings.
    """
    names = sorted({case.set_name for case in cases})
    systems = {name: system_of(name, names) for name in names}
    lines = {}
    for case in cases:
        others = Counter(
            other.truth.service
            for other in cases
            if other.truth.fault
            and systems[other.set_name] == systems[case.set_name]
            and other is not case
        )
        ranking = tuple(
            ReportedSuspect(name, count) for name, count in others.items() if name is not None
        )
        lines[case.recording.id] = ReportedResult(case.recording.id, ranking=ranking)
    return lines


def chances(cases: Sequence[LabeledRecording]) -> dict[str, ReportedResult]:
    """Build a baseline that gives all services of a recording the same score."""
    return {
        case.recording.id: ReportedResult(
            case.recording.id,
            ranking=tuple(ReportedSuspect(name, 1.0) for name in case.recording.services),
        )
        for case in cases
    }


def table(
    cases: Sequence[LabeledRecording],
    measure: EvaluationMeasure,
    own: Mapping[str, ResultsByRecording],
    baselines: Mapping[str, ResultsByRecording],
    chosen_by: EvaluationMeasure,
) -> list[PairedComparisonRow]:
    """Return the table rows that compare our method with the best baseline on one measure.

    There is a row for each recorded system, for each of its data sets and fault kinds, and for all
    systems together. The list is empty if ``measure`` applies to no recording.

    Args:
        cases: The recordings with their ground truth.
        measure: The quality measure to report.
        own: The results of each variant of our method.
        baselines: The results of each baseline.
        chosen_by: The measure by which the best variant and baseline are selected.
    """
    if not _applicable_cases(measure, cases):
        return []
    # Selection may use recordings to which ``measure`` does not apply.
    found = folds(_applicable_cases(chosen_by, cases))
    if max(len(own), len(baselines)) == 1 and found[0].is_half:
        # There is nothing to select, so all recordings can be used for scoring.
        found = [CrossValidationFold(found[0].system, found[0].judged + found[0].chosen_on, ())]
    pick = _SelectedResults(measure, baselines, _trivial_baselines(cases), {}, {}, {}, {}, {})
    for fold in found:
        pick.choose(fold, own, chosen_by)
    judged = (
        fold._replace(judged=tuple(_applicable_cases(measure, fold.judged))) for fold in found
    )
    found = [fold for fold in judged if fold.judged]
    rows = []
    for fold in found:
        name = f"{fold.system}, one half" if fold.is_half else fold.system
        rows.append(pick.row(name, fold.judged))
        sets: dict[str, list[LabeledRecording]] = defaultdict(list)
        kinds: dict[str, list[LabeledRecording]] = defaultdict(list)
        for case in fold.judged:
            sets[case.set_name].append(case)
            kinds[case.kind].append(case)
        for parts in (sets, kinds):
            if len(parts) > 1:
                rows += [pick.row(f"{name} / {part}", parts[part]) for part in sorted(parts)]
    if len(found) > 1:
        rows.append(pick.row(POOLED, [case for fold in found for case in fold.judged]))
    return rows


def _trivial_baselines(cases: Sequence[LabeledRecording]) -> dict[str, ResultsByRecording]:
    return {CONSTANT: constant_lists(cases), CHANCE: chances(cases)}


def gates(measure: EvaluationMeasure, rows: Sequence[PairedComparisonRow]) -> list[ComparisonGate]:
    """Return the pass/fail checks of our method against the baselines for one quality measure.

    Our method must not be significantly worse on any recorded system. For a primary measure, it
    must also be significantly better over all systems together.
    """
    sets = [row for row in rows if "/" not in row.group and row.group != POOLED]
    pooled = [row for row in rows if row.group == POOLED] or sets
    found = [
        ComparisonGate(f"{measure.name}: better, {row.group}", row.low > 0.0)
        for row in pooled
        if measure.leads
    ]
    worse = [row.group for row in sets if row.high < 0.0]
    words = f"{measure.name}: not worse on any set" + (
        f" (worse on {', '.join(worse)})" if worse else ""
    )
    return [*found, ComparisonGate(words, not worse)]


def _applicable_cases(
    measure: EvaluationMeasure, cases: Sequence[LabeledRecording]
) -> list[LabeledRecording]:
    """Return the recordings to which ``measure`` applies."""
    return [case for case in cases if measure.part(case, None) is not None]


def _ratio(parts: Sequence[RatioTerm]) -> float:
    below = sum(part.below for part in parts)
    return sum(part.above for part in parts) / below if below else 0.0


def _parts(
    cases: Sequence[LabeledRecording], measure: EvaluationMeasure, lines: ResultsByRecording
) -> list[RatioTerm]:
    parts = (measure.part(case, lines.get(case.recording.id)) for case in cases)
    return [part for part in parts if part is not None]


def _best(
    cases: Sequence[LabeledRecording],
    measure: EvaluationMeasure,
    methods: Mapping[str, ResultsByRecording],
) -> str:
    """Return the name of the method that does best on ``cases``."""
    return max(
        methods, key=lambda name: measure.sign * _ratio(_parts(cases, measure, methods[name]))
    )


class _SelectedResults(NamedTuple):
    """For each recording, the results of the best baseline and of the chosen variant of our method."""

    measure: EvaluationMeasure
    baselines: Mapping[str, ResultsByRecording]
    beside: Mapping[str, ResultsByRecording]
    own: dict[str, ReportedResult]
    baseline: dict[str, ReportedResult]
    elsewhere: dict[str, ReportedResult]
    names: dict[str, str]
    """Name of the selected baseline for each recording."""
    variants: dict[str, str]
    """Name of our selected variant for each recording."""

    def choose(
        self,
        fold: CrossValidationFold,
        own: Mapping[str, ResultsByRecording],
        chosen_by: EvaluationMeasure,
    ) -> None:
        """Select the best baseline and the best variant of our method for a cross-validation fold.

        Our variant is chosen only on the fold's tuning recordings, not on those that it is scored on.
        """
        baseline = _best(fold.judged, chosen_by, self.baselines)
        variant = _best(fold.chosen_on, chosen_by, own)
        chosen = (
            (self.own, own[variant]),
            (self.baseline, self.baselines[baseline]),
            (self.elsewhere, self.baselines[_best(fold.chosen_on, chosen_by, self.baselines)]),
        )
        for name in (case.recording.id for case in fold.judged):
            self.names[name], self.variants[name] = baseline, variant
            for kept, lines in chosen:
                if name in lines:
                    kept[name] = lines[name]

    def row(self, group: str, cases: Sequence[LabeledRecording]) -> PairedComparisonRow:
        """Return the table row that compares our method with the best baseline on ``cases``."""
        measure = self.measure
        own = _parts(cases, measure, self.own)
        baseline = _parts(cases, measure, self.baseline)
        low, high = _interval(own, baseline, [case.set_name for case in cases])
        is_ranked = measure.name[:2] in ("AC", "Av")
        floors = {
            name: _ratio(_parts(cases, measure, lines)) if is_ranked else None
            for name, lines in self.beside.items()
        }
        if measure.sign < 0:
            low, high = -high, -low
        return PairedComparisonRow(
            group,
            len(cases),
            _ratio(own),
            _ratio(baseline),
            _join_names(self.names, cases),
            measure.sign * (_ratio(own) - _ratio(baseline)),
            low,
            high,
            floors[CONSTANT],
            floors[CHANCE],
            _ratio(_parts(cases, measure, self.elsewhere)),
            _join_names(self.variants, cases),
        )


def _join_names(names: Mapping[str, str], cases: Sequence[LabeledRecording]) -> str:
    return " + ".join(dict.fromkeys(names[case.recording.id] for case in cases))


def _interval(
    own: Sequence[RatioTerm], other: Sequence[RatioTerm], strata: Sequence[str]
) -> tuple[float, float]:
    """Return the 95 % confidence interval of the difference between two methods' scores.

    It uses a paired bootstrap that resamples the recordings within each data set.
    """
    rng = np.random.default_rng(SEED)
    sums = np.zeros((4, DRAWS))
    columns = np.array([[*a, *b] for a, b in zip(own, other, strict=True)])
    names = np.array(strata)
    for name in dict.fromkeys(strata):
        of_stratum = columns[names == name]
        drawn = rng.integers(0, len(of_stratum), (DRAWS, len(of_stratum)))
        sums += of_stratum[drawn].sum(axis=1).T
    with np.errstate(invalid="ignore", divide="ignore"):
        off = np.nan_to_num(sums[0] / sums[1]) - np.nan_to_num(sums[2] / sums[3])
    low, high = np.quantile(off, [0.025, 0.975])
    return float(low), float(high)
