"""Events are published in ledger order, or can be sorted into it, even if the stream rejects some."""

import random
from pathlib import Path
from typing import Any

import msgspec

from engine.consensus.ledger.event_publisher import LedgerEventPublisher, PublishedOperation
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.clock import SystemClock
from tests.cluster_harness import ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.core.aws.service import clients_of


class Kinesis:
    """A shard that is sometimes full and then accepts only the small records of a request."""

    def __init__(self) -> None:
        self.requests: list[list[PublishedOperation]] = []
        self.taken: list[PublishedOperation] = []
        self._chance = random.Random(1)

    def PutRecords(self, StreamName: str, Records: list[dict[str, Any]]) -> dict[str, Any]:  # noqa: N802, N803
        answers: list[dict[str, str]] = []
        events = [
            msgspec.json.decode(record["Data"], type=PublishedOperation) for record in Records
        ]
        self.requests.append(events)
        for event in events:
            if self._chance.random() < 0.3:
                answers.append({"ErrorCode": "ProvisionedThroughputExceededException"})
            else:
                self.taken.append(event)
                answers.append({"SequenceNumber": str(len(self.taken)), "ShardId": "shard-0"})
        return {"Records": answers}


async def test_rejected_events_are_sent_next_and_none_is_sent_twice(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    ledger = open_ledger(Notary(harness, tmp_path / "run").database())
    kinesis, cursor = Kinesis(), tmp_path / "cursor"
    publisher = LedgerEventPublisher(
        "events", "", clients_of(kinesis=kinesis), ledger, cursor, SystemClock(), random.Random(1)
    )

    for _ in range(20):
        await publisher.step()

    first, *later = kinesis.requests
    assert later, "nothing was refused"
    for events in later:
        assert events == [event for event in first if event in events]
    assert len(kinesis.taken) == len(first)
    assert kinesis.taken != first
    assert sorted(kinesis.taken, key=lambda it: (it.sequence_number, it.batch_index)) == first
    assert cursor.read_text() == f"{ledger.head[0]}\n"


async def test_a_cursor_that_cannot_be_written_does_not_stop_the_events(tmp_path: Path) -> None:
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    ledger = open_ledger(Notary(harness, tmp_path / "run").database())
    clients, cursor = clients_of(kinesis=Kinesis()), tmp_path / "missing" / "cursor"
    publisher = LedgerEventPublisher(
        "events", "", clients, ledger, cursor, SystemClock(), random.Random(1)
    )

    for _ in range(20):
        await publisher.step()

    assert publisher.published_seq == ledger.head[0]
