"""The ``--agent-fault`` option: the faults it can inject into agents, and how many agents they need."""

from chaos.drill import environment
from chaos.drill.agent_disruption import DISRUPTIONS
from chaos.drill.agent_kill import KILL_PRIMARY, KILL_SHARE, KILL_SHARE_SWARM_SIZE
from chaos.drill.byzantine_agent import KINDS, choose_byzantine_agent
from chaos.drill.environment import ByzantineAgentSpec
from engine.consensus.cluster.bootstrap import agent_roster

AGENT_FAULTS = (KILL_PRIMARY, KILL_SHARE, *DISRUPTIONS, *(f"byzantine:{kind}" for kind in KINDS))


def swarm_size_for(agents: int | None, harm: str | None) -> int:
    """Return the number of agents to run.

    This is ``agents`` if given. The default is large enough to survive the fault that will be
    injected into the agents.
    """
    return agents or (
        KILL_SHARE_SWARM_SIZE if harm == KILL_SHARE else environment.DEFAULT_SWARM_SIZE
    )


def byzantine_agent_of(harm: str | None, size: int) -> ByzantineAgentSpec | None:
    """Return which agent should misbehave, and how, for the given ``--agent-fault`` value.

    Return None unless that value is ``byzantine:KIND``.
    """
    word, _, kind = (harm or "").partition(":")
    if word != "byzantine":
        return None
    return ByzantineAgentSpec(
        choose_byzantine_agent(kind, [agent for agent, _ in agent_roster(size)]), kind
    )
