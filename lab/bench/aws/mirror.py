"""Benchmark of the ledger's DynamoDB mirror: throughput, and correctness after ten crashes.

The test ledger has real submissions and votes, with one operation per entry. That is the worst
case, because the cost of mirroring is per entry. The emulator runs in a separate process. For the
crash test, mirroring processes get SIGKILL at random times, and the table is then compared with the
ledger byte for byte.
"""

import asyncio
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from engine.consensus.digests import batch_digest
from engine.consensus.ledger.dynamodb import DynamoDbMirror, read_mirror
from engine.consensus.ledger.sqlite import SqliteLedger, open_ledger
from engine.consensus.messages import Commit
from engine.core.clock import SystemClock
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import LedgerEntry, Signed
from infra.localaws import RunningEmulator, start_local_aws, stop_local_aws
from infra.target import AwsClient
from lab.bench.aws import BenchmarkStepError, make_ledger_table
from lab.bench.committee import BenchCommittee
from lab.bench.figure import Figure
from lab.bench.signature_counting import SignatureTally

REPLICAS = 5
QUORUM = 4
OPERATIONS = 3_000
CRASHES = 10
TARGET_PER_S = 500.0
COPY_TIMEOUT_S = 300.0


def mirror_figures(on_progress: Callable[[str], None]) -> list[Figure]:
    """Measure how fast and how reliably the ledger is copied to DynamoDB.

    The results are the operations copied per second, and the number of operations that DynamoDB
    holds exactly once after the copying process was killed ten times.

    Raises:
        BenchmarkStepError: Mirroring did not finish.
    """
    with tempfile.TemporaryDirectory(prefix="mirror-bench-") as name:
        directory = Path(name)
        entries = _ledger(directory / "ledger.sqlite")
        running = start_local_aws(directory / "emulator")
        try:
            client = running.client("dynamodb")
            for table in ("speed", "crashes"):
                make_ledger_table(client, table)
            copied_s, cpu_s = _copy(client, "speed", directory / "ledger.sqlite")
            on_progress(f"{OPERATIONS} operations copied in {copied_s:.2f} s")
            crashes = _crash(running, directory / "ledger.sqlite", random.Random(7))
            _copy(client, "crashes", directory / "ledger.sqlite")
            once = _count_exactly_once(client, "crashes", entries, directory / "ledger.sqlite")
            on_progress(
                f"{once} of {OPERATIONS} operations stored exactly once after {crashes} crashes"
            )
        finally:
            stop_local_aws(running.directory)
    load = {"load": round(os.getloadavg()[0], 1)}
    rate = round(OPERATIONS / copied_s, 1)
    return [
        Figure(
            "ledger mirror, one operation per entry",
            rate,
            "operations/s",
            TARGET_PER_S,
            "higher",
            rate >= TARGET_PER_S,
            {"processor s of the writer": round(cpu_s, 2), "operations": OPERATIONS, **load},
        ),
        Figure(
            "operations mirrored exactly once after crashes",
            once,
            f"of {OPERATIONS}",
            OPERATIONS,
            "higher",
            once == OPERATIONS and crashes == CRASHES,
            {"crashes": crashes, **load},
        ),
    ]


def _ledger(path: Path) -> list[LedgerEntry]:
    """Write a ledger signed by a five-agent committee to ``path`` and return its entries."""
    bench = BenchCommittee(REPLICAS, SignatureTally())
    head = (bench.genesis.cluster, bench.genesis.epoch)
    ledger = SqliteLedger(path, bench.genesis)
    entries = []
    for number in range(1, OPERATIONS + 1):
        batch = (bench.submission(bench.operations(1)),)
        digest = batch_digest(*head, batch)
        votes = []
        for replica_index in range(QUORUM):
            payload = encode(Commit(*head, replica_index, 0, number, digest))
            signature = bench.signers[bench.ids[replica_index]].sign(Domain.CONSENSUS, payload)
            votes.append(encode(Signed(payload, signature)))
        entries.append(LedgerEntry(number, 0, batch, tuple(votes)))
    ledger.append(entries, 0)
    ledger.close()
    return entries


def _copy(client: AwsClient, table: str, path: Path) -> tuple[float, float]:
    """Copy the ledger entries that the DynamoDB table lacks. Return wall-clock and CPU seconds."""

    async def whole() -> None:
        ledger = open_ledger(path)
        try:
            mirror = DynamoDbMirror(client, table, ledger, SystemClock(), random.Random(1))
            async with asyncio.timeout(COPY_TIMEOUT_S):
                while await mirror.step() or mirror.lag:
                    pass
        finally:
            ledger.close()

    began_s, began_cpu_s = time.perf_counter(), time.process_time()
    try:
        asyncio.run(whole())
    except TimeoutError:
        raise BenchmarkStepError(
            f"mirroring did not finish within {COPY_TIMEOUT_S:.0f} s"
        ) from None
    return time.perf_counter() - began_s, time.process_time() - began_cpu_s


def _crash(running: RunningEmulator, path: Path, chance: random.Random) -> int:
    """Start mirroring processes and kill each at a random time. Return how many were killed."""
    killed = 0
    argv = [sys.executable, "-m", "lab.bench.aws.mirroring_process", str(path), "crashes"]
    for _ in range(CRASHES):
        process = subprocess.Popen(
            argv, env={**os.environ, **running.environment()}, stdout=subprocess.PIPE
        )
        assert process.stdout is not None
        with process.stdout as stdout:
            for _ in range(chance.randint(1, 2)):
                stdout.readline()
            # Kill the process during its next step, before it sees the response.
            time.sleep(chance.random() * 0.02)
            process.kill()
            killed += process.wait() == -signal.SIGKILL
    return killed


def _count_exactly_once(
    client: AwsClient, table: str, entries: list[LedgerEntry], path: Path
) -> int:
    """Count the ledger ``entries`` that the DynamoDB table holds exactly once.

    The number of unexpected entries in the table is subtracted.
    """
    ledger = open_ledger(path)
    cluster = ledger.genesis.cluster
    ledger.close()
    copy = read_mirror(client, table, cluster).entries
    found = Counter(encode(entry) for entry in copy)
    unexpected_count = len(copy) - sum(found[encode(entry)] for entry in entries)
    return sum(found[encode(entry)] == 1 for entry in entries) - unexpected_count
