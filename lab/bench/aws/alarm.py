"""Benchmark of the delay between a CloudWatch alarm and the resulting incident.

A service runs as an emulated ECS task, reports its errors to CloudWatch and starts to fail. The
emulator evaluates the alarm, SNS delivers it to each agent's queue, and an agent reports an
incident. Only our share is measured: from the alarm's state change until that report is in the
engine's ledger.
"""

import asyncio
import os
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from engine.consensus.cluster.bootstrap import agent_roster
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.codec import Malformed, decode
from engine.core.paths import DataPaths
from engine.core.types import IncidentOpened, Signed, Submission
from engine.observe.telemetry.adapters.cloudwatch import alarm_in
from engine.observe.telemetry.buffer import buffer_time_range
from infra.deploy.source import REPOSITORY
from infra.localaws import LocalAws, RunningEmulator
from lab.aws_emulator.task_processes import task_pids
from lab.bench.aws import BenchmarkStepError, make_ledger_table
from lab.bench.figure import Figure

TARGET_S = 2.0
WARMUP_S = 15.0
"""Warm-up time, because a service is not evaluated during its first seconds."""
TIMEOUT_S = 180.0
FLEET = """
name = "tiny"

[slo]
subject = "orders"
availability_permille = 990
latency_ms = 1000
hold_ms = 5000

[[service]]
name = "orders"
kind = "http"
release = "orders:1"
"""
SETTINGS = """
fleet = "fleet.toml"

[automation]
low = "auto"

[resources.orders]
type = "ecs"
cluster = "shop"
service = "orders"

[cloudwatch]
alarm_queue = "{queue}-{{process}}"
poll_s = 2
log = [{{ service = "orders", group = "orders" }}]

[mirror]
table = "ledger"

[events]
stream = "events"
bus = "events"
"""


def alarm_figures(on_progress: Callable[[str], None]) -> list[Figure]:
    """Measure the delay from a CloudWatch alarm to the incident that it opens.

    Progress messages go to the given callback.

    Raises:
        BenchmarkStepError: The alarm did not lead to an incident.
    """
    with tempfile.TemporaryDirectory(prefix="alarm-bench-") as name:
        took_s = asyncio.run(_measure(Path(name)))
    on_progress(f"an incident opened {took_s:.2f} s after its alarm")
    return [
        Figure(
            "engine's delay from alarm to incident",
            round(took_s, 2),
            "s",
            TARGET_S,
            "lower",
            took_s <= TARGET_S,
            {"alarms": 1, "load": round(os.getloadavg()[0], 1)},
        )
    ]


async def _measure(root: Path) -> float:
    async with LocalAws(root / "aws") as aws:
        queue, config = prepare_engine(aws, root)
        paths = DataPaths(root / "run")
        log = (root / "engine.log").open("wb")
        engine = await asyncio.create_subprocess_exec(
            *(sys.executable, "main.py", "serve", "engine", "--config", str(config)),
            *("--data-dir", str(paths.root)),
            cwd=REPOSITORY,
            env={**os.environ, **aws.environment()},
            stdin=asyncio.subprocess.PIPE,
            stdout=log,
            stderr=log,
        )
        assert engine.stdin is not None
        try:
            await _until(lambda: len(task_pids(aws)) == 1 and monitored_s(paths) > WARMUP_S)
            [task] = task_pids(aws)
            os.kill(task, signal.SIGUSR1)
            await _until(lambda: first_claim_ms(paths) > 0)
            return delay_s(aws, queue, paths)
        finally:
            engine.stdin.close()
            await engine.wait()
            log.close()


async def _until(holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not holds():
        if time.monotonic() > deadline:
            raise BenchmarkStepError(f"the alarm opened no incident within {TIMEOUT_S:.0f} s")
        await asyncio.sleep(0.1)


def prepare_engine(aws: RunningEmulator, root: Path) -> tuple[str, Path]:
    """Create the AWS resources and settings for an engine that monitors one emulated service.

    Returns:
        The prefix of the queue URLs, and the engine's settings file in ``root``.
    """
    start_service(aws)
    queue = make_alarm(aws)
    make_ledger_table(aws.client("dynamodb"), "ledger")
    aws.client("kinesis").create_stream(StreamName="events", ShardCount=1)
    aws.client("events").create_event_bus(Name="events")
    (root / "fleet.toml").write_text(FLEET)
    config = root / "aws.toml"
    config.write_text(SETTINGS.format(queue=queue))
    return queue, config


def start_service(aws: RunningEmulator) -> None:
    """Start an ECS service with one task that reports its errors to CloudWatch."""
    ecs = aws.client("ecs")
    ecs.create_cluster(clusterName="shop")
    aws.client("logs").create_log_group(logGroupName="orders")
    log = {"awslogs-group": "orders", "awslogs-region": "us-east-1", "awslogs-stream-prefix": "ecs"}
    defined = ecs.register_task_definition(
        family="orders",
        requiresCompatibilities=["FARGATE"],
        networkMode="awsvpc",
        cpu="256",
        memory="512",
        containerDefinitions=[
            {
                "name": "orders",
                "image": "watched-service",
                "command": ["orders"],
                "logConfiguration": {"logDriver": "awslogs", "options": log},
                "environment": [{"name": k, "value": v} for k, v in aws.environment().items()],
            }
        ],
    )
    ecs.create_service(
        cluster="shop",
        serviceName="orders",
        taskDefinition=defined["taskDefinition"]["taskDefinitionArn"],
        desiredCount=1,
        launchType="FARGATE",
    )


def make_alarm(aws: RunningEmulator) -> str:
    """Create a CloudWatch error alarm that notifies one SQS queue per consumer, via SNS.

    The consumers are the five agents, the engine and the benchmark itself. Return the common prefix
    of the queue URLs.
    """
    sns, sqs = aws.client("sns"), aws.client("sqs")
    topic = sns.create_topic(Name="alarms")["TopicArn"]
    url = ""
    for process in (*(agent for agent, _ in agent_roster(5)), "witness", "engine"):
        url = sqs.create_queue(QueueName=f"alarms-{process}")["QueueUrl"]
        found = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])
        arn = found["Attributes"]["QueueArn"]
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn)
    aws.client("cloudwatch").put_metric_alarm(
        AlarmName="orders-errors",
        Namespace="Shop",
        MetricName="Errors",
        Dimensions=[{"Name": "ServiceName", "Value": "orders"}],
        Statistic="Maximum",
        Period=10,
        EvaluationPeriods=1,
        Threshold=0.5,
        ComparisonOperator="GreaterThanThreshold",
        AlarmActions=[topic],
        OKActions=[topic],
    )
    return url.removesuffix("-engine")


def monitored_s(paths: DataPaths) -> float:
    """Return how many seconds of telemetry the engine has recorded."""
    try:
        first, last = buffer_time_range(paths.telemetry_buffer)
    except Malformed:
        return 0.0
    return last - first


def first_claim_ms(paths: DataPaths) -> int:
    """Return when the first incident report reached the engine's ledger (Unix ms), or 0."""
    if not paths.engine_ledger.exists():
        return 0
    ledger = open_ledger(paths.engine_ledger)
    try:
        for entry, received_ms in ledger.read_stamped():
            for signed in entry.batch:
                operations = decode(decode(signed, Signed).payload, Submission).operations
                if any(isinstance(operation, IncidentOpened) for operation in operations):
                    return received_ms
    finally:
        ledger.close()
    return 0


def delay_s(aws: RunningEmulator, queue: str, paths: DataPaths) -> float:
    """Return the seconds from the alarm's state change to the incident report in the ledger."""
    sqs = aws.client("sqs")
    messages = sqs.receive_message(QueueUrl=f"{queue}-witness", MaxNumberOfMessages=10)["Messages"]
    alarms = [alarm_in(message["Body"], {}, "ServiceName") for message in messages]
    [fired] = [alarm for alarm in alarms if alarm is not None and alarm.firing]
    return first_claim_ms(paths) / 1_000 - fired.t
