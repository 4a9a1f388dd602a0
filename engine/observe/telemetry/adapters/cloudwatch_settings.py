"""Settings of the CloudWatch source."""

import msgspec

from engine.observe.telemetry.adapters.log_lines import LogFormat
from engine.observe.telemetry.records import MetricKind


class CloudWatchMetric(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One CloudWatch metric to query."""

    service: str
    """The service that the metric belongs to."""
    name: str
    """The metric's name in Incident Commander."""
    namespace: str
    """The CloudWatch namespace, such as ``AWS/ECS``."""
    metric: str
    """The metric's name in CloudWatch."""
    dimensions: dict[str, str] = {}
    """The dimensions that select the metric, by name."""
    stat: str = "Average"
    """The CloudWatch statistic, such as ``Average`` or ``Sum``."""
    kind: MetricKind = MetricKind.GAUGE
    """The metric type."""


class LogGroup(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One log group to follow."""

    service: str
    """The service that writes to the log group."""
    group: str
    """The name of the log group."""
    format: LogFormat = LogFormat.JSON
    """The format of the log lines."""


class CloudWatchConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The metrics, log groups and alarms to read from CloudWatch."""

    metric: tuple[CloudWatchMetric, ...] = ()
    """The CloudWatch metrics to query."""
    log: tuple[LogGroup, ...] = ()
    """The log groups to follow."""
    period_s: int = 60
    """The period over which CloudWatch aggregates each metric, in seconds."""
    poll_s: float = 10.0
    """Polling interval for metrics and logs."""
    alarm_queue: str = ""
    """URL of the SQS queue that receives alarms from an SNS topic, or empty for none.

    ``{process}`` is replaced by the agent's name or ``engine``. Each process needs its own queue,
    because SQS delivers a message to only one reader.
    """
    states_s: float = 30.0
    """Seconds between reads of all CloudWatch alarm states. These reads find alarms whose notification was missed."""
    alarm_services: dict[str, str] = {}
    """Maps alarm names to services."""
    alarm_dimension: str = "ServiceName"
    """The dimension that names the service of an alarm that is not in ``alarm_services``."""
