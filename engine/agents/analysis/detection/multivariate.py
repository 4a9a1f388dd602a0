"""Multivariate detection of services whose metrics leave their baseline and stay out. No I/O.

Each step scores one row of all signals, vectorised:

- A signal is compared with the median of its last hour of steps. The scale is linear near zero and
  logarithmic beyond (inverse hyperbolic sine, Burbidge et al. 1988), so a fiftyfold increase scores
  the same in any unit.
- The spread comes from the inner 80 % of values, so an earlier incident does not hide a new one. It
  is pooled over all signals of the same metric, so a short history is enough (Efron & Morris 1975).
- A signal's score is the likelihood ratio of two heavy-tailed distributions (Student's t, two
  degrees of freedom): the baseline and one ten times as wide.
- Latency, failures, resource usage and traffic are separate evidence about a service. The highest
  score counts in full; the others count with a penalty.
- The score of a step is capped and accumulated (CUSUM, Page 1954). A single extreme step is
  ignored, however many signals it affects, and a lasting deviation is reported.

Latency, failures and resource usage count when they rise, availability and traffic when they fall,
and everything else in both directions. More traffic is not a fault; any damage shows in other
metrics.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from engine.agents.analysis.detection.bursts import MAX_NATS_PER_BIN
from engine.agents.analysis.detection.persistence import MIN_OBSERVATIONS
from engine.agents.analysis.detection.row_assembly import Signal
from engine.agents.analysis.diagnosis.families import (
    MetricAttribution,
    MetricAttributor,
    MetricCategory,
)
from engine.core.stats.sample import NORMAL_MAD, is_sample

Floats = NDArray[np.float64]

BASELINE_STEPS = 60
"""Number of past steps that form the baseline."""
WARM_UP_STEPS = 32
"""Number of steps before outliers are reported. Scoring starts after ``LEARNING_STEPS`` steps."""
LEARNING_STEPS = 24
BASELINE_DELAY_STEPS = 3
"""Number of most recent steps that are scored but excluded from the baseline."""
LINEAR_SHARE, LINEAR_RANGE = 0.1, 0.02
"""Fractions of the median and of the typical magnitude below which the scale is linear."""
MIN_SPREAD = 0.2
"""Minimum spread on the transformed scale, so that a change of 20 % is not an anomaly."""
POOLED_WEIGHT = 0.5
"""Weight with which the pooled variance of a metric is added to each signal's own variance."""
INNER_SHARE = 0.8
_NORMAL_INNER = 1.2816
FAULT_SPREAD_FACTOR = 10.0
"""Assumed spread of a failing service's values, as a multiple of the baseline spread."""
MAX_DECREASE_PER_STEP = 4.0
EXTRA_MEASURE_PENALTY = float(np.log(2.0))
"""Penalty, in nats, for each further type of measure: a fault shows in one half of the time."""
DEPENDENCE_EXPONENT = 1.0 / 3.0
"""A service's signals are correlated: ``n`` signals count as ``n ** DEPENDENCE`` independent tests."""
MAX_NATS = 40.0
_TINY = 1e-300


@dataclass(frozen=True, slots=True)
class ServiceOutlier:
    """A service whose metrics currently deviate from their baseline."""

    service: str
    metric: str
    """The service's metric that currently deviates most."""
    nats: float
    """Anomaly score from 0 to 40: the log-likelihood ratio of "failing" against the baseline."""
    steps: int
    """Number of steps since the anomaly began (CUSUM estimate)."""


class MultivariateDetector:
    """Anomaly detector over all metrics of a system. Call ``step`` once per sampling interval.

    ``calls`` lists the known (caller, callee) pairs. They decide which service a metric about a
    call is attributed to.
    """

    def __init__(self, services: Sequence[str], calls: Iterable[tuple[str, str]] = ()) -> None:
        self._services: tuple[str, ...] = ()
        self._signals: dict[Signal, int] = {}
        self._values: Floats = np.full((BASELINE_STEPS + BASELINE_DELAY_STEPS, 0), np.nan)
        self._nats: Floats = np.zeros(0)
        self._lasted: NDArray[np.int64] = np.zeros(0, dtype=np.int64)
        self.steps = 0
        self.follow(services, calls)

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Monitor the given services from now on. Those that remain keep their baselines and scores."""
        nats = dict(zip(self._services, self._nats.tolist(), strict=True))
        lasted = dict(zip(self._services, self._lasted.tolist(), strict=True))
        self._services = tuple(services)
        self._service_indexes = {name: index for index, name in enumerate(self._services)}
        self._nats = np.array([nats.get(it, 0.0) for it in services], dtype=np.float64)
        self._lasted = np.array([lasted.get(it, 0) for it in services], dtype=np.int64)
        callees: dict[str, set[str]] = {}
        for caller, callee in calls:
            callees.setdefault(caller, set()).add(callee)
        self._views = MetricAttributor(
            services, {name: frozenset(below) for name, below in callees.items()}
        )
        kept = {
            it: column for it, column in self._signals.items() if it[0] in self._service_indexes
        }
        past = self._values[:, list(kept.values())]
        self._signals, self._values = {}, self._values[:, :0]
        self._names: list[str] = []
        self._seen: list[MetricAttribution] = []
        self._families: dict[str, int] = {}
        self._present_mask = np.zeros(0, dtype=bool)
        """Mask of the signals that were present in the latest row."""
        self._meet(list(kept))
        self._values[:] = past

    def step(self, row: Mapping[Signal, float]) -> list[ServiceOutlier]:
        """Score the metric samples of one interval and return the outlying services, worst first.

        Nothing is returned during the warm-up period.
        """
        new = [it for it in row if it not in self._signals and it[0] in self._service_indexes]
        if new:
            self._meet(new)
        came = [index for index in map(self._signals.get, row) if index is not None]
        self._present_mask[:] = False
        self._present_mask[came] = True
        # Each signal has its own history, so rare or late signals get a baseline of the same size.
        moved = slice(None) if self._present_mask.all() else came
        self._values[:-1, moved] = self._values[1:, moved]
        self._values[-1, came] = [
            value if is_sample(value) else np.nan
            for signal, value in row.items()
            if signal in self._signals
        ]
        self.steps += 1
        if self.steps <= LEARNING_STEPS or not self._signals:
            return []
        together, loudest = self._of_services(self._latest_scores())
        gain = np.clip(
            together - self._multiple_test_penalty, -MAX_DECREASE_PER_STEP, MAX_NATS_PER_BIN
        )
        # The score of a service without samples in this row stays unchanged.
        gain = np.where(loudest < 0, 0.0, gain)
        self._nats = np.clip(self._nats + gain, 0.0, MAX_NATS)
        self._lasted = np.where(self._nats > 0.0, self._lasted + 1, 0)
        return self._standouts(loudest) if self.steps > WARM_UP_STEPS else []

    def _meet(self, new: Sequence[Signal]) -> None:
        """Add an array column for each newly seen metric series.

        All columns are added at once, because each resize copies the arrays.
        """
        for signal in new:
            self._signals[signal] = len(self._names)
            self._names.append(signal[1])
            view = self._views.of(*signal)
            self._seen.append(view)
            self._families.setdefault(view.family.name, len(self._families))
        columns = np.full((BASELINE_STEPS + BASELINE_DELAY_STEPS, len(new)), np.nan)
        self._values = np.hstack((self._values, columns))
        self._present_mask = np.append(self._present_mask, np.zeros(len(new), dtype=bool))
        self._sort()

    def _sort(self) -> None:
        """Rebuild the lookup arrays that depend on the set of signals."""
        measures = [view.family.measure for view in self._seen]
        up = {MetricCategory.LATENCY, MetricCategory.FAILURES, MetricCategory.RESOURCE}
        down = {MetricCategory.AVAILABILITY, MetricCategory.TRAFFIC}
        self._harm = np.array([(m in up) - (m in down) for m in measures], dtype=np.int64)
        self._family_of = np.array(
            [self._families[view.family.name] for view in self._seen], dtype=np.int64
        )
        inward = {view.subject for view in self._seen if not view.family.outward}
        # Ignore client-side metrics if the service has metrics of its own: they describe its
        # callees.
        self._subject_of = np.array(
            [
                -1
                if view.family.outward and view.subject in inward
                else self._service_indexes.get(view.subject, -1)
                for view in self._seen
            ],
            dtype=np.int64,
        )
        kinds: dict[tuple[int, MetricCategory], int] = {}
        pairs = zip(self._subject_of.tolist(), measures, strict=True)
        self._kind_of = np.array(
            [kinds.setdefault(pair, len(kinds)) for pair in pairs], dtype=np.int64
        )
        self._service_of_kind = np.array([subject for subject, _ in kinds], dtype=np.int64)
        counted = np.bincount(
            self._subject_of[self._subject_of >= 0], minlength=len(self._service_indexes)
        )
        self._multiple_test_penalty = DEPENDENCE_EXPONENT * np.log(np.maximum(counted, 1))

    def _latest_scores(self) -> Floats:
        """Return the anomaly score of each metric series' latest sample, or NaN for a series without one.

        The score is a log-likelihood ratio.
        """
        past = self._values[:-BASELINE_DELAY_STEPS]
        counted = np.isfinite(past).sum(0)
        ordered = np.sort(past, axis=0)
        middle = _quantile(ordered, counted, 0.5)
        linear = 2.0 * (
            LINEAR_SHARE * np.abs(middle) + LINEAR_RANGE * _typical_magnitude(ordered, counted)
        )
        linear += _TINY
        with np.errstate(over="ignore", invalid="ignore"):
            usual = np.arcsinh(middle / linear)
            off = np.sort(np.abs(np.arcsinh(past / linear) - usual), axis=0)
            now = np.where(
                self._present_mask, np.arcsinh(self._values[-1] / linear) - usual, np.nan
            )
        spread = np.maximum(
            NORMAL_MAD * _quantile(off, counted, 0.5),
            _quantile(off, counted, INNER_SHARE) / _NORMAL_INNER,
        )
        lent = self._of_families(spread)
        z = now / np.sqrt(spread**2 + POOLED_WEIGHT * lent**2 + MIN_SPREAD**2)
        harm = np.where(self._harm == 0, np.abs(z), np.maximum(self._harm * z, 0.0))
        harm = np.where(counted >= MIN_OBSERVATIONS - BASELINE_DELAY_STEPS, harm, 0.0)
        square: Floats = harm * harm / 2.0
        return np.asarray(
            1.5 * (np.log1p(square) - np.log1p(square / FAULT_SPREAD_FACTOR**2))
            - np.log(FAULT_SPREAD_FACTOR)
        )

    def _of_families(self, spread: Floats) -> Floats:
        """Return, for each metric series, the median variability (spread) of all series of the same metric."""
        lent = np.zeros(len(self._families))
        for family in range(len(self._families)):
            members = spread[self._family_of == family]
            members = members[np.isfinite(members)]
            lent[family] = float(np.median(members)) if len(members) else 0.0
        return np.asarray(lent[self._family_of])

    def _of_services(self, scores: Floats) -> tuple[Floats, NDArray[np.int64]]:
        """Combine the anomaly scores of single metric series into one score per service.

        Within a metric category, such as latency, only the highest score counts. Also return, for
        each service, the index of its highest-scoring series, or -1 if it has none.
        """
        order = np.argsort(scores, kind="stable")
        order = order[(self._subject_of[order] >= 0) & np.isfinite(scores[order])]
        # The scores are sorted, so the last assignment leaves the maximum.
        of_kind = np.full(len(self._service_of_kind), -np.inf)
        of_kind[self._kind_of[order]] = scores[order]
        best = np.full(len(self._services), -MAX_DECREASE_PER_STEP)
        best[self._subject_of[order]] = scores[order]
        loudest = np.full(len(self._services), -1, dtype=np.int64)
        loudest[self._subject_of[order]] = order
        significant = of_kind > EXTRA_MEASURE_PENALTY
        together = best - np.maximum(best - EXTRA_MEASURE_PENALTY, 0.0)
        np.add.at(
            together,
            self._service_of_kind[significant],
            of_kind[significant] - EXTRA_MEASURE_PENALTY,
        )
        return together, loudest

    def _standouts(self, loudest: NDArray[np.int64]) -> list[ServiceOutlier]:
        found = [
            ServiceOutlier(
                self._services[index],
                self._names[int(loudest[index])],
                float(nats),
                int(self._lasted[index]),
            )
            for index, nats in enumerate(self._nats)
            if nats > 0.0 and loudest[index] >= 0
        ]
        return sorted(found, key=lambda outlier: (-outlier.nats, outlier.service))


def _typical_magnitude(ordered: Floats, counted: NDArray[np.int64]) -> Floats:
    """Return each signal's typical absolute value, or its largest if the signal is mostly zero."""
    low, high = (
        _quantile(ordered, counted, 1.0 - INNER_SHARE),
        _quantile(ordered, counted, INNER_SHARE),
    )
    usual = np.maximum(np.abs(low), np.abs(high))
    any_at_all = np.maximum(np.abs(ordered[0]), np.abs(_quantile(ordered, counted, 1.0)))
    magnitude: Floats = np.where(usual > 0.0, usual, any_at_all)
    return np.nan_to_num(magnitude)


def _quantile(ordered: Floats, counted: NDArray[np.int64], share: float) -> Floats:
    """Return each column's quantile by linear interpolation, ignoring gaps (which sort last)."""
    columns = np.arange(ordered.shape[1])
    position = share * np.maximum(counted - 1, 0)
    below = np.floor(position).astype(np.int64)
    above = np.minimum(below + 1, np.maximum(counted - 1, 0))
    part = position - below
    found = ordered[below, columns] * (1.0 - part) + ordered[above, columns] * part
    return np.where(counted > 0, found, np.nan)
