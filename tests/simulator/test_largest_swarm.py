"""The largest allowed swarm decides, and replaces its primary after a crash."""

from engine.consensus.cluster.quorum import MAX_AGENTS
from engine.consensus.settings import settings_for
from lab.simulator.cluster import SimulatedCluster


def test_the_largest_swarm_outlives_its_primary() -> None:
    f = (MAX_AGENTS - 1) // 3
    cluster = SimulatedCluster(MAX_AGENTS, f, 1, settings=settings_for(MAX_AGENTS, f))
    first, *others = cluster.honest()

    def executed() -> int:
        return min(node.replica.executed for node in others if node.replica)

    cluster.submit(cluster.members.submission(1))
    assert cluster.run(5_000, lambda: executed() == 1)

    cluster.crash(first)
    cluster.submit(cluster.members.submission(2), others)

    assert cluster.run(60_000, lambda: executed() == 2)
    assert {node.replica.view for node in others if node.replica} == {1}
