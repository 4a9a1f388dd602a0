"""The resilience score: the weighted share of requirements that the swarm met, from 0 to 100."""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import msgspec

from chaos.drill.measurement import RunRecord
from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml

WEIGHTS = Path(__file__).resolve().parents[2] / "assets" / "resilience.toml"
NOT_RUN = "not run"


class RequirementWeights(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The weight of each requirement in the resilience score."""

    effect_proven: float
    noticed: float
    right_cause: float
    recovered: float
    nothing_lost: float
    nothing_needless: float
    certificate_valid: float


class Weights(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The weights of requirements and experiments in the resilience score."""

    held: RequirementWeights
    experiments: dict[str, float] = {}
    """Weights of the experiments that differ from the default of 1."""


class Loss(msgspec.Struct, frozen=True):
    """The resilience score points that were lost by missing one requirement in one experiment."""

    experiment: str
    what: str
    points: float


class ResilienceScore(msgspec.Struct, frozen=True):
    """The resilience score with its deductions."""

    points: float
    losses: tuple[Loss, ...]
    """The deductions, largest first."""


def read_weights(path: Path = WEIGHTS) -> Weights:
    """Read the score weights from the file at ``path``.

    Raises:
        Malformed: The file cannot be read or has an invalid weight.
    """
    try:
        weights = msgspec.convert(read_toml(path), Weights)
    except (OSError, msgspec.ValidationError) as error:
        raise Malformed(f"{path}: {error}") from None
    given = {**msgspec.structs.asdict(weights.held), **weights.experiments}
    wrong = [name for name, weight in given.items() if not 0 <= weight < float("inf")]
    if wrong:
        raise Malformed(f"{path}: {', '.join(wrong)}: a weight must be a finite number, 0 or more")
    if not any(msgspec.structs.astuple(weights.held)):
        raise Malformed(f"{path}: all weights in [held] are 0; set at least one above 0")
    return weights


def score_of(
    experiments: Sequence[str],
    runs: Mapping[str, Sequence[RunRecord | None]],
    weights: Weights,
) -> ResilienceScore:
    """Compute the swarm's resilience score.

    Args:
        experiments: All experiments, including those that were not run.
        runs: The swarm's runs for each experiment, with None for a missing run.
        weights: The weights of experiments and requirements.
    """
    share = {name: weights.experiments.get(name, 1.0) for name in experiments}
    whole = sum(share.values()) or 1.0
    lost: dict[tuple[str, str], float] = {}
    for name, weight in share.items():
        members = runs.get(name) or [None]
        for record in members:
            for what, part in _missed(record, weights.held):
                cost = 100 * weight / whole / len(members) * part
                lost[name, what] = lost.get((name, what), 0.0) + cost
    losses = [Loss(name, what, points) for (name, what), points in lost.items() if points > 0]
    losses.sort(key=lambda it: (-it.points, it.experiment, it.what))
    return ResilienceScore(max(0.0, 100 - sum(lost.values())), tuple(losses))


def _missed(record: RunRecord | None, held: RequirementWeights) -> Iterable[tuple[str, float]]:
    """Return the resilience requirements that a drill run missed, such as timely recovery.

    Each comes with the fraction of the run's score that it costs.
    """
    if record is None or not record.carried_out:
        return [(NOT_RUN, 1.0)]
    weights = {name: getattr(held, name) for name in _requirements_met(record)}
    whole = sum(weights.values()) or 1.0
    return [
        (name.replace("_", " "), weights[name] / whole)
        for name, answer in _requirements_met(record).items()
        if not answer
    ]


def _requirements_met(record: RunRecord) -> dict[str, bool]:
    """Check a drill run against each resilience requirement that applies to it.

    Examples are that the right cause was found and that no customer orders were lost.
    """
    always = {
        # Without any acknowledged customer order, the absence of lost orders proves nothing.
        "nothing_lost": record.orders_acknowledged > 0 and record.orders_lost == 0,
        "nothing_needless": record.needless_actions == 0,
    }
    certificate = {"certificate_valid": record.certificate_verified is True}
    if record.target is None:
        return {**always, **(certificate if record.actions else {})}
    if record.to_hand_over and not record.actions:
        certificate = {}
    return {
        "effect_proven": record.took_effect,
        "noticed": record.detect_s is not None,
        "right_cause": record.diagnosis_right is True,
        "recovered": record.recovered or (record.to_hand_over and record.escalated),
        **always,
        **certificate,
    }
