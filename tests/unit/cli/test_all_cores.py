"""Parallel work returns every result, reads its input lazily and leaves no worker behind."""

import asyncio
import os
import signal
import sys
from asyncio.subprocess import DEVNULL
from collections.abc import Iterator
from pathlib import Path

from engine.cli.common.parallel import parallel_map
from tests.processes import alive, descendants
from tests.until import until

ROOT = Path(__file__).resolve().parents[3]


def test_every_result_is_returned_and_few_inputs_are_read_ahead() -> None:
    submitted = []

    def pieces() -> Iterator[int]:
        for piece in range(-50, 0):
            submitted.append(piece)
            yield piece

    results = parallel_map(abs, pieces(), workers=2)
    first = next(results)

    assert len(submitted) == 5
    assert {first, *results} == set(range(1, 51))


async def test_workers_exit_with_their_parent_however_it_ends() -> None:
    command = [sys.executable, "main.py", "lab", "simulate", "--seeds", "0..1000000"]
    asker = await asyncio.create_subprocess_exec(*command, cwd=ROOT, stdout=DEVNULL)
    try:
        await until(lambda: len(descendants(asker.pid)) == os.cpu_count(), deadline_s=30)
        workers = descendants(asker.pid)
    finally:
        asker.send_signal(signal.SIGTERM)
        await asker.wait()

    await until(lambda: not any(map(alive, workers)))
