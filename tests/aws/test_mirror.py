"""The ledger's copy in DynamoDB has every entry once and in order, even after crashes."""

import asyncio
import contextlib
import os
import random
import sys
import time
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
import pytest_asyncio
from botocore.exceptions import ClientError, EndpointConnectionError

from engine.consensus.ledger.dynamodb import DynamoDbMirror, clusters_in, read_mirror
from engine.consensus.ledger.mirroring import (
    MirrorDiverged,
    MirrorRow,
    append_transaction,
    chunk,
    entry_key,
    first_transaction,
    partition,
)
from engine.consensus.ledger.mirroring import MirrorHead as MirrorHead
from engine.consensus.ledger.sqlite import SqliteLedger, open_ledger
from engine.consensus.ledger.verify import verify_ledger
from engine.core.aws.circuit import FAILURE_THRESHOLD, CircuitState
from engine.core.aws.clients import Client
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, encode
from engine.core.signing import Ed25519Verifier
from engine.core.types import LedgerEntry
from infra.localaws import LocalAws, RunningEmulator
from lab.bench.aws import make_ledger_table
from tests.cluster_harness import ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary

pytestmark = [pytest.mark.fleet, pytest.mark.timeout(300)]

MANY = 1_000


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def aws(tmp_path_factory: pytest.TempPathFactory) -> AsyncGenerator[RunningEmulator]:
    async with LocalAws(tmp_path_factory.mktemp("aws")) as running:
        yield running


def table_for_ledger(aws: RunningEmulator, name: str) -> Client:
    """Create a table with the ledger's key schema, and return the client."""
    client = aws.client("dynamodb")
    make_ledger_table(client, name)
    return client


def _resolved_ledger(directory: Path, extra: int = 0) -> tuple[Notary, Path]:
    """Build the ledger of a resolved incident, followed by ``extra`` null batches."""
    harness = ClusterHarness()
    harness.run_to_acted(restart())
    harness.recover()
    notary = Notary(harness, directory)
    first = len(notary.entries) + 1
    notary.entries += [notary.entry(number) for number in range(first, first + extra)]
    return notary, notary.database()


def _mirror(client: Client, table: str, ledger: SqliteLedger) -> DynamoDbMirror:
    return DynamoDbMirror(client, table, ledger, SystemClock(), random.Random(1))


async def _whole(mirror: DynamoDbMirror) -> None:
    while await mirror.step() or mirror.lag:
        pass
    await mirror.step()


async def test_the_copy_verifies_like_the_ledger(aws: RunningEmulator, tmp_path: Path) -> None:
    notary, path = _resolved_ledger(tmp_path / "run")
    client = table_for_ledger(aws, "verifies")
    await _whole(_mirror(client, "verifies", open_ledger(path)))
    assert clusters_in(client, "verifies") == [notary.genesis.cluster]
    copy = read_mirror(client, "verifies", notary.genesis.cluster)
    keys = notary.genesis.author_keys()
    report = verify_ledger(copy.genesis, copy.entries, copy.seal, keys, Ed25519Verifier())
    assert (report.entries, report.sealed) == (len(notary.entries), True)
    assert list(copy.entries) == notary.entries


async def test_ten_kills_at_random_steps_neither_lose_nor_duplicate_entries(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    notary, path = _resolved_ledger(tmp_path / "run", MANY)
    client = table_for_ledger(aws, "killed")
    environment = {**os.environ, **aws.environment()}
    chance = random.Random(7)
    for _ in range(10):
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "lab.bench.aws.mirroring_process", str(path), "killed",
            env=environment, stdout=asyncio.subprocess.PIPE,
        )  # fmt: skip
        assert process.stdout is not None
        for _ in range(chance.randint(1, 4)):
            await process.stdout.readline()
        # Kill the process during the next step, before it receives the response.
        await asyncio.sleep(chance.random() * 0.02)
        # On a busy machine the process may already have finished.
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    await _whole(_mirror(client, "killed", open_ledger(path)))
    copy = read_mirror(client, "killed", notary.genesis.cluster)
    assert list(copy.entries) == notary.entries


class Treacherous:
    """A real client whose calls fail before or after taking effect, depending on a seed."""

    def __init__(self, client: Client, seed: int) -> None:
        self._client = client
        self._chance = random.Random(seed)
        self.failures = 0

    def __getattr__(self, name: str) -> Client:
        call = getattr(self._client, name)

        def treacherous(**request: object) -> object:
            fate = self._chance.random()
            if fate < 0.2:
                self.failures += 1
                raise EndpointConnectionError(endpoint_url="http://nowhere")
            answer = call(**request)
            if fate > 0.8:
                self.failures += 1
                raise ClientError({"Error": {"Code": "ThrottlingException"}}, name)
            return answer

        return treacherous


@pytest.mark.parametrize("seed", range(3))
async def test_calls_that_fail_before_or_after_their_effect_lose_nothing(
    aws: RunningEmulator, tmp_path: Path, seed: int
) -> None:
    notary, path = _resolved_ledger(tmp_path / "run", 500)
    client = table_for_ledger(aws, f"treacherous-{seed}")
    treacherous = Treacherous(client, seed)
    mirror = _mirror(treacherous, f"treacherous-{seed}", open_ledger(path))
    await _whole(mirror)
    copy = read_mirror(client, f"treacherous-{seed}", notary.genesis.cluster)
    assert list(copy.entries) == notary.entries
    assert treacherous.failures > 0


async def test_two_writers_at_once_write_one_history(aws: RunningEmulator, tmp_path: Path) -> None:
    notary, path = _resolved_ledger(tmp_path / "run", 500)
    client = table_for_ledger(aws, "two")
    await asyncio.gather(*(_whole(_mirror(client, "two", open_ledger(path))) for _ in range(2)))
    assert list(read_mirror(client, "two", notary.genesis.cluster).entries) == notary.entries


async def test_another_history_in_the_table_is_refused(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    notary, path = _resolved_ledger(tmp_path / "run", 10)
    client = table_for_ledger(aws, "forged")
    await _whole(_mirror(client, "forged", open_ledger(path)))
    client.update_item(
        TableName="forged",
        Key={"pk": {"S": partition(notary.genesis.cluster)}, "sk": {"S": "head"}},
        UpdateExpression="SET chain = :c",
        ExpressionAttributeValues={":c": {"B": bytes(32)}},
    )
    with pytest.raises(MirrorDiverged, match="another cluster's ledger, or was tampered with"):
        await _mirror(client, "forged", open_ledger(path)).step()


async def test_a_missing_entry_is_detected(aws: RunningEmulator, tmp_path: Path) -> None:
    notary, path = _resolved_ledger(tmp_path / "run")
    client = table_for_ledger(aws, "missing")
    await _whole(_mirror(client, "missing", open_ledger(path)))
    key = {"pk": {"S": partition(notary.genesis.cluster)}, "sk": {"S": entry_key(2)}}
    client.delete_item(TableName="missing", Key=key)
    copy = read_mirror(client, "missing", notary.genesis.cluster)
    keys = notary.genesis.author_keys()
    with pytest.raises(ValueError, match="found entry 3 where entry 2 was expected"):
        verify_ledger(copy.genesis, copy.entries, copy.seal, keys, Ed25519Verifier())


async def test_an_outage_opens_the_circuit_breaker_and_only_causes_lag(
    aws: RunningEmulator, tmp_path: Path
) -> None:
    notary, path = _resolved_ledger(tmp_path / "run")
    mirror = _mirror(aws.client("dynamodb"), "not-there-yet", open_ledger(path))
    for _ in range(FAILURE_THRESHOLD):
        assert not await mirror.step()
    assert "ResourceNotFound" in mirror.circuit.why
    assert mirror.circuit.state(0.0) is CircuitState.OPEN
    assert mirror.lag == len(notary.entries)
    client = table_for_ledger(aws, "not-there-yet")
    await _whole(mirror)
    assert mirror.circuit.state(time.monotonic()) is CircuitState.CLOSED
    assert len(read_mirror(client, "not-there-yet", notary.genesis.cluster).entries) > 0


async def test_a_missing_mirror_gives_one_clear_error(aws: RunningEmulator) -> None:
    client = table_for_ledger(aws, "empty")
    with pytest.raises(Malformed, match="no genesis"):
        read_mirror(client, "empty", bytes(32))


def test_a_transaction_takes_the_consecutive_entries_that_fit() -> None:
    rows = [MirrorRow(n, bytes(100_000), bytes(32), 0) for n in range(1, 60)]
    taken = chunk(rows, MirrorHead(0, bytes(32)))
    assert len(taken) == (3 << 20) // 100_200
    with pytest.raises(MirrorDiverged, match="found entry 2 where entry 1 was expected"):
        chunk(rows[1:], MirrorHead(0, bytes(32)))
    long = [MirrorRow(n, bytes(900_000), bytes(32), 0) for n in range(1, 9)]
    assert len(chunk(long, MirrorHead(0, bytes(32)))) == 3


async def test_an_entry_longer_than_an_item_comes_back_whole(aws: RunningEmulator) -> None:
    genesis = ClusterHarness().genesis
    client = table_for_ledger(aws, "long")
    entries = [LedgerEntry(number, 0, (bytes([number]) * 700_000,), ()) for number in (1, 2, 3)]
    rows = [
        MirrorRow(it.sequence_number, encode(it), bytes([it.sequence_number] * 32), 0)
        for it in entries
    ]
    head = MirrorHead(0, bytes(genesis.cluster))
    client.transact_write_items(TransactItems=first_transaction("long", genesis))

    taken = chunk(rows, head)
    client.transact_write_items(
        TransactItems=append_transaction("long", genesis.cluster, head, taken)
    )

    assert taken == rows
    assert list(read_mirror(client, "long", genesis.cluster).entries) == entries
