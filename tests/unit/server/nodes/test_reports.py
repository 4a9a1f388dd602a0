"""A node's report counts only for its own services, at its own time, and once."""

import pytest
from msgspec.structs import replace

from engine.agents.planning.detecting_window import create_window
from engine.agents.planning.vote.firsthand import is_relayed_only
from engine.consensus.cluster.effective_policy import Amendments, EnrolledKey
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.core.codec import Malformed
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import EnrolledRole
from engine.observe.fleet.manifest import (
    CallSpec,
    FleetStatus,
    Manifest,
    ServiceSpec,
    ServiceStatus,
    Slo,
)
from engine.observe.fleet.replica_status import ReplicaHealth, ReplicaStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.records import MetricPoint
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    MissedScrape,
    StatusObservation,
)
from engine.server.nodes.reports import (
    KINDS,
    NodeClockOffsets,
    NodeTelemetryReport,
    encode_observations,
    read_report,
    signed_report,
    unpack_report,
    without_moved,
)
from tests.cluster_harness import epoch_config_with

KEY = Ed25519Signer.from_seed(bytes(32))
FLEET = Manifest(
    "shop",
    Slo("customers", 990, 1_000, 5_000),
    (ServiceSpec("front", "http", "1"), ServiceSpec("stock", "http", "1", node="db1")),
)


@pytest.fixture
def epoch_config() -> EpochConfig:
    posts = {"db1": EnrolledKey(EnrolledRole.EXECUTOR, KEY.public_key)}
    return epoch_config_with(Amendments(posts=posts, nodes={"db1": "db1"}))


def make_report(epoch_config: EpochConfig, **but: object) -> NodeTelemetryReport:
    seen = (
        StatusObservation(
            5_000, FleetStatus(tuple(ServiceStatus(it, True, None) for it in ("front", "stock")))
        ),
        HealthObservation(5_000, "front", HealthCheckResult.SILENT),
        HealthObservation(5_000, "stock", HealthCheckResult.HEALTHY),
        MissedScrape(5_000, "status"),
    )
    points = (MetricPoint(5.0, "stock", "cpu", 1.0), MetricPoint(5.0, "front", "cpu", 1.0))
    return replace(
        NodeTelemetryReport(epoch_config.cluster, "db1", 5_100, encode_observations(seen), points),
        **but,
    )


def test_data_about_services_of_other_nodes_is_dropped(epoch_config: EpochConfig) -> None:
    report = read_report(
        signed_report(make_report(epoch_config), KEY), epoch_config, Ed25519Verifier()
    )

    seen, records = unpack_report(report, epoch_config, FLEET, 2_000)

    assert [type(it) for it in seen] == [StatusObservation, HealthObservation]
    assert [it.name for it in seen[0].status.services] == ["stock"]
    assert {it.at_ms for it in seen} == {7_000}
    assert [(it.service, it.t) for it in records] == [("stock", 7.0)]


def test_leftovers_of_a_moved_service_are_ignored() -> None:
    names = ("front", "stock", "newcomer")
    both = StatusObservation(1, FleetStatus(tuple(ServiceStatus(it, False, None) for it in names)))

    def known(node: str) -> list[str]:
        return [it.name for it in without_moved(both, FLEET, node).status.services]

    assert known("") == ["front", "newcomer"]
    assert known("db1") == ["stock", "newcomer"]


def test_the_report_of_one_node_cannot_trigger_a_fix_on_another(epoch_config: EpochConfig) -> None:
    fleet = replace(FLEET, call=(CallSpec("stock", "front"),))
    window = create_window(fleet, cadence=UNDECLARED)
    for second in range(400):
        now_ms, failed = 1_000_000 + 1_000 * second, 10 * max(0, second - 340)
        calls = encode_observations(
            [LinkObservation(now_ms, "stock", "front", 10 * second, failed)]
        )
        report = make_report(epoch_config, seen=calls, points=(), reported_ms=now_ms)
        for it in unpack_report(report, epoch_config, fleet, 0)[0]:
            window.add(it)

    assert is_relayed_only(window, ["front"], now_ms)


def test_no_observation_is_dated_after_its_report(epoch_config: EpochConfig) -> None:
    seen = encode_observations([HealthObservation(10**15, "stock", HealthCheckResult.SILENT)])
    report = make_report(epoch_config, seen=seen, points=(MetricPoint(1e12, "stock", "cpu", 1.0),))

    (health,), (point,) = unpack_report(report, epoch_config, FLEET, 2_000)

    assert (health.at_ms, point.t) == (7_100, 7.1)


@pytest.mark.parametrize(
    ("but", "why"),
    [
        ({"author": "db2"}, "not a node"),
        ({"cluster": bytes(32)}, "not a node"),
        ({}, "signature is invalid"),
    ],
)
def test_a_report_signed_with_another_key_is_rejected(
    epoch_config: EpochConfig, but: dict[str, object], why: str
) -> None:
    signer = KEY if but else Ed25519Signer.from_seed(bytes([1]) * 32)

    with pytest.raises(Malformed, match=why):
        read_report(
            signed_report(make_report(epoch_config, **but), signer), epoch_config, Ed25519Verifier()
        )


def test_a_report_is_accepted_once_and_its_clock_may_be_wrong(epoch_config: EpochConfig) -> None:
    clocks, report = NodeClockOffsets(), make_report(epoch_config)

    assert clocks.is_new(report)
    assert not clocks.is_new(report)
    assert clocks.behind_ms(report, 6_000) == 900
    late = make_report(epoch_config, reported_ms=6_100)
    assert clocks.behind_ms(late, 7_500) == 900
    assert clocks.behind_ms(make_report(epoch_config, reported_ms=100), 8_000) == 7_900


def test_replicas_reach_this_release_in_a_frame_that_older_engines_skip(epoch_config):
    replicas = (ReplicaStatus("stock-1", 1, next(iter(ReplicaHealth))),)
    status = FleetStatus((ServiceStatus("stock", True, None, replicas=replicas),))
    frames = encode_observations([StatusObservation(5_000, status)])

    seen, _ = unpack_report(make_report(epoch_config, seen=frames), epoch_config, FLEET, 0)

    assert seen == [StatusObservation(5_000, status)]
    assert [b"replicas" in data for number, data in frames if number < len(KINDS)] == [False]
