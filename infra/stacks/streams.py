"""The Streams stack: incoming alarms, and outgoing events and notifications."""

import json
from dataclasses import dataclass

import aws_cdk as cdk
from aws_cdk import aws_events as events
from aws_cdk import aws_iam as iam
from aws_cdk import aws_kinesis as kinesis
from aws_cdk import aws_logs as logs
from aws_cdk import aws_sns as sns
from aws_cdk import aws_sns_subscriptions as subscriptions
from aws_cdk import aws_sqs as sqs

from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.security import SecurityStack

EVENT_SOURCE = "incident-commander"
ENGINE = "engine"
"""The engine's name among the consumers of alarm queues."""
MAX_RECEIVE_COUNT = 5
"""Number of deliveries after which an alarm moves to the dead-letter queue."""


@dataclass(frozen=True)
class StreamsStack:
    """The parts of the Streams stack that other stacks use."""

    stack: cdk.Stack
    outgoing: kinesis.Stream
    bus: events.EventBus
    alarms: sns.Topic
    dead_letters: sqs.Queue
    people: sns.Topic


def build_streams(part: StackContext, security: SecurityStack) -> StreamsStack:
    """Create the Kinesis stream, the event bus, and the alarm topic, queues and dead-letter queue."""
    stack = part.stack("Streams", "incoming alarms and outgoing events", security.stack)
    names = part.names
    stream = kinesis.Stream(
        stack,
        "Events",
        stream_name=names.event_stream,
        shard_count=part.environment.sizes.kinesis_shards,
        encryption=kinesis.StreamEncryption.KMS,
        encryption_key=security.key,
        retention_period=cdk.Duration.hours(168 if part.environment.protected else 24),
        removal_policy=part.removal,
    )
    suppress_rule(
        stream,
        "AwsSolutions-KDS3",
        "A customer managed key is used, so that access can be audited and revoked",
    )
    dead = _queue(part, stack, security, "DeadAlarms", names.alarm_dead_letters, None)
    alarms = _topic(stack, security, "Alarms", names.alarm_topic)
    queues = {
        process: _queue(
            part,
            stack,
            security,
            f"Alarms-{process}",
            names.alarm_queue(process),
            sqs.DeadLetterQueue(max_receive_count=MAX_RECEIVE_COUNT, queue=dead),
        )
        for process in (ENGINE, *part.environment.placement.zone_of)
    }
    for queue in queues.values():
        alarms.add_subscription(subscriptions.SqsSubscription(queue))
    people = add_people_topic(part, stack, security)
    bus = _add_event_bus(part, stack, security)
    for name, value in (
        ("EventStream", stream.stream_name),
        ("EventBus", bus.event_bus_name),
        ("AlarmTopicArn", alarms.topic_arn),
        ("AlarmQueueUrl", queues[ENGINE].queue_url),
        ("PeopleTopicArn", people.topic_arn),
    ):
        cdk.CfnOutput(stack, name, value=value)
    return StreamsStack(stack, stream, bus, alarms, dead, people)


def _queue(
    part: StackContext,
    stack: cdk.Stack,
    security: SecurityStack,
    identity: str,
    name: str,
    dead: sqs.DeadLetterQueue | None,
) -> sqs.Queue:
    return sqs.Queue(
        stack,
        identity,
        queue_name=name,
        encryption=sqs.QueueEncryption.KMS,
        encryption_master_key=security.key,
        data_key_reuse=cdk.Duration.hours(1),
        enforce_ssl=True,
        # The maximum retention in SQS, so that an outage over a holiday loses no alarms.
        retention_period=cdk.Duration.days(14),
        visibility_timeout=cdk.Duration.seconds(60),
        receive_message_wait_time=cdk.Duration.seconds(20),
        dead_letter_queue=dead,
        removal_policy=part.removal,
    )


def _topic(stack: cdk.Stack, security: SecurityStack, identity: str, name: str) -> sns.Topic:
    topic = sns.Topic(stack, identity, topic_name=name, master_key=security.key, enforce_ssl=True)
    topic.add_to_resource_policy(
        iam.PolicyStatement(
            sid="AlarmsOfThisAccount",
            principals=[iam.ServicePrincipal("cloudwatch.amazonaws.com")],
            actions=["sns:Publish"],
            resources=[topic.topic_arn],
            conditions={"StringEquals": {"aws:SourceAccount": cdk.Stack.of(topic).account}},
        )
    )
    return topic


def _add_event_bus(
    part: StackContext, stack: cdk.Stack, security: SecurityStack
) -> events.EventBus:
    """Add the environment's EventBridge bus, and a rule that copies its events to CloudWatch Logs.

    The log makes it possible to verify whether an event was sent.
    """
    name = part.names.log_group("bus")
    bus = events.EventBus(stack, "Bus", event_bus_name=part.names.event_bus)
    group = logs.LogGroup(
        stack,
        "BusLog",
        log_group_name=name,
        encryption_key=security.key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    # Defined directly, because the CDK would add a Lambda function just to write this policy.
    policy = logs.CfnResourcePolicy(
        stack,
        "BusMayLog",
        policy_name=part.names.of("bus-may-log"),
        policy_document=json.dumps(
            {
                "Version": "2012-10-17",
                "Statement": [
                    {
                        "Effect": "Allow",
                        "Principal": {
                            "Service": ["events.amazonaws.com", "delivery.logs.amazonaws.com"]
                        },
                        "Action": ["logs:CreateLogStream", "logs:PutLogEvents"],
                        "Resource": part.names.arn("logs", f"log-group:{name}:*"),
                    }
                ],
            }
        ),
    )
    rule = events.CfnRule(
        stack,
        "LogEverything",
        name=part.names.of("log-everything"),
        event_bus_name=bus.event_bus_name,
        event_pattern={"source": [EVENT_SOURCE]},
        targets=[
            events.CfnRule.TargetProperty(id="log", arn=part.names.arn("logs", f"log-group:{name}"))
        ],
    )
    rule.add_resource_dependency(policy)
    rule.node.add_dependency(group)
    return bus


def log_retention(days: int) -> logs.RetentionDays:
    """Return the CloudWatch Logs retention setting for a number of days.

    Raises:
        KeyError: The number of days is not supported.
    """
    return {
        7: logs.RetentionDays.ONE_WEEK,
        30: logs.RetentionDays.ONE_MONTH,
        365: logs.RetentionDays.ONE_YEAR,
    }[days]


def add_people_topic(part: StackContext, stack: cdk.Stack, security: SecurityStack) -> sns.Topic:
    """Add the topic for pages and for the alarms about the deployment."""
    people = _topic(stack, security, "People", part.names.people_topic)
    if part.environment.owner.alarm_address:
        people.add_subscription(
            subscriptions.EmailSubscription(part.environment.owner.alarm_address)
        )
    return people
