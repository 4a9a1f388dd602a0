"""The score is 100 only if every drill ran and passed, and the largest losses are listed."""

from pathlib import Path

import pytest

from engine.core.codec import Malformed
from lab.comparison.resilience import RequirementWeights, Weights, read_weights, score_of
from tests.unit.chaos.drilled import drilled, never_recovered, quiet

EVEN = Weights(RequirementWeights(1, 1, 1, 1, 1, 1, 1))


def test_all_drills_passing_scores_100() -> None:
    score = score_of(["kill-payments", "quiet"], {"kill-payments": [drilled()], "quiet": [quiet()]}, EVEN)  # fmt: skip

    assert score.points == pytest.approx(100)
    assert score.losses == ()


def test_what_was_not_run_counts_nothing() -> None:
    runs = {"kill-payments": [drilled(), None], "leak": [drilled(carried_out=False)]}

    score = score_of(["kill-payments", "leak", "quiet", "bad-deploy"], runs, EVEN)

    assert score.points == pytest.approx(12.5)
    assert {it.what for it in score.losses} == {"not run"}
    assert score.losses[-1].experiment == "kill-payments"


def test_the_most_costly_loss_comes_first() -> None:
    weights = Weights(RequirementWeights(1, 1, 1, 4, 1, 1, 1), {"leak": 3})
    runs = {"kill-payments": [drilled(diagnosis_right=False)], "leak": [never_recovered("swarm")]}

    score = score_of(["kill-payments", "leak"], runs, weights)

    assert [(it.experiment, it.what) for it in score.losses] == [
        ("leak", "recovered"),
        ("kill-payments", "right cause"),
    ]
    assert [it.points for it in score.losses] == pytest.approx([75 * 4 / 10, 25 * 1 / 10])
    assert score.points == pytest.approx(100 - 32.5)


def test_a_quiet_run_owes_no_diagnosis_but_must_leave_things_alone() -> None:
    score = score_of(["quiet"], {"quiet": [quiet(needless_actions=1)]}, EVEN)

    assert score.points == pytest.approx(50)


def test_without_any_order_the_nothing_lost_points_are_not_awarded() -> None:
    score = score_of(["quiet"], {"quiet": [quiet(orders_acknowledged=0)]}, EVEN)

    assert [it.what for it in score.losses] == ["nothing lost"]


def test_the_weights_that_are_shipped_can_be_read() -> None:
    assert read_weights().held.recovered > 0


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (("recovered = 4", "recovered = -4"), "recovered: a weight must be"),
        (("recovered = 4", "recovered = nan"), "recovered: a weight must be"),
        (("recovered = 4", 'recovered = "much"'), "recovered"),
        (("noticed = 2", ""), "noticed"),
        (("noticed = 2", "noticed = 2\nspeed = 1"), "speed"),
        (("[held]", "[held"), "weights.toml"),
    ],
)
def test_a_wrong_weight_is_named_with_its_file(
    tmp_path: Path, change: tuple[str, str], why: str
) -> None:
    from lab.comparison.resilience import WEIGHTS

    path = tmp_path / "weights.toml"
    path.write_text(WEIGHTS.read_text().replace(*change))

    with pytest.raises(Malformed, match=why) as caught:
        read_weights(path)
    assert str(path) in str(caught.value)
