"""The DynamoDB requests of the ledger mirror, and the parsing of the responses. No I/O.

One partition holds one cluster's ledger: items for the genesis, the head, the seal and each entry.
A large entry, such as one with evidence, is split over several items.

Entries are appended in transactions that compare and swap the head. If two writers race, or one
retries a write with an unknown outcome, one transaction wins and the loser reads the head again.
Each entry is therefore stored exactly once, even after a crash.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import Seal
from engine.consensus.ledger.export import Export
from engine.core.codec import Malformed, decode, encode
from engine.core.types import LedgerEntry

MAX_TRANSACTION_ENTRIES = 99
"""A transaction has at most 100 items (DynamoDB quotas), and the head is one of them."""
MAX_TRANSACTION_BYTES = 3 << 20
"""A transaction has at most 4 MB, including attribute names and numbers."""
MAX_ITEM_BYTES = 390_000
"""An item has at most 400 KB, including attribute names and numbers."""

Item = Mapping[str, Any]
"""An item in DynamoDB's attribute-value format: ``{"name": {"B": ...}}``."""


class MirrorRow(NamedTuple):
    """A ledger entry as it is written to the ledger's copy in DynamoDB."""

    number: int
    entry: bytes
    """The encoded entry."""
    chain: bytes
    received_ms: int


class MirrorHead(msgspec.Struct, frozen=True):
    """The number of the last ledger entry copied to DynamoDB, and the ledger's hash after it."""

    number: int
    chain: bytes


class DynamoDbWriteFailure(NamedTuple):
    """The reason why DynamoDB rejected a write."""

    was_first: bool
    """Whether another writer, or our own previous attempt, wrote first. The head must be read again."""
    why: str
    """DynamoDB's error code and cancellation reasons."""


class MirrorDiverged(Exception):
    """The mirror's history differs from this ledger's. An operator must investigate."""


def partition(cluster: bytes) -> str:
    """Return the partition key of one cluster's ledger."""
    return f"ledger#{cluster.hex()}"


def entry_key(number: int, part: int = 0) -> str:
    """Return the sort key of one part of an entry. It is zero-padded to sort numerically."""
    return f"entry#{number:012d}" + (f"#{part}" if part else "")


def first_transaction(table: str, genesis: Genesis) -> list[dict[str, Any]]:
    """Return the DynamoDB transaction that starts a copy of a ledger: its genesis and no entries."""
    pk = partition(genesis.cluster)
    new = "attribute_not_exists(pk)"
    begin: Item = {"pk": {"S": pk}, "sk": {"S": "genesis"}, "genesis": {"B": encode(genesis)}}
    head: Item = {
        "pk": {"S": pk},
        "sk": {"S": "head"},
        "number": {"N": "0"},
        "chain": {"B": bytes(genesis.cluster)},
    }
    return [
        {"Put": {"TableName": table, "Item": item, "ConditionExpression": new}}
        for item in (begin, head)
    ]


def chunk(rows: Sequence[MirrorRow], head: MirrorHead) -> list[MirrorRow]:
    """Return as many of the ledger entries in ``rows`` as fit in one DynamoDB transaction.

    Raises:
        MirrorDiverged: The rows do not directly follow ``head``, the last entry copied so far.
    """
    taken: list[MirrorRow] = []
    size = items = 0
    for expected, row in enumerate(rows, head.number + 1):
        if row.number != expected:
            raise MirrorDiverged(f"found entry {row.number} where entry {expected} was expected")
        parts = len(_parts(row.entry))
        size, items = size + len(row.entry) + 200 * parts, items + parts
        if taken and (size > MAX_TRANSACTION_BYTES or items > MAX_TRANSACTION_ENTRIES):
            break
        taken.append(row)
    return taken


def append_transaction(
    table: str, cluster: bytes, head: MirrorHead, rows: Sequence[MirrorRow]
) -> list[dict[str, Any]]:
    """Return the DynamoDB transaction that appends the ledger entries in ``rows``.

    The transaction succeeds only if the table's last entry is still the expected one (``head``).
    """
    pk = partition(cluster)
    last = rows[-1]
    move = {
        "TableName": table,
        "Key": {"pk": {"S": pk}, "sk": {"S": "head"}},
        "UpdateExpression": "SET #n = :n, #c = :c",
        "ConditionExpression": "#n = :was_n AND #c = :was_c",
        "ExpressionAttributeNames": {"#n": "number", "#c": "chain"},
        "ExpressionAttributeValues": {
            ":n": {"N": str(last.number)},
            ":c": {"B": last.chain},
            ":was_n": {"N": str(head.number)},
            ":was_c": {"B": head.chain},
        },
    }
    new = "attribute_not_exists(pk)"
    puts = [
        {"Put": {"TableName": table, "Item": {"pk": {"S": pk}, **item}, "ConditionExpression": new}}
        for row in rows
        for item in _items(row)
    ]
    return [{"Update": move}, *puts]


def _items(row: MirrorRow) -> Iterator[dict[str, Any]]:
    for part_index, part in enumerate(_parts(row.entry)):
        yield {
            "sk": {"S": entry_key(row.number, part_index)},
            "entry": {"B": part},
            "chain": {"B": row.chain},
            "received_ms": {"N": str(row.received_ms)},
        }


def _parts(entry: bytes) -> list[bytes]:
    return [entry[at : at + MAX_ITEM_BYTES] for at in range(0, len(entry), MAX_ITEM_BYTES)]


def parse_write_failure(answer: Mapping[str, Any]) -> DynamoDbWriteFailure:
    """Classify a DynamoDB error response.

    A transaction can be cancelled by a failed condition, by throttling or by a conflicting
    transaction. Each item has its own reason (API reference, ``TransactionCanceledException``).
    """
    code = str(answer.get("Error", {}).get("Code", "unknown"))
    reasons = [str(reason.get("Code")) for reason in answer.get("CancellationReasons") or ()]
    reasons = sorted({reason for reason in reasons if reason != "None"})
    was_first = code == _CONDITION + "Exception" or _CONDITION in reasons
    return DynamoDbWriteFailure(was_first, f"{code}: {', '.join(reasons)}" if reasons else code)


_CONDITION = "ConditionalCheckFailed"


def head_in(item: Item | None) -> MirrorHead | None:
    """Parse the DynamoDB item that records the last copied ledger entry. None if there is no item.

    Raises:
        Malformed: The item is invalid.
    """
    if item is None:
        return None
    try:
        return MirrorHead(int(item["number"]["N"]), bytes(item["chain"]["B"]))
    except KeyError, TypeError, ValueError:
        raise Malformed("the mirror's head item is damaged; use a new, empty table") from None


def export_in(items: Iterator[Item]) -> Export:
    """Assemble an unverified ledger from a partition's items, given in sort key order.

    Raises:
        Malformed: An item is missing or invalid.
    """
    genesis: Genesis | None = None
    seal: Seal | None = None
    entries: dict[str, bytes] = {}
    try:
        for item in items:
            match item["sk"]["S"].split("#"):
                case ["genesis"]:
                    genesis = decode(bytes(item["genesis"]["B"]), Genesis)
                case ["seal"]:
                    seal = decode(bytes(item["seal"]["B"]), Seal)
                case ["entry", number, *_]:
                    entries[number] = entries.get(number, b"") + bytes(item["entry"]["B"])
                case _:
                    pass
    except (KeyError, TypeError) as error:
        raise Malformed(f"an item in the mirror lacks the attribute {error}") from None
    if genesis is None:
        raise Malformed("the mirror has no genesis")
    return Export(genesis, tuple(decode(entry, LedgerEntry) for entry in entries.values()), seal)
