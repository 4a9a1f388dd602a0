"""A process that copies a ledger to DynamoDB, for the crash benchmark.

Usage: ``python -m lab.bench.aws.mirroring_process LEDGER TABLE``. It prints ``step`` after each
copying step, so that the parent can kill it at a chosen point.
"""

import asyncio
import random
import sys
from pathlib import Path

from engine.consensus.ledger.dynamodb import DynamoDbMirror
from engine.consensus.ledger.sqlite import open_ledger
from engine.core.aws.clients import client
from engine.core.clock import SystemClock


async def _mirror(ledger: str, table: str) -> None:
    mirror = DynamoDbMirror(
        client("dynamodb"), table, open_ledger(Path(ledger)), SystemClock(), random.Random(1)
    )
    while await mirror.step() or mirror.lag:
        sys.stdout.write("step\n")
        sys.stdout.flush()
    await mirror.step()


if __name__ == "__main__":
    asyncio.run(_mirror(*sys.argv[1:]))
