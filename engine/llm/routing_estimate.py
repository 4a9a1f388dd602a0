"""Estimate of the LLM router's cost and quality from third-party single-model benchmarks. No I/O.

The router tries the cheap model, validates its answer, and falls back to the strong model. The
outcome depends on how many wrong answers validation catches, so it is estimated for several rates
and none is guaranteed.
"""

from collections.abc import Iterator, Mapping
from typing import Annotated

import msgspec

CATCH_RATES = (0.9, 0.7, 0.5)
"""Assumed fractions of wrong answers that validation catches."""
FALSE_REJECTION_RATE = 0.1
"""Assumed fraction of correct answers that validation rejects, causing an unnecessary retry."""
Count = Annotated[int, msgspec.Meta(ge=0)]


class ModelBenchmarkResult(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One model's accuracy and cost over all tasks of a benchmark."""

    right: Count
    of: Annotated[int, msgspec.Meta(ge=1)]
    dollars: Annotated[float, msgspec.Meta(gt=0)]
    """Total cost in dollars for all tasks."""

    def __post_init__(self) -> None:
        """Reject a result with more correct answers than tasks."""
        if self.right > self.of:
            raise ValueError(f"{self.right} correct answers exceed the {self.of} tasks")

    @property
    def share(self) -> float:
        """The fraction of correct answers."""
        return self.right / self.of

    @property
    def each(self) -> float:
        """The average cost per task in dollars."""
        return self.dollars / self.of


class Study(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A benchmark of several models on the same tasks."""

    name: str
    source: str
    model: Annotated[dict[str, ModelBenchmarkResult], msgspec.Meta(min_length=2)]
    as_of: str = ""


class Studies(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The contents of a file of benchmark studies."""

    study: Annotated[tuple[Study, ...], msgspec.Meta(min_length=1)]


class RoutingEstimate(msgspec.Struct, frozen=True):
    """The router's savings and quality, as fractions of using only the strong model."""

    saved: float
    quality: float


def estimate_routing(
    cheap: ModelBenchmarkResult, fallback: ModelBenchmarkResult, caught: float
) -> RoutingEstimate:
    """Estimate the cost savings and quality of trying a cheap model before a strong one.

    The estimate uses the two models' benchmark results and the fraction of wrong answers that
    validation catches.
    """
    again = caught * (1 - cheap.share) + FALSE_REJECTION_RATE * cheap.share
    right = (1 - FALSE_REJECTION_RATE) * cheap.share + again * fallback.share
    cost = cheap.each + again * fallback.each
    return RoutingEstimate(1 - cost / fallback.each, min(1.0, right / fallback.share))


def report(study: Study) -> Iterator[tuple[str, ...]]:
    """Yield a table, header first, of the estimated savings and quality of LLM routing.

    Each row assumes that one model of ``study`` is tried first, with the most accurate model as the fallback.
    """
    name = strongest(study.model)
    fallback = study.model[name]
    catches = (f"{100 * it:.0f} % caught" for it in CATCH_RATES)
    yield ("first", "right", "dollars each", *catches)
    for other, result in study.model.items():
        if other == name:
            continue
        outcomes = (estimate_routing(result, fallback, it) for it in CATCH_RATES)
        yield (
            other,
            f"{100 * result.share:.0f} %",
            f"{result.each:.4f}",
            *(f"{100 * it.saved:+.0f} % at {100 * it.quality:.0f} %" for it in outcomes),
        )


def strongest(models: Mapping[str, ModelBenchmarkResult]) -> str:
    """Return the name of the most accurate model.

    On a tie, return the most expensive one, because savings are measured against it.
    """
    return max(models, key=lambda name: (models[name].share, models[name].each))
