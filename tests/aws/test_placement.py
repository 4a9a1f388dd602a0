"""Placement of agents in availability zones, and the effect of losing one zone."""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.cluster.quorum import quorum_of
from infra.placement import place_agents

LETTERS = "abcdef"
SIZES = st.sampled_from([5, 10, 15, 20])


def zones(count: int) -> tuple[str, ...]:
    return tuple(f"eu-west-1{letter}" for letter in LETTERS[:count])


@given(agents=SIZES, count=st.integers(1, 6))
def test_every_agent_is_in_one_zone_and_zones_are_evenly_filled(agents: int, count: int) -> None:
    placement = place_agents(agents, (agents - 1) // 3, zones(count))

    held = [list(placement.zone_of.values()).count(zone) for zone in zones(count)]
    assert set(placement.zone_of) == {agent for agent, _ in agent_roster(agents)}
    assert sum(held) == agents
    assert max(held) - min(held) <= 1


@given(agents=SIZES, count=st.integers(1, 6))
def test_zone_loss_is_survived_if_the_remaining_agents_form_a_quorum(
    agents: int, count: int
) -> None:
    max_byzantine = (agents - 1) // 3
    placement = place_agents(agents, max_byzantine, zones(count))

    left = min(agents - list(placement.zone_of.values()).count(zone) for zone in zones(count))
    assert placement.survives_zone_loss == (left >= quorum_of(agents, max_byzantine))
    assert placement.spare_after_zone_loss == left - quorum_of(agents, max_byzantine)


@pytest.mark.parametrize(
    ("agents", "max_byzantine", "count", "survives"),
    [(5, 1, 3, False), (5, 1, 5, True), (10, 3, 3, False), (10, 3, 4, True)],
)
def test_zone_loss_tolerance_of_the_deployed_swarm_sizes(
    agents: int, max_byzantine: int, count: int, survives: bool
) -> None:
    assert place_agents(agents, max_byzantine, zones(count)).survives_zone_loss is survives


def test_two_quorums_still_share_an_honest_agent_when_any_zone_is_lost() -> None:
    placement = place_agents(10, 3, zones(4))
    for zone in zones(4):
        left = [agent for agent in placement.zone_of if placement.zone_of[agent] != zone]
        for one, other in itertools.combinations(itertools.combinations(left, placement.quorum), 2):
            assert len(set(one) & set(other)) > 3


@pytest.mark.parametrize("given_zones", [(), ("a", "a")])
def test_invalid_zones_are_rejected(given_zones: tuple[str, ...]) -> None:
    with pytest.raises(ValueError, match="at least one zone, and each only once"):
        place_agents(5, 1, given_zones)
