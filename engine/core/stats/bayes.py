"""Bayes factors for whether a failure ratio has risen above its baseline. No I/O."""

from collections.abc import Sequence
from math import exp, lgamma

MAX_BASELINE_WEIGHT = 300.0
"""Maximum weight of the baseline, in requests, however long it was observed.

Requests on one machine do not fail independently, so bursts are likelier than the binomial
distribution predicts.
"""
MIN_BASELINE_SHARE = 0.003


def _log_beta(a: float, b: float) -> float:
    return lgamma(a) + lgamma(b) - lgamma(a + b)


def log_bayes_factor(bad: int, total: int, baseline_share: float, baseline_weight: float) -> float:
    """Return how strongly the given counts of failed and total requests indicate a raised failure ratio.

    The result is the natural log of the Bayes factor of "a new ratio" against "the baseline ratio".
    It is 0 or less if the ratio is not above the baseline.

    Both models are beta-binomial (Jeffreys 1961, Kass & Raftery 1995). The baseline is a Beta
    distribution with the given mean and weight. The weight is a number of requests, and is capped.
    The new ratio is uniformly distributed.
    """
    if total <= 0 or bad <= 0 or bad / total <= baseline_share:
        return 0.0
    weight = min(baseline_weight, MAX_BASELINE_WEIGHT)
    a = max(baseline_share, MIN_BASELINE_SHARE) * weight
    b = max(weight - a, 1.0)
    baseline_log_likelihood = _log_beta(bad + a, total - bad + b) - _log_beta(a, b)
    new = _log_beta(bad + 1.0, total - bad + 1.0)
    return new - baseline_log_likelihood


def softmax(log_weights: Sequence[float]) -> list[float]:
    """Return probabilities that are proportional to ``exp`` of the weights."""
    top = max(log_weights)
    weights = [exp(weight - top) for weight in log_weights]
    total = sum(weights)
    return [weight / total for weight in weights]
