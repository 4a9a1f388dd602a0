"""Agents' rankings are merged so that a Byzantine minority cannot control the result."""

from hypothesis import given
from hypothesis import strategies as st

from engine.agents.analysis.diagnosis.merging import merge_rankings

names = st.sampled_from(["a", "b", "c", "d"])
opinions = st.dictionaries(names, st.floats(0, 1e6), max_size=4)


def test_the_merged_ranking_follows_the_majority() -> None:
    rankings = [{"a": 9.0, "b": 3.0}] * 3 + [{"b": 1.0}, {}]

    assert list(merge_rankings(rankings, 1)) == ["a", "b"]


def test_too_few_rankings_give_an_empty_result() -> None:
    assert merge_rankings([{"a": 1.0}, {"a": 1.0}], 1) == {}


def test_the_result_is_empty_when_most_agents_find_nothing() -> None:
    assert merge_rankings([{"a": 1.0}, {"b": 2.0}, {}, {}, {}], 1) == {}
    assert merge_rankings([{"a": 1.0}, {"a": 2.0}, {"a": 1.0}, {}, {}], 1) == {"a": 1.0}


def test_extreme_scores_give_an_agent_no_extra_influence() -> None:
    honest = [{"a": 1.0, "b": 0.2}] * 4

    assert merge_rankings([*honest, {"b": 1e300}], 1) == merge_rankings([*honest, {"b": 1.0}], 1)
    assert next(iter(merge_rankings([*honest, {"b": 1e300, "a": -1e300}], 1))) == "a"


@given(st.lists(opinions, min_size=4, max_size=4), opinions)
def test_with_one_byzantine_agent_of_five_every_score_stays_within_the_honest_range(
    honest: list[dict[str, float]], lie: dict[str, float]
) -> None:
    scores = merge_rankings([*honest, lie], 1)

    alone = [merge_rankings([opinion] * 3, 1) for opinion in honest]
    for name, score in scores.items():
        agent_scores = [each.get(name, 0.0) for each in alone]
        assert min(agent_scores) - 1e-9 <= score <= max(agent_scores) + 1e-9


@given(st.lists(opinions, min_size=5, max_size=5), st.permutations(range(5)))
def test_the_order_of_agents_does_not_matter(
    rankings: list[dict[str, float]], order: list[int]
) -> None:
    assert merge_rankings(rankings, 1) == merge_rankings([rankings[index] for index in order], 1)
