"""At-least-once publishing of the ledger's operations to Kinesis and EventBridge.

The ledger serves as the queue, and a cursor file records the progress, so an outage or a crash
loses nothing. Duplicates have the same ``id``, by which consumers drop them.

Neither service preserves order when part of a request fails. Failed records are resent in order
before any newer ones, and each event carries its position so that consumers can sort. An event
contains the author, the operation and the incident, but no telemetry.
"""

import asyncio
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import structlog

from engine.consensus.clients import submission_in
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.aws.circuit import CircuitBreaker
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode
from engine.core.io.files import replace_file
from engine.core.types import LedgerEntry

SOURCE = "incident-commander"
POLL_INTERVAL_S = 0.5
MAX_ENTRIES_PER_STEP = 50
MAX_KINESIS_RECORDS = 500
MAX_EVENTBRIDGE_ENTRIES = 10
"""Maximum number of records in one request (service quotas)."""
RecordResults = list[dict[str, Any]]
"""The result of each record in a request, in order. A failed record has an ``ErrorCode``."""

log = structlog.get_logger()


class PublishedOperation(msgspec.Struct, frozen=True):
    """The Kinesis or EventBridge event that is published for one operation in the ledger."""

    id: str
    """A stable ID made of the cluster, the sequence number and the position in the batch."""
    cluster: str
    sequence_number: int
    at_ms: int
    author: str
    what: str
    """The operation's tag."""
    incident: str
    """The incident's key, or empty if the operation is not about an incident."""
    batch_index: int = msgspec.field(name="place", default=0)
    """The position in the batch. Sorting by ``sequence_number`` and ``batch_index`` gives the log order."""


def events_in_entry(
    entry: LedgerEntry, received_ms: int, cluster: str
) -> Iterator[PublishedOperation]:
    """Yield one event for each operation in ``entry``. No I/O."""
    index = 0
    for frame in entry.batch:
        try:
            submission = submission_in(frame)
        except Malformed:
            continue
        for operation in submission.operations:
            yield PublishedOperation(
                f"{cluster}/{entry.sequence_number}/{index}",
                cluster,
                entry.sequence_number,
                received_ms,
                submission.author,
                str(operation.__struct_config__.tag),
                str(getattr(operation, "incident", "")),
                index,
            )
            index += 1


class LedgerEventPublisher:
    """Follows the ledger and publishes its operations to Kinesis and EventBridge."""

    def __init__(
        self,
        stream: str,
        bus: str,
        client: Callable[[str], Client],
        ledger: SqliteLedger,
        cursor: Path,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        """Publish to the Kinesis ``stream`` and the EventBridge ``bus``. An empty name disables that target."""
        self.circuit = CircuitBreaker()
        self._stream = stream
        self._bus = bus
        self._make = client
        self._clients: dict[str, Client] = {}
        self._ledger = ledger
        self._cursor = cursor
        self._clock = clock
        self._rng = rng
        self.published_seq = _read_cursor(cursor)
        """The sequence number up to which all entries are published."""
        self._publishing_seq = self.published_seq
        """The last sequence number of the entries that are being published."""
        self._left: dict[str, list[PublishedOperation]] = {}
        """The events of those entries that are still unsent, by AWS service."""

    async def run(self) -> None:
        """Publish events until cancelled."""
        while True:
            now_s = self._clock.monotonic_ns() / 1e9
            if not self.circuit.may_ask(now_s):
                await asyncio.sleep(max(0.01, self.circuit.wait_s(now_s)))
            elif not await self.step():
                await asyncio.sleep(POLL_INTERVAL_S)

    async def step(self) -> bool:
        """Publish the next ledger entries to AWS, or retry the events that failed last time.

        Return True if there may be more to publish.
        """
        if not any(self._left.values()) and not self._take():
            return False
        try:
            await asyncio.to_thread(self._publish_entries)
        except (*AWS_ERRORS, PartialBatchFailure) as error:
            now_s = self._clock.monotonic_ns() / 1e9
            self.circuit.failed(now_s, self._rng.random(), f"{error_code(error)}: {error}")
            return False
        self.circuit.answered()
        self.published_seq = self._publishing_seq
        try:
            replace_file(self._cursor, f"{self.published_seq}\n")
        except OSError as error:
            # After a restart, these events are sent again with the same ids.
            log.warning("events_cursor_not_written", why=str(error))
        return True

    def _take(self) -> bool:
        """Load the next ledger entries for publishing. Return False if there are none."""
        cluster = self._ledger.genesis.cluster.hex()[:12]
        rows = self._ledger.read_rows(self.published_seq + 1, MAX_ENTRIES_PER_STEP)
        events = [
            event
            for _, blob, _, received_ms in rows
            for event in events_in_entry(decode(blob, LedgerEntry), received_ms, cluster)
        ]
        if rows:
            self._publishing_seq = rows[-1][0]
            wanted = {"kinesis": self._stream, "events": self._bus}
            self._left = {service: list(events) for service, name in wanted.items() if name}
        return bool(rows)

    def _client(self, service: str) -> Client:
        if service not in self._clients:
            self._clients[service] = self._make(service)
        return self._clients[service]

    # --- called in a worker thread ----------------------------------------------------------------

    def _publish_entries(self) -> None:
        for service, batch_size, put in (
            ("kinesis", MAX_KINESIS_RECORDS, self._put_records),
            ("events", MAX_EVENTBRIDGE_ENTRIES, self._put_events),
        ):
            while left := self._left.get(service):
                answers = put(left[:batch_size])
                failed = [
                    (event, str(answer["ErrorCode"]))
                    for event, answer in zip(left, answers, strict=False)
                    if answer.get("ErrorCode")
                ]
                self._left[service] = [event for event, _ in failed] + left[batch_size:]
                if failed:
                    raise PartialBatchFailure(
                        f"{service} rejected {len(failed)} events: {failed[0][1]}"
                    )

    def _put_records(self, events: list[PublishedOperation]) -> RecordResults:
        # Each cluster has one partition key and so one shard, which accepts 1,000 records a second.
        records = [{"Data": msgspec.json.encode(e), "PartitionKey": e.cluster} for e in events]
        answer = self._client("kinesis").put_records(StreamName=self._stream, Records=records)
        return list(answer["Records"])

    def _put_events(self, events: list[PublishedOperation]) -> RecordResults:
        entries = [
            {
                "Source": SOURCE,
                "DetailType": event.what,
                "Detail": msgspec.json.encode(event).decode(),
                "EventBusName": self._bus,
            }
            for event in events
        ]
        return list(self._client("events").put_events(Entries=entries)["Entries"])


class PartialBatchFailure(Exception):
    """AWS rejected some records of a request. They will be sent again."""


def _read_cursor(cursor: Path) -> int:
    """Return the sequence number in the cursor file, or 0 if the file is missing or corrupt."""
    try:
        return max(0, int(cursor.read_text()))
    except OSError, ValueError:
        return 0
