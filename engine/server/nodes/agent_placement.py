"""Places agents on nodes so that losing one machine does the least harm. No I/O."""

from collections import Counter
from collections.abc import Mapping, Sequence

from engine.core.types import AgentId

ENGINE_HOST = ""
"""The node name that stands for the engine's host."""


def plan_agent_moves(placement: Mapping[AgentId, str], nodes: Sequence[str]) -> dict[AgentId, str]:
    """Return the fewest moves that spread the agents evenly over the machines, as agent to new node.

    The inputs are each agent's current node, and the nodes other than the engine's host.
    """
    machines = [ENGINE_HOST, *nodes]
    count = Counter(dict.fromkeys(machines, 0))
    count.update(at for at in placement.values() if at in count)
    moves = {}
    max_per_node = -(-len(placement) // len(machines))
    min_per_node = len(placement) // len(machines)
    # Start with the last agent, so that the primary stays where it is.
    for agent, at in reversed([*placement.items()]):
        emptiest = min(machines, key=lambda it: count[it])
        is_crowded = at not in count or count[at] > max_per_node
        if is_crowded or (count[at] > min_per_node and count[emptiest] < min_per_node):
            if at in count:
                count[at] -= 1
            count[emptiest] += 1
            moves[agent] = emptiest
    return moves


def single_points_of_failure(
    placement: Mapping[AgentId, str], quorum: int, buses: Sequence[str]
) -> list[str]:
    """Return the machines whose failure would leave the agents unable to decide anything.

    Such a machine hosts so many agents that the rest are no quorum, or has the only message bus
    server. The inputs are each agent's machine, and the machines with a bus server.
    """
    count = Counter(placement.values())
    machines = dict.fromkeys([*placement.values(), *buses])
    return [
        it
        for it in machines
        if len(placement) - count[it] < quorum or not [bus for bus in buses if bus != it]
    ]
