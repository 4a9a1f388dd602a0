"""Agent messages outside the log reach the UI, each only under its sender's name."""

import pytest

from engine.core.codec import encode
from engine.core.types import AgentProbeReport, ServiceName
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.samples import USERS, LinkObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.reports.incidents.views import Projection
from engine.server.engine import Engine
from engine.stream.state import Health
from tests.cluster_harness import AGENTS, MANIFEST, ClusterHarness

NOW_MS = 1_800_000_000_000


@pytest.mark.parametrize(
    ("speakers", "health"), [(AGENTS[:2], Health.BROKEN), (AGENTS[:1] * 2, Health.OK)]
)
def test_probe_results_are_accepted_only_from_the_agent_itself(
    speakers: tuple[str, ...], health: Health
) -> None:
    window = SlidingWindow(MANIFEST, cadence=UNDECLARED)
    window.add(LinkObservation(NOW_MS, USERS, "gateway", requests=1, errors=0))
    engine = object.__new__(Engine)
    engine._projection = Projection(ClusterHarness().state_machine, window)

    for speaker, agent in zip(speakers, AGENTS, strict=False):
        report = AgentProbeReport(agent, ServiceName("gateway"), NOW_MS + 9_000, NOW_MS + 8_000, 20)
        engine._vitals(f"status.{speaker}", encode(report))

    assert engine._projection.state(NOW_MS + 10_000).links["users>gateway"].health is health
