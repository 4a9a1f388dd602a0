"""Which agents a drill kills, and when they count as recovered."""

from msgspec.structs import replace

from chaos.drill.agent_kill import (
    KILL_PRIMARY,
    KILL_SHARE,
    choose_victims,
    has_recovered,
)
from chaos.drill.run import READY_TIMEOUT_S, ready_timeout_s
from engine.stream.state import AgentRow, Health

AGENTS = [f"agent-{index}" for index in range(15)]
HEALTHY_AGENT = AgentRow("agent-3", "detection", Health.OK, False, 4, 7, "idle", "", 2, 0.0)


def test_the_primary_is_among_the_dead_and_the_others_are_drawn_by_the_seed() -> None:
    assert choose_victims(KILL_PRIMARY, AGENTS[:5], "agent-3", 1) == ("agent-3",)

    drawn = {choose_victims(KILL_SHARE, AGENTS, "agent-3", seed) for seed in range(20)}

    assert len(drawn) > 10
    assert all(len(set(it)) == 4 and it[0] == "agent-3" for it in drawn)


def test_an_agent_has_recovered_when_healthy_restarted_and_in_the_current_view() -> None:
    assert has_recovered(HEALTHY_AGENT, restarts=1, view=4)
    assert has_recovered(HEALTHY_AGENT, restarts=1, view=3)
    assert not has_recovered(HEALTHY_AGENT, restarts=2, view=4)
    assert not has_recovered(HEALTHY_AGENT, restarts=1, view=5)
    assert not has_recovered(replace(HEALTHY_AGENT, health=Health.UNKNOWN), restarts=1, view=4)


def test_a_larger_swarm_may_take_longer_to_get_ready() -> None:
    assert ready_timeout_s(5) == READY_TIMEOUT_S
    assert ready_timeout_s(4) == READY_TIMEOUT_S
    assert ready_timeout_s(15) == 3 * READY_TIMEOUT_S
