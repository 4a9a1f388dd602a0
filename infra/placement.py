"""Assigns agents to availability zones, sizes their tasks, and evaluates zone loss. No I/O.

Losing a zone stops agents but does not make them Byzantine, so it cannot make replicas disagree.
The only question is whether the remaining agents still form a quorum (PBFT §4.2: safety does not
depend on which replicas respond, but liveness does).
"""

from dataclasses import dataclass

from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.cluster.quorum import quorum_of
from engine.core.types import AgentId


@dataclass(frozen=True)
class Placement:
    """The assignment of agents to availability zones, and its fault tolerance."""

    zone_of: dict[AgentId, str]
    """The zone that each agent is pinned to."""
    quorum: int
    """Number of votes that a decision needs."""
    spare_after_zone_loss: int
    """Number of agents above the quorum after losing the fullest zone.

    Negative if no quorum remains.
    """

    @property
    def survives_zone_loss(self) -> bool:
        """Whether the swarm keeps a quorum after losing any one zone."""
        return self.spare_after_zone_loss >= 0


def place_agents(agents: int, max_byzantine: int, zones: tuple[str, ...]) -> Placement:
    """Assign the agents to availability zones round-robin, as evenly as possible.

    The arguments give the number of agents and how many faulty ones must be tolerated. Agents with
    the same role end up in different zones, unless there is one zone or five.

    Raises:
        ValueError: The swarm size is invalid or has no safe and live quorum, or the zones are
            missing or repeated.
    """
    if not zones or len(set(zones)) != len(zones):
        raise ValueError(
            f"zones {', '.join(zones) or '(none)'}: list at least one zone, and each only once"
        )
    quorum = quorum_of(agents, max_byzantine)
    zone_of = {
        agent: zones[number % len(zones)] for number, (agent, _) in enumerate(agent_roster(agents))
    }
    fullest = -(-agents // len(zones))
    return Placement(zone_of, quorum, agents - fullest - quorum)


@dataclass(frozen=True)
class ResourceSizes:
    """The resource sizes of the swarm's components. For CPU, 1024 Fargate units are one vCPU."""

    engine_cpu: int
    engine_memory_mib: int
    agent_cpu: int
    agent_memory_mib: int
    kinesis_shards: int
    nat_gateways: int
    log_days: int

    def __post_init__(self) -> None:
        """Reject task sizes that Fargate would reject much later, during the deployment."""
        for part, cpu, memory_mib in (
            ("engine", self.engine_cpu, self.engine_memory_mib),
            ("agent", self.agent_cpu, self.agent_memory_mib),
        ):
            if memory_mib not in fargate_memory_mib(cpu):
                raise ValueError(
                    f"{part}: Fargate does not support tasks with {cpu} CPU units and "
                    f"{memory_mib} MiB"
                )


def fargate_memory_mib(cpu: int) -> range | tuple[int, ...]:
    """Return the memory sizes that Fargate offers for ``cpu`` (ECS developer guide, task sizes)."""
    match cpu:
        case 256:
            return (512, 1024, 2048)
        case 512:
            return range(1024, 4096 + 1, 1024)
        case 1024:
            return range(2048, 8192 + 1, 1024)
        case 2048:
            return range(4096, 16384 + 1, 1024)
        case 4096:
            return range(8192, 30720 + 1, 1024)
        case _:
            return ()
