"""When an external monitor considers the swarm alive."""

from engine.server.nodes.monitor_node import _MonitorSwarmLink
from tests.cluster_harness import AGENTS, ClusterHarness
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock


def test_a_swarm_is_alive_while_its_engine_and_a_quorum_of_agents_are() -> None:
    line = _MonitorSwarmLink(None, ClusterHarness().genesis, ManualClock())
    line._on_failure_report("trouble.engine", b"0")

    for agent in AGENTS[:3]:
        line._on_message(f"head.{agent}", b"")
    assert line.last_seen_ms() is None

    line._on_message(f"head.{AGENTS[3]}", b"")
    assert line.last_seen_ms() == ManualClock().unix_ms()
