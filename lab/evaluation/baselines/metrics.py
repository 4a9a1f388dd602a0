"""Root cause baselines that use only metrics. No I/O.

``n_sigma`` uses the largest deviation in standard deviations. ``baro`` is the robust scorer of BARO
(FSE 2024), applied in both directions. ``robust_floor`` uses medians with a relative floor.
``traversal`` and ``ranked_correlation`` are the two baselines from PetShop's repository (CLeaR
2024); they consider services in which the alerting metric is anomalous. Ties are preserved, so that
scoring uses their expected rank rather than an arbitrary order.
"""

from collections.abc import Callable

import numpy as np
from numpy.typing import NDArray

from engine.agents.analysis.diagnosis.deviation import AnalysisWindow, SplitSeries, split_series
from engine.agents.analysis.diagnosis.families import MetricCategory, family
from engine.agents.analysis.diagnosis.topology import dependencies, topology
from engine.observe.telemetry.history import History
from lab.evaluation.method_types import DiagnosisAnswer, DiagnosisQuery, RankedService

Floats = NDArray[np.float64]
DeviationScorer = Callable[[Floats, Floats], float]
"""A function that scores how far the values in a window deviate from the values before it."""

DETECTION_LAG_STEPS = 2
MIN_SAMPLES_BEFORE = 8
ANOMALOUS = 0.01
"""Maximum historical frequency of a value that counts as anomalous. It performed best here."""
ZERO_SPREAD_FACTOR = 1e6
TOP_METRICS = 3
"""Number of a service's most anomalous metrics to average. This value performed best here."""


def analysis_window(history: History, question: DiagnosisQuery) -> AnalysisWindow:
    """Return the time window that baselines analyze, the same as for the engine's diagnosis."""
    lead_s = 0.0 if question.is_fault_start else DETECTION_LAG_STEPS * history.step_s
    page = question.page
    return AnalysisWindow(question.since_s - lead_s, question.now_s, page.at_s if page else None)


def _sigmas(before: Floats, during: Floats) -> float:
    spread = float(before.std())
    return float((during - before.mean()).max()) / spread if spread > 0 else 0.0


def _interquartiles(before: Floats, during: Floats) -> float:
    low, middle, high = np.quantile(before, [0.25, 0.5, 0.75])
    spread = float(high - low)
    return abs(float(np.median(during) - middle)) / spread if spread > 0 else 0.0


def _robust(before: Floats, during: Floats) -> float:
    middle = float(np.median(before))
    spread = 1.4826 * float(np.median(np.abs(before - middle)))
    floor = max(spread, 0.05 * abs(middle), 1e-9)
    return abs(float(np.median(during)) - middle) / floor


def _largest(score: DeviationScorer) -> Callable[[History, DiagnosisQuery], DiagnosisAnswer]:
    """Build a method that ranks services by their three most anomalous metrics.

    If there is an alert, only the alerting metric is used.
    """

    def diagnose(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
        stretch = analysis_window(history, question)
        paged = question.page.metric if question.page else None
        strange: dict[str, list[float]] = {}
        for (service, metric), series in history.series.items():
            if paged is not None and metric != paged:
                continue
            each = split_series(series, *stretch)
            if len(each.before) >= MIN_SAMPLES_BEFORE and len(each.during):
                strange.setdefault(service, []).append(score(each.before, each.during))
        means = {
            name: float(np.mean(sorted(each)[-TOP_METRICS:])) for name, each in strange.items()
        }
        return _answer(means)

    return diagnose


n_sigma = _largest(_sigmas)
baro = _largest(_interquartiles)
robust_floor = _largest(_robust)


def _answer(scores: dict[str, float]) -> DiagnosisAnswer:
    ordered = sorted(scores.items(), key=lambda pair: (-pair[1], pair[0]))
    return DiagnosisAnswer(
        tuple(RankedService(name, score) for name, score in ordered), 0.5 if ordered else 0.0
    )


# --- baselines that use the call graph or correlation ---------------------------------------------


def _anomalous(
    history: History, question: DiagnosisQuery
) -> tuple[dict[str, SplitSeries], dict[str, float]]:
    """Find the services in which the metric that triggered the alert is anomalous.

    Return that metric's samples for every service, and its deviation for the anomalous services only.
    """
    assert question.page is not None
    stretch = analysis_window(history, question)
    falls = family(question.page.metric).measure is MetricCategory.AVAILABILITY
    cuts: dict[str, SplitSeries] = {}
    strange: dict[str, float] = {}
    for (service, metric), series in history.series.items():
        if metric != question.page.metric:
            continue
        each = split_series(series, *stretch)
        if len(each.before) < MIN_SAMPLES_BEFORE or not len(each.during):
            continue
        cuts[service] = each
        now = each.during[each.focus] if each.focus >= 0 else np.median(each.during)
        as_far = np.count_nonzero(each.before <= now if falls else each.before >= now)
        if (1 + as_far) / (1 + len(each.before)) <= ANOMALOUS:
            spread = float(each.before.std())
            off = abs(float(now) - float(each.before.mean()))
            strange[service] = off / spread if spread > 0 else off * ZERO_SPREAD_FACTOR
    return cuts, strange


def traversal(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Diagnose by following calls from the alerting service through anomalous services.

    The suspects are the services reached that have no anomalous callee.
    """
    if question.page is None:
        return robust_floor(history, question)
    _, strange = _anomalous(history, question)
    callees = topology(history)
    root = question.page.service
    reached, frontier = set[str](), [root] if root in strange else []
    while frontier:
        service = frontier.pop()
        reached.add(service)
        below = callees.get(service, frozenset())
        frontier += [callee for callee in below if callee in strange and callee not in reached]
    ends = {s: strange[s] for s in reached if not callees.get(s, frozenset()) & strange.keys()}
    return _answer(ends)


def ranked_correlation(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Rank the anomalous dependencies of the alerting service as root cause suspects.

    The score is how strongly the alerting metric in a dependency correlates with that in the
    alerting service.
    """
    if question.page is None:
        return robust_floor(history, question)
    cuts, strange = _anomalous(history, question)
    target = cuts.get(question.page.service)
    if target is None:
        return DiagnosisAnswer()
    scores = {}
    candidates = dependencies(topology(history), question.page.service)
    for service in strange.keys() & candidates - {question.page.service}:
        scores[service] = abs(_correlation(cuts[service].during, target.during))
    return _answer(scores)


def _correlation(one: Floats, other: Floats) -> float:
    shared = min(len(one), len(other))
    if shared < 2:
        return 0.0
    a, b = one[-shared:], other[-shared:]
    if a.std() == 0 or b.std() == 0:
        return 0.0
    return float(np.corrcoef(a, b)[0, 1])
