"""When an external monitor considers the swarm alive."""

from engine.server.nodes.monitor_node import _MonitorSwarmLink
from tests.court import AGENTS, Court
from tests.unit.remediation.actuator.hands import Wall


def test_a_swarm_is_alive_while_its_engine_and_a_quorum_of_agents_are() -> None:
    line = _MonitorSwarmLink(None, Court().genesis, Wall())
    line._hear_trouble("trouble.engine", b"0")

    for agent in AGENTS[:3]:
        line._hear(f"head.{agent}", b"")
    assert line.heard_ms() is None

    line._hear(f"head.{AGENTS[3]}", b"")
    assert line.heard_ms() == Wall().unix_ms()
