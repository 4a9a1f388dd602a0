"""The Monitoring stack: CloudWatch alarms, a dashboard and a budget.

It is deployed before the resources that it monitors, and refers to them by name. CloudFormation can
only roll back on an alarm that exists before the update starts, and the same holds for the bake
period.
"""

import zlib
from dataclasses import dataclass, replace

import aws_cdk as cdk
from aws_cdk import aws_budgets as budgets
from aws_cdk import aws_cloudwatch as cloudwatch
from aws_cdk import aws_cloudwatch_actions as actions
from aws_cdk import aws_sns as sns

from engine.core.aws.metrics_publisher import HEARTBEAT, NAMESPACE, QUORUM_MISSING
from infra.names import ResourceNames
from infra.stacks.context import StackContext
from infra.stacks.streams import StreamsStack

METRICS = NAMESPACE
"""The CloudWatch namespace of this project's metrics."""
UNHEALTHY = "Unhealthy"
"""Name of the metric that counts "degraded" responses from the health endpoint."""
BUDGET_STEPS = ((80, "ACTUAL"), (100, "ACTUAL"), (100, "FORECASTED"))


@dataclass(frozen=True)
class AlarmRule:
    """The definition of one alarm: a metric and its threshold."""

    name: str
    why: str
    metric: cloudwatch.Metric
    threshold: float
    minutes: int
    notifies_on_missing_data: bool = False
    """Whether missing data notifies people.

    It does not trigger a rollback, because there is no data before an environment's first engine starts.
    """
    comparison: cloudwatch.ComparisonOperator = cloudwatch.ComparisonOperator.GREATER_THAN_THRESHOLD
    silence_is_bad: bool = False
    """Whether missing data counts as breaching the threshold."""


@dataclass(frozen=True)
class MonitoringStack:
    """The parts of the Monitoring stack that other stacks use."""

    stack: cdk.Stack
    bad: cloudwatch.CfnCompositeAlarm


def build_monitoring(part: StackContext, streams: StreamsStack) -> MonitoringStack:
    """Create the CloudWatch alarms that detect a bad deployment, and one composite alarm over them all."""
    stack = part.stack("Monitoring", "alarms, dashboard and budget", streams.stack)
    people = _alarm_actions(part, stack, streams.people)
    alarms = [
        _add_alarm(stack, part.names.of(it.name), it, people) for it in alarm_rules(part.names)
    ]
    bad = cloudwatch.CfnCompositeAlarm(
        stack,
        "Bad",
        alarm_name=part.names.of("bad"),
        alarm_description="An alarm that guards deployments is firing: roll back",
        alarm_rule=" OR ".join(
            f'ALARM("{part.names.of(watch.name)}")' for watch in alarm_rules(part.names)
        ),
    )
    for alarm in alarms:
        bad.node.add_dependency(alarm)
    _add_dashboard(part, stack, alarms)
    _add_budget(part, stack)
    cdk.CfnOutput(stack, "BadAlarm", value=part.names.of("bad"))
    return MonitoringStack(stack, bad)


def build_task_monitoring(part: StackContext, topic: sns.ITopic, compute: cdk.Stack) -> None:
    """Create the alarms of a single task. They follow the task, so that its first start fires none."""
    stack = part.stack("Monitoring", "alarms and budget", compute)
    people = _alarm_actions(part, stack, topic)
    rules = {it.name: it for it in alarm_rules(part.names)}
    _add_alarm(stack, part.names.of("no-quorum"), rules["no-quorum"], people)
    down = replace(
        rules["engine-silent"],
        why="Incident Commander is down, so nothing is monitored, paged or fixed. "
        f"Run: aws logs tail {part.names.log_group('swarm')}",
        minutes=5,
        notifies_on_missing_data=False,
        silence_is_bad=True,
    )
    # Without the usual prefix, this alarm cannot roll back the deployment that repairs its cause.
    _add_alarm(stack, f"incident-commander-{part.environment.name}-down", down, people)
    _add_budget(part, stack)


def _alarm_actions(
    part: StackContext, stack: cdk.Stack, own: sns.ITopic
) -> list[actions.SnsAction]:
    """Notify the user's topic too. Its key may not admit CloudWatch, so it does not replace ``own``."""
    topics = [own]
    if arn := part.environment.facts.paging_topic:
        topics.append(sns.Topic.from_topic_arn(stack, "Paging", arn))
        cdk.CfnOutput(stack, "PagingTopicArn", value=arn)
    return [actions.SnsAction(it) for it in topics]


def _add_alarm(
    stack: cdk.Stack, name: str, watch: AlarmRule, people: list[actions.SnsAction]
) -> cloudwatch.Alarm:
    alarm = cloudwatch.Alarm(
        stack,
        watch.name,
        alarm_name=name,
        alarm_description=watch.why,
        metric=watch.metric,
        threshold=watch.threshold,
        comparison_operator=watch.comparison,
        evaluation_periods=watch.minutes,
        datapoints_to_alarm=watch.minutes,
        treat_missing_data=_missing_data_treatment(watch),
    )
    alarm.add_alarm_action(*people)
    alarm.add_ok_action(*people)
    if watch.notifies_on_missing_data:
        alarm.add_insufficient_data_action(*people)
    return alarm


def _missing_data_treatment(watch: AlarmRule) -> cloudwatch.TreatMissingData:
    if watch.silence_is_bad:
        return cloudwatch.TreatMissingData.BREACHING
    if watch.notifies_on_missing_data:
        return cloudwatch.TreatMissingData.MISSING
    return cloudwatch.TreatMissingData.NOT_BREACHING


def alarm_rules(names: ResourceNames) -> list[AlarmRule]:
    """Return the alarm rules of an environment."""
    environment = {"Environment": names.environment.name}
    return [
        AlarmRule(
            "unhealthy",
            "The health endpoint reports degraded",
            _metric(METRICS, UNHEALTHY, environment, "Sum"),
            0,
            2,
        ),
        AlarmRule(
            "dead-letters",
            "An alarm about a monitored service could not be processed and is in the "
            "dead-letter queue",
            _metric(
                "AWS/SQS",
                "ApproximateNumberOfMessagesVisible",
                {"QueueName": names.alarm_dead_letters},
                "Maximum",
            ),
            0,
            1,
        ),
        AlarmRule(
            "alarms-wait",
            "The engine is behind in reading alarms about monitored services from its queue",
            _metric(
                "AWS/SQS",
                "ApproximateAgeOfOldestMessage",
                {"QueueName": names.alarm_queue("engine")},
                "Maximum",
            ),
            120,
            3,
        ),
        AlarmRule(
            "ledger-throttled",
            "DynamoDB is throttling writes to the ledger table",
            # ThrottledRequests is not published per table alone. It also needs an operation
            # dimension.
            _metric(
                "AWS/DynamoDB", "WriteThrottleEvents", {"TableName": names.ledger_table}, "Sum"
            ),
            0,
            5,
        ),
        AlarmRule(
            "events-refused",
            "Kinesis is throttling the event stream: it has too few shards",
            _metric(
                "AWS/Kinesis",
                "WriteProvisionedThroughputExceeded",
                {"StreamName": names.event_stream},
                "Sum",
            ),
            0,
            5,
        ),
        AlarmRule(
            "no-quorum",
            "Too few agents are responding for a quorum: no action is taken until they recover",
            _metric(METRICS, QUORUM_MISSING, environment, "Maximum"),
            0,
            2,
        ),
        AlarmRule(
            "engine-silent",
            "The engine has stopped sending heartbeats: the UIs and notifications are down",
            _metric(METRICS, HEARTBEAT, environment, "Sum"),
            1,
            3,
            notifies_on_missing_data=True,
            comparison=cloudwatch.ComparisonOperator.LESS_THAN_THRESHOLD,
        ),
        *(
            AlarmRule(
                f"{name}-fails",
                f"The Lambda function {name} is failing",
                _metric("AWS/Lambda", "Errors", {"FunctionName": function}, "Sum"),
                0,
                2,
            )
            for name, function in (
                ("health", names.health_function),
                ("webhook", names.webhook_function),
                ("screens", names.screens_function),
            )
        ),
    ]


def _metric(
    namespace: str, name: str, dimensions: dict[str, str], statistic: str
) -> cloudwatch.Metric:
    return cloudwatch.Metric(
        namespace=namespace,
        metric_name=name,
        dimensions_map=dimensions,
        statistic=statistic,
        period=cdk.Duration.minutes(1),
    )


def _add_dashboard(part: StackContext, stack: cdk.Stack, alarms: list[cloudwatch.Alarm]) -> None:
    """Add a dashboard with the alarm states, and each monitored metric with its threshold."""
    dashboard = cloudwatch.Dashboard(stack, "Board", dashboard_name=part.names.of("board"))
    dashboard.add_widgets(
        cloudwatch.AlarmStatusWidget(title="Now", alarms=list(alarms), width=24, height=4)
    )
    dashboard.add_widgets(
        *(
            cloudwatch.AlarmWidget(title=watch.why, alarm=alarm, width=8, height=6)
            for watch, alarm in zip(alarm_rules(part.names), alarms, strict=True)
        )
    )


def _add_budget(part: StackContext, stack: cdk.Stack) -> None:
    """Add the monthly budget, which covers all resources with the environment's tag."""
    address = part.environment.owner.alarm_address
    subscriber = budgets.CfnBudget.SubscriberProperty(address=address, subscription_type="EMAIL")
    budgets.CfnBudget(
        stack,
        "Budget",
        budget=budgets.CfnBudget.BudgetDataProperty(
            # Another subscriber replaces the budget, and the replacement needs another name.
            budget_name=part.names.of(
                f"month-{zlib.crc32(address.encode()):x}" if address else "month"
            ),
            budget_type="COST",
            time_unit="MONTHLY",
            budget_limit=budgets.CfnBudget.SpendProperty(
                amount=part.environment.budget_usd_per_month, unit="USD"
            ),
            cost_filters={
                "TagKeyValue": [f"user:incident-commander:environment${part.environment.name}"]
            },
        ),
        notifications_with_subscribers=[
            budgets.CfnBudget.NotificationWithSubscribersProperty(
                notification=budgets.CfnBudget.NotificationProperty(
                    comparison_operator="GREATER_THAN",
                    notification_type=kind,
                    threshold=percent,
                    threshold_type="PERCENTAGE",
                ),
                subscribers=[subscriber],
            )
            for percent, kind in BUDGET_STEPS
        ]
        if address
        else None,
    )
