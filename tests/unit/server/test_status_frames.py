"""A node is upgraded before its engine, which rejects the unknown fields of a status."""

from engine.core.lifecycle import ContainerHealth, ProcessLifecycle, ProcessLifecycleState
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.server.nodes import reports


def test_only_a_frame_that_an_older_engine_skips_has_the_health():
    life = ProcessLifecycle(ProcessLifecycleState.STARTING, 1, health=ContainerHealth.STARTING)
    seen = reports.StatusObservation(1, FleetStatus((ServiceStatus("app", True, None, life=life),)))

    frames = reports.encode_observations([seen, seen])

    assert {number for number, data in frames if b"health" in data} == {reports.STATUS_WITH_HEALTH}
    assert list(reports._observations(frames)) == [seen, seen]


def test_only_a_frame_that_an_older_engine_skips_describes_how_a_service_restarts():
    life = ProcessLifecycle(ProcessLifecycleState.STARTING, 1, health=ContainerHealth.STARTING)
    status = ServiceStatus("app", True, None, life=life, stops_first=True)
    seen = reports.StatusObservation(1, FleetStatus((status,)))

    frames = reports.encode_observations([seen, seen])

    numbers = {number for number, data in frames if b"stops_first" in data}
    assert numbers == {reports.STATUS_WITH_RESTARTS}
    assert list(reports._observations(frames)) == [seen, seen]
