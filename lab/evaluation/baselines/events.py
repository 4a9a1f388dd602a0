"""Root cause baselines that use spans, logs and changes. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Callable
from math import sqrt

import numpy as np
from msgspec.structs import replace

from engine.agents.analysis.diagnosis.diffs import words_of
from engine.observe.telemetry.history import History
from lab.evaluation.baselines.metrics import analysis_window, robust_floor
from lab.evaluation.method_types import DiagnosisAnswer, DiagnosisQuery, RankedService

Diagnose = Callable[[History, DiagnosisQuery], DiagnosisAnswer]


WARNING_WEIGHT = 0.5
"""Weight of a warning line relative to an error line. This value performed best here."""


def alert_service(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Blame the service that the alert names, or no service if there was no alert."""
    if question.page is None:
        return DiagnosisAnswer()
    return DiagnosisAnswer((RankedService(question.page.service, 1.0),), 0.5)


def spans_and_logs(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Rank services by their largest increase in span duration, call latency or error lines."""
    return _by_spans_and_lines(history, question, (0.0, 0.0, 1.0))


def spans_and_warnings(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Rank services like ``spans_and_logs``, but also count warning lines at a lower weight."""
    return _by_spans_and_lines(history, question, (0.0, WARNING_WEIGHT, 1.0))


def _by_spans_and_lines(
    history: History, question: DiagnosisQuery, weights: tuple[float, float, float]
) -> DiagnosisAnswer:
    """Rank services by spans and logs. ``weights`` has the weight of each log severity."""
    stretch = analysis_window(history, question)
    scores: dict[str, float] = defaultdict(float)
    service_series = [
        *((edge.callee, binned) for edge, binned in history.traces.gaps.items()),
        *((operation.service, binned) for operation, binned in history.traces.work.items()),
    ]
    for service, binned in service_series:
        before = [v for b in binned.between(float("-inf"), stretch.from_s) for v in b.values]
        during = [v for b in binned.between(stretch.from_s, stretch.to_s) for v in b.values]
        if len(before) < 5 or len(during) < 3:
            continue
        middle = float(np.median(before))
        spread = max(
            1.4826 * float(np.median(np.abs(np.array(before) - middle))), 0.05 * middle, 0.1
        )
        scores[service] = max(scores[service], (float(np.quantile(during, 0.75)) - middle) / spread)
    began_s = history.logs_from_s or stretch.from_s
    part = (stretch.to_s - stretch.from_s) / max(1.0, stretch.from_s - began_s)
    for key, counted in history.logs.items():
        if not weights[key.loudness]:
            continue
        usual = part * sum(b.count for b in counted.between(float("-inf"), stretch.from_s))
        came = sum(b.count for b in counted.between(stretch.from_s, stretch.to_s))
        scores[key.service] = max(
            scores[key.service], weights[key.loudness] * (came - usual) / sqrt(usual + 1.0)
        )
    if not scores:
        return robust_floor(history, question)
    ordered = sorted(scores.items(), key=lambda pair: (-pair[1], pair[0]))
    return DiagnosisAnswer(tuple(RankedService(name, score) for name, score in ordered), 0.5)


def constant(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
    """Give every service the same score, which equals random guessing."""
    return DiagnosisAnswer(
        tuple(RankedService(name, 1.0) for name in history.services), 1.0 / len(history.services)
    )


# --- changes ---------------------------------------------------------------------------------------


def _blaming(choose: Callable[[History, DiagnosisQuery], str]) -> Diagnose:
    """Build a baseline diagnosis method that blames the change selected by the given function.

    The method ranks services by how far their metrics deviate from the median.
    """

    def diagnose(history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
        ref = choose(history, question) if history.changes else None
        return replace(robust_floor(history, question), culprit_ref=ref)

    return diagnose


def _latest(history: History, question: DiagnosisQuery) -> str:
    before = [c for c in history.changes if c.kind != "commit" and c.at_s <= question.since_s]
    return before[-1].ref if before else "none"


def _by_keywords(history: History, question: DiagnosisQuery) -> str:
    """Return the change whose text shares the most words with the alert and the error logs."""
    words: Counter[str] = Counter(words_of(question.page.summary if question.page else ""))
    for key in history.logs:
        if key.loudness == 2:
            words.update(words_of(history.templates.text(key.template)))
    best, max_shared = "none", 0
    for change in history.changes:
        shared = len(
            set(words_of(f"{change.summary} {' '.join(change.files)} {change.diff}")) & words.keys()
        )
        if change.at_s <= question.since_s and shared > max_shared:
            best, max_shared = change.ref, shared
    return best


latest_deploy = _blaming(_latest)
keywords = _blaming(_by_keywords)
never = _blaming(lambda history, question: "none")
