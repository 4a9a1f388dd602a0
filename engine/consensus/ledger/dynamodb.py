"""Mirroring of the ledger to a DynamoDB table, and reading it back.

The local ledger serves as the queue, and nothing is buffered in memory. An outage of any length
therefore causes only lag. After a crash, mirroring resumes from the head that is stored in the
table.
"""

import asyncio
import random
from collections.abc import Iterator

from botocore.exceptions import ClientError

from engine.consensus.commit_certificate import Seal
from engine.consensus.ledger.export import Export
from engine.consensus.ledger.mirroring import (
    MAX_TRANSACTION_ENTRIES,
    Item,
    MirrorDiverged,
    MirrorHead,
    MirrorRow,
    append_transaction,
    chunk,
    export_in,
    first_transaction,
    head_in,
    parse_write_failure,
    partition,
)
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.core.aws.circuit import CircuitBreaker
from engine.core.aws.clients import AWS_ERRORS, Client, error_code
from engine.core.clock import Clock
from engine.core.codec import encode

POLL_INTERVAL_S = 0.2
"""Interval between polls of the ledger while it has no new entries."""


class DynamoDbMirror:
    """Copies one ledger to one DynamoDB table."""

    def __init__(
        self, client: Client, table: str, ledger: SqliteLedger, clock: Clock, rng: random.Random
    ) -> None:
        self.circuit = CircuitBreaker()
        self.head: MirrorHead | None = None
        """The last known head of the mirror, or None if it must be read from the table."""
        self._client = client
        self._table = table
        self._ledger = ledger
        self._clock = clock
        self._rng = rng
        self._cluster = ledger.genesis.cluster
        self._sealed = -1

    def _now_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9

    @property
    def lag(self) -> int:
        """Number of entries that are not mirrored yet."""
        return self._ledger.head[0] - (0 if self.head is None else self.head.number)

    async def run(self) -> None:
        """Mirror entries until cancelled.

        Raises:
            MirrorDiverged: The table's history differs from the ledger's.
        """
        while True:
            now_s = self._now_s()
            if not self.circuit.may_ask(now_s):
                await asyncio.sleep(max(0.01, self.circuit.wait_s(now_s)))
                continue
            more = await self.step()
            if not more:
                await asyncio.sleep(POLL_INTERVAL_S)

    async def step(self) -> bool:
        """Do the next step of copying the ledger to DynamoDB. Return True if more may be ready at once.

        Raises:
            MirrorDiverged: The table's history differs from the ledger's.
        """
        try:
            more = await self._next()
        except AWS_ERRORS as error:
            # The write may or may not have succeeded, so read the head from the table again.
            self.head = None
            why = f"{error_code(error)}: {error}"
            if isinstance(error, ClientError):
                refusal = parse_write_failure(error.response)
                if refusal.was_first:
                    return True
                why = f"{refusal.why}: {error}"
            self.circuit.failed(self._now_s(), self._rng.random(), why)
            return False
        self.circuit.answered()
        return more

    async def _next(self) -> bool:
        if self.head is None:
            head = await asyncio.to_thread(self._ask_head)
            if head.number > self._ledger.head[0]:
                return False  # The local ledger is being fetched again. Wait until it catches up.
            if self._ledger.chain_at(head.number) != head.chain:
                raise MirrorDiverged(
                    f"table {self._table}: entry {head.number} does not match this "
                    "ledger. The table holds another cluster's ledger, or was tampered "
                    "with."
                )
            self.head = head
            return True
        rows = [
            MirrorRow(*row)
            for row in self._ledger.read_rows(self.head.number + 1, MAX_TRANSACTION_ENTRIES)
        ]
        if rows:
            taken = chunk(rows, self.head)
            await asyncio.to_thread(self._append, self.head, taken)
            self.head = MirrorHead(taken[-1].number, taken[-1].chain)
            return True
        seal = self._ledger.seal
        if seal is not None and seal.sequence_number == self.head.number > self._sealed:
            await asyncio.to_thread(self._put_seal, seal)
            self._sealed = seal.sequence_number
        return False

    # --- called in a worker thread ----------------------------------------------------------------

    def _ask_head(self) -> MirrorHead:
        key = {"pk": {"S": partition(self._cluster)}, "sk": {"S": "head"}}
        found = self._client.get_item(TableName=self._table, Key=key, ConsistentRead=True)
        head = head_in(found.get("Item"))
        if head is None:
            first = first_transaction(self._table, self._ledger.genesis)
            self._client.transact_write_items(TransactItems=first)
            return MirrorHead(0, bytes(self._cluster))
        return head

    def _append(self, head: MirrorHead, rows: list[MirrorRow]) -> None:
        self._client.transact_write_items(
            TransactItems=append_transaction(self._table, self._cluster, head, rows),
        )

    def _put_seal(self, seal: Seal) -> None:
        pk, sk = {"S": partition(self._cluster)}, {"S": "seal"}
        self._client.put_item(
            TableName=self._table, Item={"pk": pk, "sk": sk, "seal": {"B": encode(seal)}}
        )


def read_mirror(client: Client, table: str, cluster: bytes) -> Export:
    """Read the ledger of ``cluster`` from ``table`` without verifying it.

    Raises:
        Malformed: The mirror is missing or corrupt.
        BotoCoreError, ClientError: The table cannot be read.
    """
    return export_in(_items(client, table, partition(cluster)))


def clusters_in(client: Client, table: str) -> list[bytes]:
    """Return the IDs of the clusters whose ledgers are in ``table``.

    Raises:
        BotoCoreError, ClientError: The table cannot be read.
    """
    pages = client.get_paginator("scan").paginate(
        TableName=table,
        FilterExpression="sk = :s",
        ExpressionAttributeValues={":s": {"S": "head"}},
        ProjectionExpression="pk",
    )
    keys = [item["pk"]["S"] for page in pages for item in page["Items"]]
    return [bytes.fromhex(key.removeprefix("ledger#")) for key in sorted(keys)]


def _items(client: Client, table: str, pk: str) -> Iterator[Item]:
    pages = client.get_paginator("query").paginate(
        TableName=table,
        KeyConditionExpression="pk = :p",
        ExpressionAttributeValues={":p": {"S": pk}},
        ConsistentRead=True,
    )
    for page in pages:
        yield from page["Items"]
