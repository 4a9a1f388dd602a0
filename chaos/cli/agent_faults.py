"""The ``--against-swarm`` option: the available agent faults and the swarm size they need."""

from chaos.drill import environment
from chaos.drill.agent_disruption import HINDRANCES
from chaos.drill.agent_kill import KILL_PRIMARY, KILL_SHARE, SIZE_FOR_SHARE
from chaos.drill.byzantine_agent import KINDS, traitor_for
from chaos.drill.environment import Traitor
from engine.consensus.cluster.bootstrap import swarm_of

HARMS = (KILL_PRIMARY, KILL_SHARE, *HINDRANCES, *(f"byzantine:{kind}" for kind in KINDS))


def size_for(agents: int | None, harm: str | None) -> int:
    """Return ``agents`` if given, otherwise a swarm size that tolerates the agent fault."""
    return agents or (SIZE_FOR_SHARE if harm == KILL_SHARE else environment.SIZE)


def traitor_of(harm: str | None, size: int) -> Traitor | None:
    """Return the agent that ``--against-swarm byzantine:KIND`` makes Byzantine, if any."""
    word, _, kind = (harm or "").partition(":")
    if word != "byzantine":
        return None
    return Traitor(traitor_for(kind, [agent for agent, _ in swarm_of(size)]), kind)
