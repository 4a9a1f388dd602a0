"""Intake of reports from the bus. Remote agents treat the engine's host like any other node."""

import asyncio

import pytest

from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.types import AuthorId, EnrolledRole
from engine.observe.telemetry.samples import HealthObservation, Observation
from engine.server.nodes.report_intake import ReportIntake
from engine.server.nodes.reports import ENGINE, signed_report
from tests.cluster_harness import AGENTS, VERIFIER, epoch_config_with
from tests.memory_bus import MemoryBus
from tests.unit.remediation.actuator.fake_orchestrator import ManualClock
from tests.unit.server.nodes.test_reports import FLEET, KEY, make_report


@pytest.mark.parametrize(
    ("listener", "expected"), [(AGENTS[0], ["front"]), (AGENTS[1], []), (ENGINE, [])]
)
async def test_the_engine_report_on_its_own_services_counts_for_remote_agents(
    listener: AuthorId, expected: list[str]
) -> None:
    posts = {ENGINE: EnrolledKey(EnrolledRole.EXTERNAL_MONITOR, KEY.public_key)}
    epoch_config = epoch_config_with(Amendments(posts=posts, nodes={AGENTS[0]: "db1"}))
    seen: list[Observation] = []
    intake = ReportIntake(
        lambda: (epoch_config, FLEET),
        *(VERIFIER, ManualClock(), seen.append, lambda _: None),
        listener=listener,
    )
    bus = MemoryBus()
    await intake.listen(bus)

    await bus.publish("seen.engine", signed_report(make_report(epoch_config, author=ENGINE), KEY))
    await asyncio.sleep(0)  # Delivery happens in the next loop iteration.

    assert [it.service for it in seen if isinstance(it, HealthObservation)] == expected
