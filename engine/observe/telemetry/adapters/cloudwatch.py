"""Parsers for CloudWatch metric data, alarms (through SNS and SQS) and log events. No I/O.

Sources: CloudWatch API reference ``GetMetricData``; "Amazon SNS message and JSON formats"; the
alarm notification as CloudWatch publishes it; CloudWatch Logs API reference ``FilterLogEvents``.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

import msgspec

from engine.core.aws.deployments import is_scaling_alarm
from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.observe.telemetry.adapters import log_lines
from engine.observe.telemetry.adapters.cloudwatch_settings import CloudWatchMetric, LogGroup
from engine.observe.telemetry.logs import mask
from engine.observe.telemetry.records import MAX_NAME, AlertRecord, Batch, LogRecord, MetricPoint

MAX_QUERIES = 500
"""Maximum number of queries per GetMetricData request (service quota)."""
MAX_ALARM_BYTES, MAX_ALARM_VALUES = 1 << 20, 20_000
"""Limits per queue message. SQS allows no larger one; an alarm on 100 metrics has 5,000 values."""
MAX_DEPTH = 10
"""Maximum nesting depth searched in an alarm's metric definitions."""
ALARM_STATES = frozenset({"ALARM", "OK", "INSUFFICIENT_DATA"})
NO_DATA = "INSUFFICIENT_DATA"
"""State of an alarm without data. It does not resolve the alarm; only OK does."""
EVALUATION_DELAY_S = 180
"""The time for a metric to arrive and for CloudWatch to evaluate it."""
USUAL_WINDOW_S, MAX_WINDOW_S = 60, 900
"""A failed fix must be escalated eventually, even if an alarm looks back for a day."""


def queries(metrics: Sequence[CloudWatchMetric], period_s: int) -> list[dict[str, Any]]:
    """Return the ``MetricDataQueries`` for ``metrics``. Query ``m3`` is the metric at index 3."""
    return [
        {
            "Id": f"m{index}",
            "MetricStat": {
                "Metric": {
                    "Namespace": metric.namespace,
                    "MetricName": metric.metric,
                    "Dimensions": [
                        {"Name": name, "Value": value}
                        for name, value in sorted(metric.dimensions.items())
                    ],
                },
                "Period": period_s,
                "Stat": metric.stat,
            },
        }
        for index, metric in enumerate(metrics)
    ]


def points_in(results: Iterable[Mapping[str, Any]], metrics: Sequence[CloudWatchMetric]) -> Batch:
    """Convert ``MetricDataResults`` to points, sorted by time."""
    points: list[MetricPoint] = []
    rejected, why = 0, ""
    for result in results:
        index = str(result.get("Id", ""))[1:]
        if not index.isdecimal() or int(index) >= len(metrics):
            rejected, why = rejected + 1, why or "a result does not match any query"
            continue
        metric = metrics[int(index)]
        for at, value in zip(result.get("Timestamps", ()), result.get("Values", ()), strict=False):
            if math.isfinite(value):
                points.append(
                    MetricPoint(
                        at.timestamp(), metric.service, metric.name, float(value), metric.kind
                    )
                )
    return Batch(tuple(sorted(points, key=lambda point: point.t)), rejected, why)


class MetricDeduplicator:
    """Remembers the values received from CloudWatch, to remove duplicates from later responses.

    A period's value takes minutes to appear and may be corrected afterwards.
    """

    def __init__(self) -> None:
        self._seen_values: dict[tuple[int, str, datetime], float] = {}
        """Values by request part, query ID and timestamp."""

    def forget_before(self, at: datetime) -> None:
        """Drop the values before ``at``, which will not be requested again."""
        self._seen_values = {key: value for key, value in self._seen_values.items() if key[2] >= at}

    def news_in(self, results: Iterable[Mapping[str, Any]], part: int) -> list[dict[str, Any]]:
        """Return CloudWatch's ``MetricDataResults`` with only the new or corrected values.

        ``part`` identifies the request when the metrics are split over several requests.
        """
        found: list[dict[str, Any]] = []
        for result in results:
            query = str(result.get("Id", ""))
            pairs = zip(result.get("Timestamps", ()), result.get("Values", ()), strict=False)
            new = [
                (at, value)
                for at, value in pairs
                if self._seen_values.get((part, query, at)) != value
            ]
            self._seen_values.update({(part, query, at): value for at, value in new})
            times, values = [at for at, _ in new], [value for _, value in new]
            found.append({"Id": query, "Timestamps": times, "Values": values})
        return found


# --- Alarms ---------------------------------------------------------------------------------------


class _State(msgspec.Struct, frozen=True):
    value: str
    timestamp: str


class _AlarmStateChange(msgspec.Struct, frozen=True):
    """An EventBridge alarm state change ("Alarm events and EventBridge")."""

    alarmName: str  # noqa: N815 - as it stands on the wire
    state: _State
    configuration: object = None


class _Alarm(msgspec.Struct, frozen=True):
    """An alarm notification that CloudWatch publishes to an SNS topic."""

    AlarmName: str
    NewStateValue: str
    StateChangeTime: str
    Trigger: object = None
    AlarmActions: tuple[str, ...] = ()
    Service: str = ""
    """The affected service, for alarms from other systems (``infra.functions.alarm_formats``)."""
    Fingerprint: str = ""
    """Stable identifier of an alarm from another system."""


def alarm_in(body: str, services: Mapping[str, str], dimension: str) -> AlertRecord | None:
    """Parse an SQS message as an alert. Return None if it names no service or has no data.

    The message comes from SNS, with or without its envelope ("Amazon SNS raw message delivery"), or
    from an EventBridge rule. The service is looked up in ``services`` by alarm name, or else taken
    from the metrics' ``dimension``. CloudWatch's free-text reason is ignored. See also
    ``is_without_data``.

    Raises:
        Malformed: The body is not an alarm notification.
    """
    try:
        alarm = _parse_alarm(body)
        at = datetime.fromisoformat(alarm.StateChangeTime)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise Malformed(f"CloudWatch: invalid alarm: {str(error)[:200]}") from None
    if alarm.NewStateValue not in ALARM_STATES or at.tzinfo is None:
        raise Malformed(f"CloudWatch: invalid alarm state or time: {alarm.NewStateValue[:40]!r}")
    service = services.get(alarm.AlarmName) or alarm.Service or _named_by(alarm.Trigger, dimension)
    fingerprint = alarm.Fingerprint or alarm.AlarmName
    if alarm.NewStateValue == NO_DATA or not service or _scales(alarm):
        return None
    if max(len(service), len(alarm.AlarmName), len(fingerprint)) > MAX_NAME:
        return None
    firing = alarm.NewStateValue == "ALARM"
    return AlertRecord(at.timestamp(), service, alarm.AlarmName, firing, fingerprint)


def delay_in(body: str) -> int:
    """Return how many milliseconds late the alarm in a valid message may clear."""
    return _delay_ms(_parse_alarm(body).Trigger)


def is_for_scaling(body: str) -> bool:
    """Check whether a valid CloudWatch alarm message is that of an autoscaler's alarm."""
    return _scales(_parse_alarm(body))


def _scales(alarm: _Alarm) -> bool:
    return is_scaling_alarm(msgspec.structs.asdict(alarm))


def _delay_ms(definition: object) -> int:
    """Return how long an alarm may still fire after its metric has recovered."""
    fields = definition if isinstance(definition, Mapping) else {}
    period_s, count = fields.get("Period", USUAL_WINDOW_S), fields.get("EvaluationPeriods", 1)
    window_s = period_s * count if isinstance(period_s, int) and isinstance(count, int) else 0
    return 1_000 * (EVALUATION_DELAY_S + min(max(window_s, USUAL_WINDOW_S), MAX_WINDOW_S))


def is_without_data(body: str) -> bool:
    """Check whether a valid CloudWatch alarm message has the state INSUFFICIENT_DATA."""
    return _parse_alarm(body).NewStateValue == NO_DATA


def name_in(body: str) -> str:
    """Return the alarm's name from a valid CloudWatch alarm message."""
    return _parse_alarm(body).AlarmName[:MAX_NAME]


def _parse_alarm(body: str) -> _Alarm:
    found = _object(body)
    if isinstance(found.get("Message"), str):
        found = _object(str(found["Message"]))
    if "detail" not in found:
        return msgspec.convert(found, _Alarm)
    state_change = msgspec.convert(found["detail"], _AlarmStateChange)
    return _Alarm(
        state_change.alarmName,
        state_change.state.value,
        state_change.state.timestamp,
        state_change.configuration,
    )


def _object(text: str) -> dict[str, object]:
    if len(text) > MAX_ALARM_BYTES:
        raise Malformed(f"{len(text):,} characters exceed the limit of {MAX_ALARM_BYTES:,}")
    return bounded_json.read(text, dict[str, object], MAX_ALARM_VALUES)


def _named_by(metrics: object, dimension: str) -> str:
    """Return the value of ``dimension`` in an alarm's metrics, or "" unless there is exactly one."""
    named = {
        value for name, value in _dimensions(metrics, MAX_DEPTH) if name == dimension and value
    }
    return named.pop() if len(named) == 1 else ""


def _dimensions(found: object, depth: int) -> Iterator[tuple[str, str]]:
    """Yield the name and value of every dimension in an alarm, down to ``depth`` levels.

    A single-metric alarm has dimensions at the top level, and an expression alarm has them in each
    metric (API reference, ``MetricAlarm``). Some senders capitalize the field names.
    """
    if isinstance(found, list | tuple) and depth:
        for item in found:
            yield from _dimensions(item, depth - 1)
    elif isinstance(found, Mapping) and depth:
        fields = {str(key).lower(): value for key, value in found.items()}
        dimensions = fields.pop("dimensions", None)
        if isinstance(dimensions, Mapping):
            yield from ((str(name), str(value)) for name, value in dimensions.items())
        elif isinstance(dimensions, list | tuple):
            for each in dimensions:
                pair = (
                    {str(k).lower(): v for k, v in each.items()} if isinstance(each, dict) else {}
                )
                yield str(pair.get("name", "")), str(pair.get("value", ""))
        yield from _dimensions(list(fields.values()), depth)


def alerts_in(
    alarms: Iterable[Mapping[str, Any]],
    services: Mapping[str, str],
    dimension: str,
    *,
    with_delays: bool = False,
) -> Batch:
    """Convert DescribeAlarms results to firing or resolved alerts, skipping alarms without a service."""
    found: list[AlertRecord] = []
    for alarm in alarms:
        name = str(alarm.get("AlarmName", ""))
        service = services.get(name) or _named_by(alarm, dimension)
        at = alarm.get("StateUpdatedTimestamp")
        state = alarm.get("StateValue")
        is_symptom = state != NO_DATA and not is_scaling_alarm(alarm)
        if service and name and isinstance(at, datetime) and is_symptom:
            firing, delay_ms = state == "ALARM", _delay_ms(alarm) if with_delays else 0
            found.append(AlertRecord(at.timestamp(), service, name, firing, name, (), delay_ms))
    return Batch(tuple(sorted(found, key=lambda alert: alert.t)))


# --- Logs -----------------------------------------------------------------------------------------


def lines_in(events: Iterable[Mapping[str, Any]], group: LogGroup) -> Batch:
    """Convert one log group's events to log records, sorted by time."""
    records: list[LogRecord] = []
    rejected, why = 0, ""
    for event in events:
        at_s = float(event.get("timestamp", 0)) / 1_000
        line = str(event.get("message", "")).encode(errors="replace")
        record = log_lines.read(line, group.format, group.service, at_s)
        if record is None:
            rejected += 1
            why = why or (
                f"a line is not in the format {group.format}, for example "
                f"“{mask(line.decode())}”; check format in [[cloudwatch.log]]"
            )
        else:
            records.append(record)
    records.sort(key=lambda record: record.t)
    return Batch(tuple(records), rejected, why)
