"""Publishes a node's telemetry to the swarm: every second, and at once after a new observation."""

import asyncio
from collections import deque
from collections.abc import Iterator

from engine.core.clock import Clock
from engine.core.codec import MAX_FRAME_BYTES
from engine.core.interfaces import Bus
from engine.core.signing import Signer
from engine.core.types import AuthorId, Digest
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.samples import Observation
from engine.server.nodes.reports import (
    MAX_REPORT_ITEMS,
    NodeTelemetryReport,
    encode_observations,
    signed_report,
)

REPORT_INTERVAL_S = 1.0
BATCH_DELAY_S = 0.05
"""Observations that arrive within this time are sent in the same report."""


class NodeTelemetryReporter:
    """Buffers and publishes a node's telemetry. On overflow the oldest items are dropped and counted."""

    def __init__(self, cluster: Digest, author: AuthorId, signer: Signer, clock: Clock) -> None:
        """Sign reports as ``author``, with the key in ``signer``."""
        self._cluster = cluster
        self._author = author
        self._signer = signer
        self._clock = clock
        self._seen: deque[Observation] = deque(maxlen=MAX_REPORT_ITEMS)
        self._records: deque[MetricPoint | TraceSpan] = deque(maxlen=MAX_REPORT_ITEMS)
        self._dropped = 0
        self._reported_ms = 0
        self._news = asyncio.Event()

    def see(self, seen: Observation) -> None:
        """Queue one telemetry observation, and trigger an immediate report to the swarm."""
        self._dropped += len(self._seen) == MAX_REPORT_ITEMS
        self._seen.append(seen)
        self._news.set()

    def remember(self, record: MetricPoint | TraceSpan) -> None:
        """Queue one metric sample or span for the next report."""
        self._dropped += len(self._records) == MAX_REPORT_ITEMS
        self._records.append(record)

    async def run(self, bus: Bus) -> None:
        """Publish reports until cancelled, including empty ones as a heartbeat."""
        while True:
            try:
                async with asyncio.timeout(REPORT_INTERVAL_S):
                    await self._news.wait()
                await asyncio.sleep(BATCH_DELAY_S)
            except TimeoutError:
                pass
            self._news.clear()
            seen, records = [*self._seen], [*self._records]
            self._seen.clear()
            self._records.clear()
            for report in self._reports(seen, records):
                await bus.publish(f"seen.{self._author}", report)

    def _reports(
        self, seen: list[Observation], records: list[MetricPoint | TraceSpan]
    ) -> Iterator[bytes]:
        """Yield signed telemetry reports for the given observations, metric samples and spans.

        The data is split over several reports if it exceeds the maximum message size.
        """
        # Keep report times increasing, even if the clock was set back.
        self._reported_ms = max(self._reported_ms + 1, self._clock.unix_ms())
        report = NodeTelemetryReport(
            self._cluster,
            self._author,
            self._reported_ms,
            encode_observations(seen),
            tuple(it for it in records if isinstance(it, MetricPoint)),
            tuple(it for it in records if isinstance(it, TraceSpan)),
            self._dropped,
        )
        raw = signed_report(report, self._signer)
        if len(raw) <= MAX_FRAME_BYTES or len(seen) + len(records) < 2:
            yield raw
            return
        half, middle = (len(seen) + 1) // 2, len(records) // 2
        yield from self._reports(seen[:half], records[:middle])
        yield from self._reports(seen[half:], records[middle:])
