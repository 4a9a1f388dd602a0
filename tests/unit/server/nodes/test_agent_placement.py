"""Placement of agents on nodes, and single points of failure."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from engine.server.nodes.agent_placement import (
    ENGINE_HOST,
    plan_agent_moves,
    single_points_of_failure,
)

FIVE = ("detection-1", "diagnosis-1", "prediction-1", "resolution-1", "communication-1")
AT_HOME = dict.fromkeys(FIVE, ENGINE_HOST)


def test_with_machines_enough_no_two_agents_share_one() -> None:
    moves = plan_agent_moves(AT_HOME, ["a", "b", "c", "d"])

    assert sorted(moves.values()) == ["a", "b", "c", "d"]
    assert "detection-1" not in moves


def test_a_well_placed_agent_does_not_move() -> None:
    assert plan_agent_moves(AT_HOME | plan_agent_moves(AT_HOME, ["a", "b"]), ["a", "b"]) == {}


@given(st.lists(st.sampled_from(["", "a", "b", "c", "gone"]), min_size=5, max_size=5))
def test_machines_get_equally_many_or_one_more_wherever_agents_are(at: list[str]) -> None:
    placement = dict(zip(FIVE, at, strict=True))

    after = Counter((placement | plan_agent_moves(placement, ["a", "b", "c"])).values())

    counts = [after[it] for it in (ENGINE_HOST, "a", "b", "c")]
    assert "gone" not in after
    assert max(counts) - min(counts) <= 1


def test_a_machine_with_two_of_five_agents_or_the_only_bus_stops_decisions() -> None:
    apart = dict(zip(FIVE, ["", "a", "b", "c", "d"], strict=True))

    assert single_points_of_failure(apart, 4, [ENGINE_HOST, "a", "b"]) == []
    assert single_points_of_failure(apart, 4, [ENGINE_HOST]) == [ENGINE_HOST]
    assert single_points_of_failure(apart | {"diagnosis-1": "b"}, 4, [ENGINE_HOST, "a"]) == ["b"]
