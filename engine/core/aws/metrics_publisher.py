"""Publishing of the engine's heartbeat and the quorum status to AWS.

The health check reads the heartbeat from the state table, and alarms watch the CloudWatch metrics.
Both describe the present, so a value that could not be sent is dropped. The task's environment
variables identify the deployment.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple

from engine.core.aws.circuit import CircuitBreaker
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.core.clock import Clock

NAMESPACE = "IncidentCommander"
"""CloudWatch namespace of our metrics. The engine's role cannot write to any other."""
HEARTBEAT = "Heartbeat"
"""Name of a metric that is published with the value 1 every minute."""
QUORUM_MISSING = "QuorumMissing"
"""Name of a metric that is 1 while fewer agents than a quorum respond, and 0 otherwise."""
HEARTBEAT_KEY = "heartbeat/engine"
"""Key of the state table item that holds the time of the engine's last heartbeat."""
CLUSTER = "cluster"
"""Attribute of the heartbeat item: the genesis digest in hexadecimal."""
CERTIFICATE = "certificate"
"""Attribute of the heartbeat item: the PEM certificate by which UI clients verify the engine.

It is absent if the engine accepts no remote clients.
"""
HEARTBEAT_INTERVAL_S = 15.0
"""The health check considers the engine dead after 60 s without a heartbeat."""
METRICS_INTERVAL_S = 60.0
"""Alarms are evaluated once a minute."""
STARTUP_GRACE_S = 300.0
"""A missing quorum is not reported this long after startup: an alarm would roll back the deployment."""


class AwsEnvironment(NamedTuple):
    """The AWS environment that an engine is deployed in."""

    environment: str
    table: str
    """Name of the DynamoDB state table."""
    build: str


def aws_environment_from(variables: Mapping[str, str]) -> AwsEnvironment | None:
    """Read the AWS deployment's name, state table and build from environment variables.

    Returns None if the name or the table is not set, as is the case outside the engine's ECS tasks.
    """
    environment, table = variables.get("IC_ENVIRONMENT", ""), variables.get("IC_STATE_TABLE", "")
    if not environment or not table:
        return None
    return AwsEnvironment(environment, table, variables.get("IC_BUILD", ""))


class MetricsPublisher:
    """Publishes the swarm's health to AWS while the engine runs."""

    def __init__(
        self,
        home: AwsEnvironment,
        client: Callable[[str], Client],
        quorum: Callable[[], bool | None],
        clock: Clock,
        rng: random.Random,
        identity: Callable[[], Mapping[str, str]] = dict,
    ) -> None:
        """Set up the publisher.

        ``quorum`` returns whether enough agents respond to reach a decision, or None if that is not
        known yet. ``identity`` returns the attributes that identify this engine: ``CLUSTER`` and
        ``CERTIFICATE``.
        """
        self.circuits = {"state": CircuitBreaker(), "metrics": CircuitBreaker()}
        self._home = home
        self._make = client
        self._clients: dict[str, Client] = {}
        self._quorum = quorum
        self._clock = clock
        self._rng = rng
        self._identity = identity
        self._began_s = self._now_s()
        self._has_decided = False

    async def run(self) -> None:
        """Publish the heartbeat and the metrics until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._again(self.beat, self.circuits["state"], HEARTBEAT_INTERVAL_S))
            tasks.create_task(
                self._again(self.measure, self.circuits["metrics"], METRICS_INTERVAL_S)
            )

    async def _again(
        self, publish: Callable[[], Awaitable[bool]], circuit: CircuitBreaker, every_s: float
    ) -> None:
        while True:
            is_published = circuit.may_ask(self._now_s()) and await publish()
            await asyncio.sleep(
                every_s if is_published else max(0.01, circuit.wait_s(self._now_s()))
            )

    async def beat(self) -> bool:
        """Write a heartbeat with the time and the engine's build to DynamoDB. Return True on success."""
        item = {
            "key": {"S": HEARTBEAT_KEY},
            "at_ms": {"N": str(self._clock.unix_ms())},
            "build": {"S": self._home.build or "unknown"},
            **{name: {"S": value} for name, value in self._identity().items()},
        }
        return await self._call_with_breaker(self.circuits["state"], self._put_item, item)

    async def measure(self) -> bool:
        """Publish the CloudWatch metrics. Return True on success."""
        values = {HEARTBEAT: 1.0}
        quorum = self._quorum()
        self._has_decided |= quorum is True
        starts = not self._has_decided and self._now_s() < self._began_s + STARTUP_GRACE_S
        if quorum is not None and not starts:
            values[QUORUM_MISSING] = float(not quorum)
        return await self._call_with_breaker(self.circuits["metrics"], self._put_metrics, values)

    async def _call_with_breaker(
        self, circuit: CircuitBreaker, work: Callable[..., None], payload: Mapping[str, object]
    ) -> bool:
        try:
            await asyncio.to_thread(work, payload)
        except AWS_ERRORS as error:
            circuit.failed(self._now_s(), self._rng.random(), f"{error_code(error)}: {error}")
            return False
        circuit.answered()
        return True

    # --- called in a worker thread ----------------------------------------------------------------

    def _put_item(self, item: Mapping[str, object]) -> None:
        self._client("dynamodb").put_item(TableName=self._home.table, Item=item)

    def _put_metrics(self, values: Mapping[str, float]) -> None:
        dimensions = [{"Name": "Environment", "Value": self._home.environment}]
        self._client("cloudwatch").put_metric_data(
            Namespace=NAMESPACE,
            MetricData=[
                {"MetricName": name, "Dimensions": dimensions, "Value": value}
                for name, value in values.items()
            ],
        )

    def _client(self, service: str) -> Client:
        if service not in self._clients:
            self._clients[service] = self._make(service)
        return self._clients[service]

    def _now_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9
