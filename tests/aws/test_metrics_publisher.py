"""The engine's metrics and heartbeat, checked against the AWS service model without a socket."""

import asyncio
import random
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Any

import boto3
import pytest
from botocore.stub import Stubber

from engine.core.aws.metrics_publisher import (
    CERTIFICATE,
    CLUSTER,
    STARTUP_GRACE_S,
    AwsEnvironment,
    MetricsPublisher,
    aws_environment_from,
)
from infra.functions import heartbeat
from tests.until import until

HOME = AwsEnvironment("prod", "ic-prod-state", "0123abcd")


class Noon:
    """A clock that only moves when it is set."""

    at_s = 5.0

    def monotonic_ns(self) -> int:
        return round(self.at_s * 1e9)

    def unix_ms(self) -> int:
        return 1_766_232_000_000


Stubbed = dict[str, tuple[Any, Stubber]]


@pytest.fixture
def stubbed() -> Iterator[Stubbed]:
    """Yield clients that send nothing and reject requests that violate the service model."""
    session = boto3.Session("AKIAEXAMPLE", "secret", region_name="us-east-1")
    clients = {name: session.client(name) for name in ("dynamodb", "cloudwatch")}
    found = {name: (client, Stubber(client)) for name, client in clients.items()}
    for _, stubber in found.values():
        stubber.activate()
    yield found
    for _, stubber in found.values():
        stubber.assert_no_pending_responses()


def all_published(stubbed: Stubbed) -> bool:
    try:
        for _, stubber in stubbed.values():
            stubber.assert_no_pending_responses()
    except AssertionError:
        return False
    return True


def publisher(
    stubbed: Stubbed, quorum: bool | None, identity: Mapping[str, str] = MappingProxyType({})
) -> MetricsPublisher:
    return MetricsPublisher(
        HOME,
        lambda name: stubbed[name][0],
        lambda: quorum,
        Noon(),
        random.Random(1),
        lambda: identity,
    )


async def test_the_heartbeat_has_the_format_that_the_health_check_reads(stubbed: Stubbed) -> None:
    item = {
        **heartbeat.KEY,
        "at_ms": {"N": "1766232000000"},
        "build": {"S": "0123abcd"},
    }
    stubbed["dynamodb"][1].add_response(
        "put_item", {}, {"TableName": "ic-prod-state", "Item": item}
    )

    assert await publisher(stubbed, quorum=True).beat()


async def test_the_heartbeat_includes_the_engine_identity_for_ui_clients(stubbed: Stubbed) -> None:
    known_by = {CLUSTER: "c7", CERTIFICATE: "-----BEGIN CERTIFICATE-----"}
    item = {
        **heartbeat.KEY,
        "at_ms": {"N": "1766232000000"},
        "build": {"S": "0123abcd"},
        "cluster": {"S": "c7"},
        "certificate": {"S": "-----BEGIN CERTIFICATE-----"},
    }
    stubbed["dynamodb"][1].add_response(
        "put_item", {}, {"TableName": "ic-prod-state", "Item": item}
    )

    assert await publisher(stubbed, quorum=True, identity=known_by).beat()


def expect_metrics(stubbed: Stubbed, **values: float) -> None:
    dimensions = [{"Name": "Environment", "Value": "prod"}]
    expected = {
        "Namespace": "IncidentCommander",
        "MetricData": [
            {"MetricName": name, "Dimensions": dimensions, "Value": value}
            for name, value in values.items()
        ],
    }
    stubbed["cloudwatch"][1].add_response("put_metric_data", {}, expected)


async def test_a_missing_quorum_is_reported_after_there_has_been_one(stubbed: Stubbed) -> None:
    answers = iter((None, False, True, False))
    publisher = MetricsPublisher(
        HOME, lambda name: stubbed[name][0], lambda: next(answers), Noon(), random.Random(1)
    )
    expect_metrics(stubbed, Heartbeat=1.0)
    expect_metrics(stubbed, Heartbeat=1.0)
    expect_metrics(stubbed, Heartbeat=1.0, QuorumMissing=0.0)
    expect_metrics(stubbed, Heartbeat=1.0, QuorumMissing=1.0)

    assert [await publisher.measure() for _ in range(4)] == [True] * 4


async def test_a_swarm_that_never_reaches_quorum_is_also_reported(stubbed: Stubbed) -> None:
    clock = Noon()
    publisher = MetricsPublisher(
        HOME, lambda name: stubbed[name][0], lambda: False, clock, random.Random(1)
    )
    clock.at_s += STARTUP_GRACE_S
    expect_metrics(stubbed, Heartbeat=1.0, QuorumMissing=1.0)

    assert await publisher.measure()


async def test_a_rejected_call_is_recorded_and_followed_by_a_backoff(stubbed: Stubbed) -> None:
    stubbed["dynamodb"][1].add_client_error("put_item", "ThrottlingException")
    metrics = publisher(stubbed, quorum=True)

    assert not await metrics.beat()

    assert metrics.circuits["state"].consecutive_failures == 1
    assert metrics.circuits["state"].why.startswith("ThrottlingException")
    assert metrics.circuits["state"].wait_s(5.0) > 0
    assert metrics.circuits["metrics"].failures == 0


async def test_heartbeat_and_metrics_are_published_at_once_and_stop_on_request(
    stubbed: Stubbed,
) -> None:
    stubbed["dynamodb"][1].add_response("put_item", {})
    stubbed["cloudwatch"][1].add_response("put_metric_data", {})
    metrics = publisher(stubbed, quorum=True)

    running = asyncio.create_task(metrics.run())
    await until(lambda: all_published(stubbed), 10)
    running.cancel()

    with pytest.raises(asyncio.CancelledError):
        await running
    assert [circuit.failures for circuit in metrics.circuits.values()] == [0, 0]


def test_only_our_own_tasks_have_an_aws_environment() -> None:
    task = {"IC_ENVIRONMENT": "prod", "IC_STATE_TABLE": "ic-prod-state", "IC_BUILD": "0123abcd"}

    assert aws_environment_from(task) == HOME
    assert aws_environment_from({"HOME": "/root"}) is None
