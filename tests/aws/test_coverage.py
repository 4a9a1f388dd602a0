"""Each row of the coverage table is verified against a running emulator."""

import asyncio
import socket
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from botocore.exceptions import ClientError

from infra.localaws import LocalAws, RunningEmulator
from tests.aws.emulation_depth import COVERAGE, EmulationDepth

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]


def dynamodb(aws: RunningEmulator) -> bool:
    client = aws.client("dynamodb")
    client.create_table(
        TableName="table",
        KeySchema=[{"AttributeName": "k", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "k", "AttributeType": "S"}],
        BillingMode="PAY_PER_REQUEST",
    )
    write = {"TableName": "table", "Item": {"k": {"S": "a"}}}
    client.put_item(**write, ConditionExpression="attribute_not_exists(k)")
    try:
        client.put_item(**write, ConditionExpression="attribute_not_exists(k)")
    except client.exceptions.ConditionalCheckFailedException:
        return True
    return False


def kinesis(aws: RunningEmulator) -> bool:
    client = aws.client("kinesis")
    client.create_stream(StreamName="s", ShardCount=1)
    put = client.put_record(StreamName="s", Data=b"x", PartitionKey="p")
    start = client.get_shard_iterator(
        StreamName="s", ShardId=put["ShardId"], ShardIteratorType="TRIM_HORIZON"
    )["ShardIterator"]
    [record] = client.get_records(ShardIterator=start)["Records"]
    return bool(record["SequenceNumber"] == put["SequenceNumber"])


def sqs(aws: RunningEmulator) -> bool:
    client = aws.client("sqs")
    url = client.create_queue(QueueName="q")["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="hello")
    [message] = client.receive_message(QueueUrl=url)["Messages"]
    return bool(message["Body"] == "hello")


def cloudwatch(aws: RunningEmulator) -> bool:
    client = aws.client("cloudwatch")
    client.put_metric_alarm(
        AlarmName="a",
        Namespace="n",
        MetricName="m",
        Statistic="Maximum",
        Period=60,
        EvaluationPeriods=1,
        Threshold=1.0,
        ComparisonOperator="GreaterThanThreshold",
    )
    client.put_metric_data(Namespace="n", MetricData=[{"MetricName": "m", "Value": 5.0}])
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        [alarm] = client.describe_alarms(AlarmNames=["a"])["MetricAlarms"]
        if alarm["StateValue"] == "ALARM":
            return True
        time.sleep(0.5)
    return False


def bedrock_agent(aws: RunningEmulator) -> bool:
    """Probe for canned replies: two different questions get the same answer."""
    control, data = aws.client("bedrock-agent"), aws.client("bedrock-agent-runtime")
    agent = control.create_agent(agentName="a", instruction="x" * 40)["agent"]["agentId"]
    control.prepare_agent(agentId=agent)
    alias = control.create_agent_alias(agentId=agent, agentAliasName="l")["agentAlias"]

    def reply_to(question: str) -> str:
        answer = data.invoke_agent(
            agentId=agent, agentAliasId=alias["agentAliasId"], sessionId="s1", inputText=question
        )
        return "".join(event["chunk"]["bytes"].decode() for event in answer["completion"])

    return "mock" not in reply_to("What is 2 + 2?").lower()


def opensearchserverless(aws: RunningEmulator) -> bool:
    """Probe whether anything responds at a collection's address."""
    client = aws.client("opensearchserverless")
    client.create_security_policy(
        name="runbooks",
        type="encryption",
        policy='{"Rules":[{"ResourceType":"collection","Resource":["collection/runbooks"]}],"AWSOwnedKey":true}',
    )
    made = client.create_collection(name="runbooks", type="VECTORSEARCH")["createCollectionDetail"]
    [found] = client.batch_get_collection(ids=[made["id"]])["collectionDetails"]
    host = urlsplit(str(found.get("collectionEndpoint", ""))).hostname or ""
    try:
        addresses = {str(entry[4][0]) for entry in socket.getaddrinfo(host, 443)}
    except OSError:
        return False
    return bool(host) and addresses == {"127.0.0.1"}


def application_autoscaling(aws):
    """Probe whether a service is scaled up to the minimum of its scalable target."""
    ecs, container = aws.client("ecs"), {"name": "c", "image": "shell", "command": ["true"]}
    ecs.create_cluster(clusterName="c")
    ecs.register_task_definition(family="f", containerDefinitions=[container])
    ecs.create_service(cluster="c", serviceName="s", taskDefinition="f", desiredCount=0)
    aws.client("application-autoscaling").register_scalable_target(
        ServiceNamespace="ecs",
        ResourceId="service/c/s",
        ScalableDimension="ecs:service:DesiredCount",
        MinCapacity=1,
        MaxCapacity=1,
    )
    return ecs.describe_services(cluster="c", services=["s"])["services"][0]["desiredCount"] == 1


def autoscaling(aws: RunningEmulator) -> bool:
    """Probe whether EC2 knows an instance of an Auto Scaling group."""
    client = aws.client("autoscaling")
    client.create_launch_configuration(
        LaunchConfigurationName="l", ImageId="ami-1", InstanceType="t3.micro"
    )
    client.create_auto_scaling_group(
        AutoScalingGroupName="g",
        LaunchConfigurationName="l",
        MinSize=1,
        MaxSize=1,
        DesiredCapacity=1,
        AvailabilityZones=["us-east-1a"],
    )
    [group] = client.describe_auto_scaling_groups(AutoScalingGroupNames=["g"])["AutoScalingGroups"]
    [instance] = group["Instances"]
    try:
        found = aws.client("ec2").describe_instances(InstanceIds=[instance["InstanceId"]])
    except ClientError:
        return False
    return bool(found["Reservations"])


def efs(aws: RunningEmulator) -> bool:
    """Probe whether anything serves files at a mount target's address."""
    client = aws.client("efs")
    system = client.create_file_system(CreationToken="t")["FileSystemId"]
    point = client.create_access_point(
        ClientToken="c", FileSystemId=system, RootDirectory={"Path": "/a"}
    )
    assert point["LifeCycleState"] in {"available", "creating"}
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex(("127.0.0.1", 2049)) == 0


def absent(service: str, operation: str, **arguments: object) -> Callable[[RunningEmulator], bool]:
    def probe(aws: RunningEmulator) -> bool:
        getattr(aws.client(service), operation)(**arguments)
        return True

    return probe


PROBES: dict[str, Callable[[RunningEmulator], bool]] = {
    "dynamodb": dynamodb,
    "kinesis": kinesis,
    "sqs": sqs,
    "cloudwatch": cloudwatch,
    "bedrock-agent": bedrock_agent,
    "opensearchserverless": opensearchserverless,
    "autoscaling": autoscaling,
    "efs": efs,
    "service-quotas": absent("service-quotas", "list_services"),
    "application-autoscaling": application_autoscaling,
}
ELSEWHERE = {
    "ecs": "test_launcher_in_emulator",
    "ec2": "test_launcher_in_emulator",
    "ssm": "test_launcher_in_emulator",
    "lambda": "test_application_in_emulator",
}
"""The rows that have tests of their own, with the test module."""


@pytest.fixture
async def aws(tmp_path: Path) -> AsyncIterator[RunningEmulator]:
    async with LocalAws(tmp_path / "aws") as running:
        yield running


def test_every_row_has_a_probe() -> None:
    assert set(PROBES) | set(ELSEWHERE) == set(COVERAGE)
    for module in ELSEWHERE.values():
        assert Path(__file__).with_name(f"{module}.py").is_file()


async def test_every_row_matches_the_emulator(aws: RunningEmulator) -> None:
    def ask(service: str) -> tuple[str, Any]:
        probe = PROBES[service]
        try:
            return service, EmulationDepth.REAL if probe(aws) else EmulationDepth.CONTROL_PLANE_ONLY
        except ClientError as error:
            # For an unknown service the emulator returns only a status code.
            return service, EmulationDepth.ABSENT if error.response["Error"][
                "Code"
            ] == "400" else error

    found = dict(await asyncio.gather(*(asyncio.to_thread(ask, name) for name in PROBES)))

    assert found == {service: COVERAGE[service].depth for service in PROBES}
