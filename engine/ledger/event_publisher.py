"""Tells Kinesis and EventBridge what was ordered, from the ledger, at least once.

The ledger is the queue and a cursor on disk says how far it has been told, so an outage or a crash
loses nothing. What comes twice carries the same ``id``: consumers drop it by that. Neither service
keeps the order of one request's records when it refuses some: what failed is told again, in order and
before anything newer, and each event carries its place, by which consumers sort. An event holds who
said what about which incident, and no telemetry.
"""

import asyncio
import random
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import structlog

from engine.aws.circuit import Circuit
from engine.aws.clients import AWS_ERRORS, Client, code_of
from engine.clock import Clock
from engine.codec import Malformed, decode
from engine.consensus.clients import submission_in
from engine.files import replace_file
from engine.ledger.sqlite import SqliteLedger
from engine.vocabulary import Entry

SOURCE = "incident-commander"
LOOK_EVERY_S = 0.5
MOST_ENTRIES = 50
KINESIS_MOST = 500
EVENTBRIDGE_MOST = 10
"""Records of one request (service quotas)."""
Answers = list[dict[str, Any]]
"""What became of each record of a request, in its order; one that was not taken has an ``ErrorCode``."""

log = structlog.get_logger()


class Happened(msgspec.Struct, frozen=True):
    """One ordered operation, as consumers see it."""

    id: str
    """The same whenever it is told: cluster, sequence number, and place in the batch."""
    cluster: str
    sequence_number: int
    at_ms: int
    author: str
    what: str
    """The operation's tag."""
    incident: str
    """Empty where the operation is about none."""
    place: int = 0
    """In the batch: events sorted by ``sequence_number`` and ``place`` stand as they were ordered."""


def happened_in(entry: Entry, received_ms: int, cluster: str) -> Iterator[Happened]:
    """What an entry says, operation by operation (pure)."""
    place = 0
    for frame in entry.batch:
        try:
            submission = submission_in(frame)
        except Malformed:
            continue
        for operation in submission.operations:
            yield Happened(
                f"{cluster}/{entry.sequence_number}/{place}",
                cluster,
                entry.sequence_number,
                received_ms,
                submission.author,
                str(operation.__struct_config__.tag),
                str(getattr(operation, "incident", "")),
                place,
            )
            place += 1


class Telling:
    """Follows the ledger and tells it on."""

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
        """Tell a Kinesis ``stream`` and an EventBridge ``bus``; an empty name is not told."""
        self.circuit = Circuit()
        self._stream = stream
        self._bus = bus
        self._make = client
        self._clients: dict[str, Client] = {}
        self._ledger = ledger
        self._cursor = cursor
        self._clock = clock
        self._rng = rng
        self.told = _read(cursor)
        """Sequence number up to which everything was told."""
        self._telling_to = self.told
        """That of the entries which are being told."""
        self._left: dict[str, list[Happened]] = {}
        """What of them is still to be told, by service."""

    async def run(self) -> None:
        """Tell until cancelled."""
        while True:
            now_s = self._clock.monotonic_ns() / 1e9
            if not self.circuit.may_ask(now_s):
                await asyncio.sleep(max(0.01, self.circuit.wait_s(now_s)))
            elif not await self.step():
                await asyncio.sleep(LOOK_EVERY_S)

    async def step(self) -> bool:
        """Tell the next entries, or what is left of the last ones; whether there may be more."""
        if not any(self._left.values()) and not self._take():
            return False
        try:
            await asyncio.to_thread(self._tell)
        except (*AWS_ERRORS, Partly) as error:
            now_s = self._clock.monotonic_ns() / 1e9
            self.circuit.failed(now_s, self._rng.random(), f"{code_of(error)}: {error}")
            return False
        self.circuit.answered()
        self.told = self._telling_to
        try:
            replace_file(self._cursor, f"{self.told}\n")
        except OSError as error:
            # After a restart, these events are sent again with the same ids.
            log.warning("events_cursor_not_written", why=str(error))
        return True

    def _take(self) -> bool:
        """Take the next entries of the ledger to tell; whether there are any."""
        cluster = self._ledger.genesis.cluster.hex()[:12]
        rows = self._ledger.read_rows(self.told + 1, MOST_ENTRIES)
        events = [
            event
            for _, blob, _, received_ms in rows
            for event in happened_in(decode(blob, Entry), received_ms, cluster)
        ]
        if rows:
            self._telling_to = rows[-1][0]
            wanted = {"kinesis": self._stream, "events": self._bus}
            self._left = {service: list(events) for service, name in wanted.items() if name}
        return bool(rows)

    def _client(self, service: str) -> Client:
        if service not in self._clients:
            self._clients[service] = self._make(service)
        return self._clients[service]

    # --- in a thread of its own -------------------------------------------------------------------

    def _tell(self) -> None:
        for service, most, put in (
            ("kinesis", KINESIS_MOST, self._put_records),
            ("events", EVENTBRIDGE_MOST, self._put_events),
        ):
            while left := self._left.get(service):
                answers = put(left[:most])
                failed = [
                    (event, str(answer["ErrorCode"]))
                    for event, answer in zip(left, answers, strict=False)
                    if answer.get("ErrorCode")
                ]
                self._left[service] = [event for event, _ in failed] + left[most:]
                if failed:
                    raise Partly(f"{service} did not take {len(failed)} events: {failed[0][1]}")

    def _put_records(self, events: list[Happened]) -> Answers:
        # One partition a cluster is one shard, which takes 1,000 records a second.
        records = [{"Data": msgspec.json.encode(e), "PartitionKey": e.cluster} for e in events]
        answer = self._client("kinesis").put_records(StreamName=self._stream, Records=records)
        return list(answer["Records"])

    def _put_events(self, events: list[Happened]) -> Answers:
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


class Partly(Exception):
    """Some records of a request were not taken: these are told again."""


def _read(cursor: Path) -> int:
    """The number in a cursor file; from the beginning where it is missing or damaged."""
    try:
        return max(0, int(cursor.read_text()))
    except (OSError, ValueError):
        return 0
