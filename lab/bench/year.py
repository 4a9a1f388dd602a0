"""``bench year``: an agent's disk use and startup time after a year of operation.

Startup from a snapshot is compared with replaying the whole ledger.
"""

import os
import tempfile
from pathlib import Path
from statistics import median
from time import perf_counter
from typing import NamedTuple

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.ledger.snapshot import snapshot_path
from engine.core.process.logging_setup import logging_to
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure
from lab.bench.quiet_year import QuietYear, ReplayedLedger

DAYS = 365
START_TARGET_S = 5.0
SHARE_TARGET = 0.25
"""Target for startup time as a fraction of a full replay.

A startup applies about 1,000 entries, regardless of the ledger's length.
"""


class StartupTimes(NamedTuple):
    """An agent's startup time from a state snapshot, and from a replay of the whole ledger."""

    quick_s: float
    whole_s: float


def bench(rounds: int, sitting: BenchSession) -> list[Figure]:
    """Generate a year's ledger and time ``rounds`` startups with and without the snapshot."""
    with tempfile.TemporaryDirectory() as scratch, logging_to(Path(os.devnull), "bench"):
        path = Path(scratch) / "ledger.sqlite"
        year = QuietYear(path)
        for month in range(12):
            year.live(DAYS * (month + 1) // 12 - DAYS * month // 12)
            sitting(f"month {month + 1}: {year.replayed_ledger.store.head[0]} entries")
        entries = year.replayed_ledger.store.head[0]
        year.replayed_ledger.store.close()
        size = sum(it.stat().st_size for it in path.parent.rglob("*") if it.is_file())
        starts = sitting.rounds(rounds, lambda _: _start(path, year.genesis))
    return [*_figures(starts), _plain("ledger entries in a quiet year", entries, ""),
            _plain("disk use per agent", round(size / 1e6, 2), "MB")]  # fmt: skip


def _start(path: Path, genesis: Genesis) -> StartupTimes:
    snapshot = snapshot_path(path)
    kept = snapshot.read_bytes()
    quick_s = _seconds(path, genesis)
    snapshot.unlink()
    whole_s = _seconds(path, genesis)
    snapshot.write_bytes(kept)
    return StartupTimes(quick_s, whole_s)


def _seconds(path: Path, genesis: Genesis) -> float:
    began = perf_counter()
    replayed_ledger = ReplayedLedger(path, genesis)
    taken = perf_counter() - began
    replayed_ledger.store.close()
    return taken


def _figures(starts: list[StartupTimes]) -> list[Figure]:
    if not starts:
        return []
    quick, whole = median(it.quick_s for it in starts), median(it.whole_s for it in starts)
    share = median(it.quick_s / it.whole_s for it in starts)
    slowest = max(it.quick_s for it in starts)
    return [
        Figure(
            "startup time after a year", round(quick, 3), "s", START_TARGET_S, "lower", slowest <= START_TARGET_S,
            {"whole replay, s": round(whole, 3), "runs": float(len(starts))},
        ),
        Figure(
            "startup time relative to a full replay", round(share, 3), "", SHARE_TARGET, "lower", share <= SHARE_TARGET, {}
        ),
    ]  # fmt: skip


def _plain(name: str, value: float, unit: str) -> Figure:
    return Figure(name, value, unit, 0, "lower", holds=True, beside={})
