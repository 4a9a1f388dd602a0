"""Late CloudWatch data is fetched again, and no record is delivered twice."""

import json
import random
from datetime import UTC, datetime
from typing import Any

import pytest
from botocore.exceptions import ClientError

from engine.observe.telemetry.adapters.cloudwatch_settings import (
    CloudWatchConfig,
    CloudWatchMetric,
    LogGroup,
)
from engine.observe.telemetry.adapters.cloudwatch_source import CloudWatch
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.records import AlertRecord, LogRecord, MetricPoint
from tests.unit.core.aws.service import Refused, clients_of

AT_S = 1_800_000_000
CPU = CloudWatchMetric("orders", "cpu", "AWS/ECS", "CPUUtilization", {"ServiceName": "orders"})


class Watch:
    """A clock and a fake CloudWatch with one metric, whose values appear ``late_s`` after their minute."""

    def __init__(self, late_s: int) -> None:
        self.now_s = AT_S
        self._late_s = late_s

    def monotonic_ns(self) -> int:
        return self.now_s * 10**9

    def unix_ms(self) -> int:
        return self.now_s * 1_000

    def GetMetricData(self, **parameters: Any) -> dict[str, Any]:  # noqa: N802 - as the service calls it
        start_s, end_s = (int(parameters[name].timestamp()) for name in ("StartTime", "EndTime"))
        known = range(start_s, min(end_s, self.now_s - self._late_s), 60)
        times = [datetime.fromtimestamp(at_s, UTC) for at_s in known]
        values = [float(at_s) for at_s in known]
        return {"MetricDataResults": [{"Id": "m0", "Timestamps": times, "Values": values}]}


async def test_values_that_appear_minutes_late_are_delivered_once_each() -> None:
    watch, intake = Watch(late_s=420), Intake()
    clients = clients_of(cloudwatch=watch)
    source = CloudWatch(
        CloudWatchConfig(metric=(CPU,)), clients, intake, watch, random.Random(1), "engine"
    )
    client = clients("cloudwatch")
    for _ in range(60):
        await source.metrics(client)
        watch.now_s += 20

    times = [record.t for record in intake.take() if isinstance(record, MetricPoint)]
    assert times == list(range(AT_S - 900, AT_S + 1_180 - 420 - 60 + 1, 60))


class Logs:
    """A fake log group whose pages are small. Every second page is empty, and some requests are rejected."""

    def __init__(self, events: int, page: int) -> None:
        self.now_s = AT_S
        self.events = [
            {
                "eventId": str(index),
                "timestamp": AT_S * 1_000 - 50_000 + index % 40_000,
                "message": f'{{"level":"error","msg":"{index}"}}',
            }
            for index in range(events)
        ]
        self.refuses = False
        self._page = page

    def monotonic_ns(self) -> int:
        return self.now_s * 10**9

    def unix_ms(self) -> int:
        return self.now_s * 1_000

    def FilterLogEvents(  # noqa: N802 - as the service calls it
        self,
        logGroupName: str,  # noqa: N803
        startTime: int,  # noqa: N803
        endTime: int,  # noqa: N803
        nextToken: str = "0",  # noqa: N803
    ) -> dict[str, Any]:
        if self.refuses:
            raise Refused("ThrottlingException")
        found = [it for it in self.events if startTime <= it["timestamp"] <= endTime]
        position = int(nextToken)
        first = position // 2 * self._page
        answer: dict[str, Any] = {
            "events": found[first : first + self._page] if position % 2 else []
        }
        return (
            answer
            if first + self._page >= len(found) and position % 2
            else answer | {"nextToken": str(position + 1)}
        )


def reader(logs: Logs, intake: Intake) -> tuple[CloudWatch, Any]:
    settings = CloudWatchConfig(log=(LogGroup("orders", "/shop/orders"),))
    clients = clients_of(logs=logs)
    return CloudWatch(settings, clients, intake, logs, random.Random(1), "engine"), clients("logs")


def bodies(intake: Intake) -> list[int]:
    return sorted(int(record.body) for record in intake.take() if isinstance(record, LogRecord))


async def test_pagination_resumes_where_it_stopped_even_after_a_rejected_request() -> None:
    logs, intake = Logs(events=75, page=3), Intake()
    source, client = reader(logs, intake)

    await source.logs(client)
    logs.refuses = True
    with pytest.raises(ClientError, match="Throttling"):
        await source.logs(client)
    logs.refuses = False
    logs.now_s += 10
    await source.logs(client)
    await source.logs(client)

    assert bodies(intake) == list(range(75))


async def test_very_many_lines_in_one_minute_are_delivered_once_each() -> None:
    logs, intake = Logs(events=12_000, page=10_000), Intake()
    source, client = reader(logs, intake)

    await source.logs(client)
    logs.now_s += 5
    await source.logs(client)

    assert bodies(intake) == list(range(12_000))


class Alarms:
    """The alarms of a fake account. Only the requested alarm types are returned."""

    def DescribeAlarms(  # noqa: N802 - as the service calls it
        self,
        AlarmTypes: tuple[str, ...] = ("MetricAlarm",),  # noqa: N803
        MaxRecords: int = 50,  # noqa: N803
    ) -> dict[str, Any]:
        def alarm(name: str, state: str) -> dict[str, Any]:
            at = datetime.fromtimestamp(AT_S, UTC)
            return {"AlarmName": name, "StateValue": state, "StateUpdatedTimestamp": at}

        known = {
            "MetricAlarm": [alarm("slow", "OK"), alarm("errors", "INSUFFICIENT_DATA")],
            "CompositeAlarm": [alarm("bad", "ALARM")],
        }
        return {f"{kind}s": alarms for kind, alarms in known.items() if kind in AlarmTypes}


async def test_composite_alarms_count_and_an_alarm_without_data_is_ignored() -> None:
    watch, intake, clients = Watch(0), Intake(), clients_of(cloudwatch=Alarms())
    services = dict.fromkeys(("slow", "errors", "bad"), "orders")
    settings = CloudWatchConfig(alarm_services=services)
    source = CloudWatch(settings, clients, intake, watch, random.Random(1), "engine")

    await source.states(clients("cloudwatch"))

    alerts = [record for record in intake.take() if isinstance(record, AlertRecord)]
    assert [(alert.name, alert.firing) for alert in alerts] == [("slow", False), ("bad", True)]


class Queue:
    """A queue with one alarm, which the first reader receives and never processes."""

    def __init__(self, watch: Watch) -> None:
        self.is_empty = False
        self._watch, self._back_s = watch, 0

    def ReceiveMessage(  # noqa: N802 - as the service calls it
        self,
        VisibilityTimeout: int = 60,  # noqa: N803
        **_: object,
    ) -> dict[str, Any]:
        if self.is_empty or self._watch.now_s < self._back_s:
            return {}
        first, self._back_s = not self._back_s, self._watch.now_s + VisibilityTimeout
        if first:
            raise Refused("RequestTimeout")
        at = datetime.fromtimestamp(AT_S, UTC).isoformat()
        alarm = {"AlarmName": "errors", "NewStateValue": "ALARM", "StateChangeTime": at}
        return {"Messages": [{"Body": json.dumps(alarm), "ReceiptHandle": "it"}]}

    def DeleteMessage(self, QueueUrl: str, ReceiptHandle: str) -> dict[str, Any]:  # noqa: N802, N803
        self.is_empty = (QueueUrl, ReceiptHandle) == ("queue-engine", "it")
        return {}


async def test_an_alarm_received_by_a_reader_that_exited_is_redelivered_soon() -> None:
    watch, intake = Watch(0), Intake()
    queue = Queue(watch)
    clients = clients_of(sqs=queue)
    settings = CloudWatchConfig(alarm_queue="queue-{process}", alarm_services={"errors": "orders"})
    source = CloudWatch(settings, clients, intake, watch, random.Random(1), "engine")

    with pytest.raises(ClientError, match="RequestTimeout"):
        await source.alarms(clients("sqs"))
    watch.now_s += 10
    await source.alarms(clients("sqs"))

    assert [record.service for record in intake.take() if isinstance(record, AlertRecord)] == [
        "orders"
    ]
    assert queue.is_empty
