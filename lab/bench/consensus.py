"""``bench consensus``: the CPU cost of a consensus decision, relative to its signatures alone.

The benchmark measures CPU time, so other processes have little effect, and reports medians of three
interleaved rounds of every configuration. The in-process variant uses no disk; over NATS, every
vote log is synced with fdatasync.

After each series of decisions, the same signing and verifying is timed on its own. This gives the
minimum possible cost (the "floor") under the same conditions. In configurations with a target, a
series spans one checkpoint period, so that it includes the cost of a checkpoint.
"""

import asyncio
import gc
import tempfile
from collections.abc import Iterable
from pathlib import Path
from statistics import median
from typing import NamedTuple

from engine.consensus.settings import settings_for
from engine.core.process.logging_setup import logging_to
from lab.bench.bench_session import BenchSession, ProgressCallback
from lab.bench.figure import Figure
from lab.bench.in_process import ConsensusWorkload, DecisionCost, InProcessCommittee
from lab.bench.over_nats import BusCost, running_committee

ROUNDS = 3
SIZES = (4, 5, 7, 13)
BATCHES = (1, 10, 100)
TARGET_REPLICAS = 5
"""The replica count to which the targets apply. Other sizes are reported for comparison."""
SERIES_PER_ROUND = 4
"""Series of decisions per round for configurations with a target. The others get one."""
IN_PROCESS_TARGET = 1.2
OVER_NATS_TARGET = 1.5
BATCH_TARGET = 90.0
SETTINGS = settings_for(TARGET_REPLICAS, 1)
MAX_IN_FLIGHT = SETTINGS.in_flight
CONCURRENCY_LEVELS = (1, MAX_IN_FLIGHT)
"""Numbers of concurrent decisions to test over NATS.

One at a time measures latency. The primary's in-flight limit measures the cost per decision in a busy swarm.
"""
SHAPES = [
    *(ConsensusWorkload(n, 1, batch) for n in SIZES for batch in BATCHES),
    ConsensusWorkload(TARGET_REPLICAS, 100, 1),
]
TARGET_SHAPES = [shape for shape in SHAPES if shape.n == TARGET_REPLICAS and shape.submissions == 1]


class NatsLoad(NamedTuple):
    """A workload for the NATS benchmark: concurrent decisions and batch size."""

    in_flight: int
    batch: int


LOADS = [NatsLoad(concurrency, batch) for concurrency in CONCURRENCY_LEVELS for batch in BATCHES]
BUSY_LOADS = [load for load in LOADS if load.in_flight == MAX_IN_FLIGHT]


def measure(
    directory: Path | None = None, on_progress: ProgressCallback = lambda _: None
) -> list[Figure]:
    """Run the consensus benchmark and return its results.

    The replicas that run over NATS keep their ledgers in the given directory. Progress messages go
    to the given callback.
    """
    sitting = BenchSession.of(on_progress)
    rings = {shape: InProcessCommittee(shape) for shape in SHAPES}
    for ring in rings.values():
        ring.measure(1)
    gc.freeze()  # As in an agent after startup; keeps GC of these objects out of the timing.

    def one_round(number: int) -> ConsensusBenchRound:
        found = _one_round(rings, directory)
        on_progress(
            f"[{number + 1}/{ROUNDS}] {len(SHAPES)} workloads in process, {len(LOADS)} over NATS"
        )
        return found

    rounds = sitting.rounds(ROUNDS, one_round, share=0.7)
    if not rounds:
        return []
    found = {shape: [cost for it in rounds for cost in it.in_process[shape]] for shape in SHAPES}
    over = {load: [cost for it in rounds for cost in it.over_nats[load]] for load in LOADS}
    return [*_in_process(found), *_bus(over), *_batching(found)]


class ConsensusBenchRound(NamedTuple):
    """The measurements of one round, for all configurations."""

    in_process: dict[ConsensusWorkload, list[DecisionCost]]
    over_nats: dict[NatsLoad, list[BusCost]]


def _one_round(
    rings: dict[ConsensusWorkload, InProcessCommittee], directory: Path | None
) -> ConsensusBenchRound:
    found = ConsensusBenchRound({shape: [] for shape in SHAPES}, {load: [] for load in LOADS})
    for shape in (*SHAPES, *(SERIES_PER_ROUND - 1) * TARGET_SHAPES):
        ring = rings[shape]
        decisions = ring.checkpoint_period if shape.submissions == 1 else 2
        found.in_process[shape].append(ring.measure(decisions))
    with tempfile.TemporaryDirectory(dir=directory) as name:
        scratch = Path(name)
        with logging_to(scratch / "bench.log", "bench"):
            asyncio.run(_over_nats(scratch, found.over_nats))
    return found


async def _over_nats(directory: Path, over: dict[NatsLoad, list[BusCost]]) -> None:
    async with running_committee(directory) as ring:
        await ring.measure(2, 1)
        gc.freeze()
        for load in (*LOADS, *(SERIES_PER_ROUND - 1) * BUSY_LOADS):
            row = SETTINGS.checkpoint_period if load.in_flight == MAX_IN_FLIGHT else 10
            over[load].append(await ring.measure(row, load.batch, load.in_flight))


def _in_process(found: dict[ConsensusWorkload, list[DecisionCost]]) -> Iterable[Figure]:
    for shape, costs in found.items():
        ratios = [cost.cpu_ms / cost.floor_ms for cost in costs]
        apart = " signed separately" if shape.submissions > 1 else ""
        aim = IN_PROCESS_TARGET if shape in TARGET_SHAPES else 0.0
        yield _ratio(
            f"in process, n = {shape.n}, batch {costs[0].operations}{apart}", ratios, aim, costs
        )


def _bus(over: dict[NatsLoad, list[BusCost]]) -> Iterable[Figure]:
    for load, costs in over.items():
        ratios = [cost.cpu_ms / cost.floor_ms for cost in costs]
        shape = f"over NATS, n = 5, batch {load.batch}, {load.in_flight} in flight"
        figure = _ratio(
            shape, ratios, OVER_NATS_TARGET if load.in_flight == MAX_IN_FLIGHT else 0.0, costs
        )
        figure.beside["server_ms"] = _median(cost.server_ms for cost in costs)
        yield figure
        if load.in_flight > 1:
            continue  # Queueing behind concurrent decisions is not protocol latency.
        latencies = [cost.latency_ms / cost.echo_ms for cost in costs]
        yield Figure(
            f"latency {shape}", round(median(latencies), 1), "echoes",
            0.0, "lower", holds=True,
            beside={
                "latency_ms": _median(cost.latency_ms for cost in costs),
                "echo_ms": _median(cost.echo_ms for cost in costs),
            },
        )  # fmt: skip


def _batching(found: dict[ConsensusWorkload, list[DecisionCost]]) -> Iterable[Figure]:
    for n in SIZES:
        single, hundred = (found[ConsensusWorkload(n, 1, batch)] for batch in (1, 100))
        # Compare series from the same pass, so that changes in machine load cancel out.
        ratio = median(
            (many.operations / many.cpu_ms) / (one.operations / one.cpu_ms)
            for one, many in zip(single, hundred, strict=True)
        )
        aim = BATCH_TARGET if n == TARGET_REPLICAS else 0.0
        yield Figure(
            f"throughput at batch 100 relative to batch 1, n = {n}", round(ratio, 1), "×",
            aim, "higher", holds=ratio >= aim,
            beside={
                f"per_cpu_s_{costs[0].operations}": round(
                    median(cost.operations / cost.cpu_ms for cost in costs) * 1000
                )
                for costs in (single, hundred)
            },
        )  # fmt: skip


def _ratio(
    name: str, ratios: list[float], aim: float, costs: list[DecisionCost] | list[BusCost]
) -> Figure:
    value = median(ratios)
    beside = {
        "least": round(min(ratios), 2),
        "most": round(max(ratios), 2),
        "rows": float(len(ratios)),
        "cpu_ms": _median(cost.cpu_ms for cost in costs),
        "floor_ms": _median(cost.floor_ms for cost in costs),
        "signed": _median(cost.signed for cost in costs),
        "checked": _median(cost.checked for cost in costs),
    }
    holds = not aim or value <= aim
    return Figure(name, round(value, 2), "× floor", aim, "lower", holds, beside)


def _median(values: Iterable[float]) -> float:
    return round(median(values), 2)
