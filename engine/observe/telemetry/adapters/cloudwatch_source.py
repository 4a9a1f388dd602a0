"""Polling of CloudWatch for metrics and logs, and of an SQS queue for alarms.

An alarm is deleted from the queue only after the intake has accepted it. A crash in between causes
a harmless duplicate. Metrics and logs are requested again for as long as CloudWatch may deliver
them late, and duplicates are removed.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any

import structlog
from msgspec.structs import replace

from engine.core.aws.circuit import CircuitBreaker
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.core.aws.deployments import is_scaling_alarm
from engine.core.aws.log_cursor import LogGroupCursor
from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.observe.telemetry.adapters.cloudwatch import (
    MAX_QUERIES,
    MetricDeduplicator,
    alarm_in,
    alerts_in,
    delay_in,
    is_for_scaling,
    is_without_data,
    lines_in,
    name_in,
    points_in,
    queries,
)
from engine.observe.telemetry.adapters.cloudwatch_settings import (
    CloudWatchConfig,
    CloudWatchMetric,
    LogGroup,
)
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.records import AlertRecord, Batch
from engine.observe.telemetry.source_register import SourceRegister

LATE_METRICS_S = 900.0
"""How far back metrics are requested again. CloudWatch values may take ten minutes to settle."""
MAX_PAGES = 20
"""Maximum number of pages per poll. The rest is fetched in the next poll."""
ALARM_ROWS = ("MetricAlarms", "CompositeAlarms")
"""Alarm types requested from DescribeAlarms. By default it returns only metric alarms."""
MAX_ALARMS = 100
"""Maximum number of alarms per DescribeAlarms page (API reference)."""
LONG_POLL_S = 5
VISIBILITY_TIMEOUT_S = 10
"""SQS visibility timeout, after which an alarm is redelivered if its reader exited or timed out.

It is short because an agent that has not seen an alarm votes against the remediation.
"""
MAX_MESSAGES = 10

log = structlog.get_logger()


class CloudWatch:
    """Polls one AWS account's CloudWatch metrics, logs and alarms, and adds them to the ingest queue."""

    def __init__(
        self,
        settings: CloudWatchConfig,
        client: Callable[[str], Client],
        intake: Intake,
        clock: Clock,
        rng: random.Random,
        process: str,
        register: SourceRegister | None = None,
    ) -> None:
        """Create the source. ``process`` replaces ``{process}`` in the alarm queue's URL."""
        self._register = register or SourceRegister()
        self.circuits = {name: CircuitBreaker() for name in ("metrics", "logs", "alarms", "states")}
        self.malformed = 0
        """Number of queue messages that were not alarms. They are deleted to stop redelivery."""
        self._scaling: set[str] = set()
        """The autoscalers' alarms, because a message from EventBridge lacks an alarm's actions."""
        self.unmeant = 0
        """Number of queued alarms that named no service."""
        self._settings = settings
        self._queue = settings.alarm_queue.replace("{process}", process)
        self._client = client
        self._intake = intake
        self._clock = clock
        self._rng = rng
        self._metrics_to_s = 0.0
        self._deduplicator = MetricDeduplicator()
        self._readings = [(group, LogGroupCursor(group.group)) for group in settings.log]
        self._states_page: dict[str, str] = {}
        """Pagination token at which the next poll of alarm states continues."""

    async def run(self) -> None:
        """Poll all configured sources until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            if self._settings.metric:
                tasks.create_task(self._again("metrics", "cloudwatch", self.metrics))
            if self._settings.log:
                tasks.create_task(self._again("logs", "logs", self.logs))
            if self._settings.alarm_queue:
                tasks.create_task(self._again("alarms", "sqs", self.alarms, delay_s=0.0))
                states_s = self._settings.states_s
                tasks.create_task(self._again("states", "cloudwatch", self.states, states_s))

    async def _again(
        self,
        what: str,
        service: str,
        ask: Callable[[Client], Awaitable[None]],
        delay_s: float | None = None,
    ) -> None:
        """Call the given polling function in a loop, and back off while AWS returns errors."""
        circuit = self.circuits[what]
        client = await run_in_daemon_thread(self._client, service)
        delay_s = self._settings.poll_s if delay_s is None else delay_s
        source = self._register.add(f"CloudWatch {what}")
        while True:
            if not circuit.may_ask(self._now_s()):
                await asyncio.sleep(max(0.01, circuit.wait_s(self._now_s())))
                continue
            try:
                await ask(client)
                circuit.answered()
                source.spoke(self._clock.unix_ms())
            except AWS_ERRORS as error:
                why = f"{error_code(error)}: {error}"
                circuit.failed(self._now_s(), self._rng.random(), why)
                source.fail(why)
                continue
            await asyncio.sleep(delay_s)

    async def metrics(self, client: Client) -> None:
        """Fetch the CloudWatch metrics once per aggregation period, including values that arrived late."""
        period = self._settings.period_s
        end = self._clock.unix_ms() / 1_000 // period * period
        if self._metrics_to_s >= end:
            return
        begin = end - max(LATE_METRICS_S // period, 2) * period
        self._deduplicator.forget_before(datetime.fromtimestamp(begin, UTC))
        whole = self._settings.metric
        for first in range(0, len(whole), MAX_QUERIES):
            part = whole[first : first + MAX_QUERIES]
            results = await run_in_daemon_thread(self._results, client, part, begin, end)
            await self._offer(points_in(self._deduplicator.news_in(results, first), part))
        self._metrics_to_s = end

    def _results(
        self, client: Client, part: tuple[CloudWatchMetric, ...], begin: float, end: float
    ) -> list[dict[str, Any]]:
        request = {
            "MetricDataQueries": queries(part, self._settings.period_s),
            "StartTime": datetime.fromtimestamp(begin, UTC),
            "EndTime": datetime.fromtimestamp(end, UTC),
            "ScanBy": "TimestampAscending",
        }
        found: list[dict[str, Any]] = []
        more: dict[str, Any] = {}
        for _ in range(MAX_PAGES):
            page = client.get_metric_data(**request, **more)
            found += page.get("MetricDataResults", ())
            if not page.get("NextToken"):
                break
            more = {"NextToken": page["NextToken"]}
        return found

    async def logs(self, client: Client) -> None:
        """Read new events from all log groups. An error in one group does not block the others."""
        failure: Exception | None = None
        for group, reading in self._readings:
            try:
                await self._read(client, group, reading)
            except AWS_ERRORS as error:
                if error_code(error) == "InvalidParameterException":
                    reading.forget_page()
                failure = error
        if failure is not None:
            raise failure

    async def _read(self, client: Client, group: LogGroup, reading: LogGroupCursor) -> None:
        for _ in range(MAX_PAGES):
            request = reading.question(self._clock.unix_ms())
            page = await run_in_daemon_thread(client.filter_log_events, **request)
            await self._offer(lines_in(reading.news_in(page), group))
            if not reading.has_more:
                return

    async def states(self, client: Client) -> None:
        """Poll the states of all CloudWatch alarms.

        If there are too many pages for one poll, the next poll continues where this one stopped.
        """
        settings = self._settings
        for _ in range(MAX_PAGES):
            # If this request fails, restart from the first page: the token may have expired.
            begin, self._states_page = self._states_page, {}
            page = await run_in_daemon_thread(
                client.describe_alarms,
                AlarmTypes=[rows.removesuffix("s") for rows in ALARM_ROWS],
                MaxRecords=MAX_ALARMS,
                **begin,
            )
            found = [alarm for rows in ALARM_ROWS for alarm in page.get(rows, ())]
            self._scaling -= {it.get("AlarmName") for it in found}
            self._scaling |= {it["AlarmName"] for it in found if is_scaling_alarm(it)}
            await self._offer(
                alerts_in(
                    found, settings.alarm_services, settings.alarm_dimension, with_delays=True
                )
            )
            token = page.get("NextToken")
            self._states_page = {"NextToken": token} if token else {}
            if not token:
                return

    async def alarms(self, client: Client) -> None:
        """Receive the next alarms from the queue by long polling, then delete them."""
        queue = self._queue
        found = await run_in_daemon_thread(
            client.receive_message,
            QueueUrl=queue,
            MaxNumberOfMessages=MAX_MESSAGES,
            WaitTimeSeconds=LONG_POLL_S,
            VisibilityTimeout=VISIBILITY_TIMEOUT_S,
        )
        for message in found.get("Messages", ()):
            alert = self._alert(str(message.get("Body", "")))
            if alert is not None:
                await self._offer(Batch((alert,)))
            await asyncio.to_thread(
                client.delete_message, QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"]
            )

    def _alert(self, body: str) -> AlertRecord | None:
        settings = self._settings
        try:
            alert = alarm_in(body, settings.alarm_services, settings.alarm_dimension)
        except Malformed as error:
            self.malformed += 1
            log.warning("no_alarm_on_the_queue", why=str(error))
            self._register.add("CloudWatch alarms").drop(
                self._clock.unix_ms(), 1, f"a message is not an alarm: {error}"
            )
            return None
        if name_in(body) in self._scaling:
            return None
        if alert is None and not (is_without_data(body) or is_for_scaling(body)):
            self.unmeant += 1
            why = f"the alarm {name_in(body)!r} matches no service; add it to alarm_services"
            self._register.add("CloudWatch alarms").drop(self._clock.unix_ms(), 1, why)
            log.warning(
                "alarm_about_no_service",
                alarm=name_in(body),
                remedy="add the alarm and its service to alarm_services",
            )
        return alert and replace(alert, delay_ms=delay_in(body))

    async def _offer(self, batch: Batch) -> None:
        """Add the records in ``batch`` to the ingest queue, waiting while the queue is full."""
        # The intake has no event loop to signal with, and a delay of 0.1 s is acceptable here.
        while not self._intake.offer(batch):  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    def _now_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9
