"""How the ledger mirror handles DynamoDB errors: retry at once or back off."""

import random
from pathlib import Path
from typing import Any

import pytest

from engine.consensus.ledger.dynamodb import DynamoDbMirror
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.clock import SystemClock
from tests.cluster_harness import ClusterHarness
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.unit.core.aws.service import Refused, client_of


class Table:
    """An empty table that cancels every transaction with the given per-item ``reasons``."""

    def __init__(self, *reasons: str) -> None:
        self._reasons = [{"Code": reason} for reason in reasons]

    def GetItem(self, TableName: str, Key: dict[str, Any], ConsistentRead: bool) -> dict[str, Any]:  # noqa: N802, N803
        return {}

    def TransactWriteItems(self, TransactItems: list[dict[str, Any]]) -> dict[str, Any]:  # noqa: N802, N803
        raise Refused("TransactionCanceledException", CancellationReasons=self._reasons)


@pytest.mark.parametrize(
    ("reasons", "asks_again_at_once"),
    [
        (("None", "ConditionalCheckFailed"), True),
        (("None", "ThrottlingError"), False),
        (("ProvisionedThroughputExceeded", "None"), False),
        (("TransactionConflict", "None"), False),
    ],
)
async def test_only_a_writer_that_lost_a_race_retries_immediately(
    tmp_path: Path, reasons: tuple[str, ...], asks_again_at_once: bool
) -> None:
    ledger = open_ledger(Notary(ClusterHarness(), tmp_path / "run").database())
    client = client_of("dynamodb", Table(*reasons))
    mirror = DynamoDbMirror(client, "ledger", ledger, SystemClock(), random.Random(1))

    assert await mirror.step() is asks_again_at_once

    assert mirror.circuit.failures == (not asks_again_at_once)
    assert any(reason in mirror.circuit.why for reason in reasons) is not asks_again_at_once
