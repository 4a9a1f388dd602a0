"""Telemetry sent with the shared token is not first-hand for an agent on another node either."""

from engine.agents.planning.vote.firsthand import has_direct_evidence, is_relayed_only
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.core.types import EnrolledRole
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.ingest import Ingest, Sinks
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    Observation,
    RelayMarker,
)
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.server.nodes.reports import (
    ENGINE,
    NodeTelemetryReport,
    encode_observations,
    unpack_report,
)
from tests.cluster_harness import MANIFEST, epoch_config_with
from tests.unit.agents.test_backlogs import CALM
from tests.unit.agents.test_exception_surges import CATALOG

POSTS = {
    ENGINE: EnrolledKey(EnrolledRole.EXECUTOR, bytes(32)),
    "db1": EnrolledKey(EnrolledRole.EXECUTOR, bytes([1] * 32)),
}
EPOCH_CONFIG = epoch_config_with(Amendments(posts=POSTS, nodes={"db1": "db1"}))


def test_a_forged_queue_is_not_first_hand_after_the_engine_has_passed_it_on() -> None:
    seen: list[Observation] = []
    records: list[MetricPoint | TraceSpan] = []
    engine = Ingest({}, MANIFEST, Sinks(seen.append, remember=records.append))
    agent, now_ms = SlidingWindow(MANIFEST, cadence=UNDECLARED), 0
    for step, length in enumerate([*CALM, *(4.0 * it for it in range(24))]):
        now_ms = 15_000 * step
        engine.ingest(
            [], now_ms, relayed=[MetricPoint(now_ms / 1_000, CATALOG, "queue_depth", length)]
        )
        points = tuple(it for it in records if isinstance(it, MetricPoint))
        report = NodeTelemetryReport(
            EPOCH_CONFIG.cluster, ENGINE, now_ms, encode_observations(seen), points
        )
        observations, received = unpack_report(report, EPOCH_CONFIG, MANIFEST, 0)
        for observation in observations:
            agent.add(observation)
        for record in received:
            agent.remember(record)
        seen.clear()
        records.clear()
    agent.add(HealthObservation(now_ms, CATALOG, HealthCheckResult.HEALTHY))

    assert not has_direct_evidence(agent, CATALOG, now_ms)
    assert is_relayed_only(agent, [CATALOG], now_ms)


def test_a_node_cannot_mark_the_telemetry_of_the_whole_fleet() -> None:
    report = NodeTelemetryReport(
        EPOCH_CONFIG.cluster, "db1", 1, encode_observations([RelayMarker(1, "", "")])
    )

    assert unpack_report(report, EPOCH_CONFIG, MANIFEST, 0) == ([], [])
