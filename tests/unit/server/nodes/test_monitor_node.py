"""When an external monitor considers the swarm alive."""

from engine.server.nodes.monitor_node import _MonitorSwarmLink
from tests.cluster_harness import AGENTS, ClusterHarness
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock


def test_a_swarm_is_alive_while_its_engine_and_a_quorum_of_agents_are() -> None:
    line = _MonitorSwarmLink(None, ClusterHarness().genesis, ManualClock())
    line._hear_trouble("trouble.engine", b"0")

    for agent in AGENTS[:3]:
        line._hear(f"head.{agent}", b"")
    assert line.heard_ms() is None

    line._hear(f"head.{AGENTS[3]}", b"")
    assert line.heard_ms() == ManualClock().unix_ms()
