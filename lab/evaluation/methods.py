"""The evaluation methods by name: the engine's own and the baselines."""

from collections.abc import Sequence
from functools import partial

from engine.analysis.diagnosis.ranking import EVEN_WEIGHT
from engine.telemetry.recording import Recording, Told
from lab.evaluation.anomalies import Signs, undiagnosed
from lab.evaluation.baselines import detectors, events, metrics
from lab.evaluation.degraded_agents import Council
from lab.evaluation.method_types import (
    Alarm,
    Diagnose,
    Forecast,
    Method,
)
from lab.evaluation.own_detector import own_diagnosis, watch


class Unwatched:
    """A detector that never raises an alarm or forecast, for methods that only diagnose."""

    scores: Sequence[float] = ()

    def advance(self, now_s: float, points: Sequence[Told]) -> Sequence[Alarm | Forecast]:
        """Ignore the records and report nothing."""
        return ()


def unwatched(recording: Recording) -> Unwatched:
    """Return a detector that never reports anything."""
    return Unwatched()


OWN = Method("own", "the engine's own senses", watch, own_diagnosis)
_EVEN = Method(
    "own-even",
    "their diagnosis, where every kind of evidence weighs as much as any other",
    unwatched,
    partial(own_diagnosis, weights=EVEN_WEIGHT),
)
_SIGNS = Method("signs", "all that they take for a sign of trouble", Signs, undiagnosed)


def _baseline(name: str, summary: str, diagnose: Diagnose) -> Method:
    """Build a method that diagnoses but does not detect."""
    return Method(name, summary, unwatched, diagnose)


_BASELINES = (
    _baseline("chance", "every service alike", events.constant),
    _baseline("n-sigma", "largest deviation in standard deviations", metrics.n_sigma),
    _baseline("baro-two-sided", "BARO's robust scorer, both ways", metrics.baro),
    _baseline("robust-floor", "robust deviation with a relative floor", metrics.robust_floor),
    _baseline("anomaly-traversal", "deepest anomalous along the call graph", metrics.traversal),
    _baseline(
        "ranked-correlation",
        "anomalous services by correlation with what was paged",
        metrics.ranked_correlation,
    ),
    _baseline("spans-logs", "span times and error lines against before", events.spans_and_logs),
    _baseline("spans-warnings", "the same, where warnings count half", events.spans_and_warnings),
    _baseline("alert-service", "names whoever was paged", events.alert_service),
    _baseline("latest-deploy", "blames the last deployment", events.latest_deploy),
    _baseline("keywords", "blames the change that shares most words", events.keywords),
    _baseline("always-none", "blames no change", events.never),
)
_COUNCIL = (
    Method(
        "council",
        "five agents with degraded windows of their own, merged",
        Council,
        own_diagnosis,
    ),
    Method(
        "council-traitor",
        "the same, one of them lying as well as one can",
        partial(Council, traitors=1),
        own_diagnosis,
    ),
)
_WATCHES = (
    Method("ewma-z", "deviation from a moving average", detectors.EwmaZ, metrics.robust_floor),
    Method(
        "ewma-z-160-2",
        "the same, over 160: tuned on Nezha Online-Boutique",
        partial(detectors.EwmaZ, least_z=160.0),
        metrics.robust_floor,
    ),
    Method(
        "ewma-z-20-4",
        "the same, four metrics over 20: tuned on Nezha Train-Ticket",
        partial(detectors.EwmaZ, least_z=20.0, least_metrics=4),
        metrics.robust_floor,
    ),
    Method(
        "spans-logs-z",
        "span times and error lines, tuned on Nezha Train-Ticket",
        detectors.SpansLogsZ,
        events.spans_and_logs,
    ),
    Method("predict-linear", "a straight line to the limit", detectors.PredictLinear, events.never),
)
METHODS = {
    method.name: method for method in (OWN, _EVEN, _SIGNS, *_BASELINES, *_WATCHES, *_COUNCIL)
}
