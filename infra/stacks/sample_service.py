"""A sample ECS service, with a metric and an alarm, for the emulator's swarm to monitor.

It exists only in emulated environments, because a real account has its own fleet. The monitoring
settings are in ``assets/watched/local``.
"""

import aws_cdk as cdk
from aws_cdk import aws_cloudwatch as cloudwatch
from aws_cdk import aws_cloudwatch_actions as actions
from aws_cdk import aws_ecs as ecs
from aws_cdk import aws_logs as logs

from infra.stacks.context import StackContext, suppress_rule
from infra.stacks.networking import NetworkingStack
from infra.stacks.security import SecurityStack
from infra.stacks.streams import StreamsStack, log_retention

SERVICE = "orders"
IMAGE = "watched-service:local"
"""The image name that the emulator's launcher maps to ``lab.aws_emulator.watched_service``."""


def build_sample_service(
    part: StackContext, security: SecurityStack, networking: NetworkingStack, streams: StreamsStack
) -> cdk.Stack:
    """Create a service that reports its errors to CloudWatch, and an alarm on those errors."""
    stack = part.stack(
        "Watched",
        "a sample service for the emulated swarm to monitor",
        security.stack,
        networking.stack,
        streams.stack,
    )
    cluster = ecs.Cluster(
        stack,
        "Fleet",
        cluster_name=part.names.of("watched"),
        vpc=networking.vpc,
        container_insights_v2=ecs.ContainerInsights.ENABLED,
    )
    log = logs.LogGroup(
        stack,
        "FleetLog",
        log_group_name=part.names.log_group("watched"),
        encryption_key=security.key,
        retention=log_retention(part.environment.sizes.log_days),
        removal_policy=part.removal,
    )
    task = ecs.FargateTaskDefinition(
        stack, "Task", family=part.names.of(SERVICE), cpu=256, memory_limit_mib=512
    )
    suppress_rule(
        task,
        "AwsSolutions-ECS2",
        "The only environment variable is the region, which is not a secret",
    )
    suppress_rule(task, "AwsSolutions-IAM5", "The CDK's own grant for the task's log streams")
    task.add_container(
        SERVICE,
        image=ecs.ContainerImage.from_registry(IMAGE),
        container_name=SERVICE,
        command=[SERVICE],
        environment={"AWS_DEFAULT_REGION": part.environment.region},
        readonly_root_filesystem=True,
        logging=ecs.LogDriver.aws_logs(log_group=log, stream_prefix=SERVICE),
    )
    ecs.FargateService(
        stack,
        "Service",
        service_name=SERVICE,
        cluster=cluster,
        task_definition=task,
        desired_count=1,
        min_healthy_percent=0,
        max_healthy_percent=100,
        assign_public_ip=False,
        security_groups=[networking.swarm],
        vpc_subnets=networking.private_subnet(part.environment.zones[0]),
    )
    alarm = cloudwatch.Alarm(
        stack,
        "Errors",
        alarm_name=part.names.of(f"{SERVICE}-errors"),
        alarm_description="Requests to the sample service are failing",
        metric=cloudwatch.Metric(
            namespace="Shop",
            metric_name="Errors",
            dimensions_map={"ServiceName": SERVICE},
            statistic="Maximum",
            period=cdk.Duration.seconds(10),
        ),
        threshold=0.5,
        evaluation_periods=1,
        comparison_operator=cloudwatch.ComparisonOperator.GREATER_THAN_THRESHOLD,
    )
    alarm_action = actions.SnsAction(streams.alarms)
    alarm.add_alarm_action(alarm_action)
    alarm.add_ok_action(alarm_action)
    return stack
