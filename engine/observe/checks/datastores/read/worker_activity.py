"""Measures whether the consumers of stalled queues are working, as they are during a long job."""

from collections import deque
from collections.abc import Sequence
from typing import NamedTuple

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.datastores.queues import as_busy, stalled_worker
from engine.observe.checks.model import CheckFinding
from engine.observe.host.processes import proc_text, process_tree
from engine.observe.host.procfs import read_process_stat

SPAN_MS = 20_000
"""The time over which a worker's activity is averaged."""
BUSY_TICKS_PER_S = 5
"""5 % of a CPU core. A stuck worker's heartbeats need less than 1 %."""
BUSY_BYTES_PER_S = 50_000
MAX_SAMPLES = 64


class _Sample(NamedTuple):
    at_ms: int
    totals: dict[int, tuple[int, int]]
    """By process: the CPU time in clock ticks, and the bytes read and written."""


class WorkerActivity:
    """Follows the CPU time and I/O of workers, but only while their queue is stalled."""

    def __init__(self) -> None:
        self._samples: dict[str, deque[_Sample]] = {}

    def classify(
        self, findings: Sequence[CheckFinding], context: CheckContext
    ) -> list[CheckFinding]:
        """Return ``findings``, in which a stalled worker that is active is reported as busy."""
        workers = [stalled_worker(it.check, it.service, it.affected) for it in findings]
        earlier, self._samples = self._samples, {}
        for service in filter(None, map(context.service, set(workers))):
            samples = self._samples[service.name] = earlier.get(service.name) or deque(
                maxlen=MAX_SAMPLES
            )
            samples.append(_Sample(context.now_ms, _totals(service)))
            while len(samples) > 2 and context.now_ms - samples[1].at_ms >= SPAN_MS:
                samples.popleft()
        busy = {name for name, it in self._samples.items() if _is_busy(it[0], it[-1])}
        return [
            as_busy(it, worker) if worker in busy else it
            for it, worker in zip(findings, workers, strict=True)
        ]


def _is_busy(first: _Sample, last: _Sample) -> bool:
    span_s = (last.at_ms - first.at_ms) / 1_000
    both = [(first.totals[pid], it) for pid, it in last.totals.items() if pid in first.totals]
    ticks, moved = (sum(new[at] - old[at] for old, new in both) for at in (0, 1))
    return span_s > 0 and (ticks >= BUSY_TICKS_PER_S * span_s or moved >= BUSY_BYTES_PER_S * span_s)


def _totals(service: ServiceTarget) -> dict[int, tuple[int, int]]:
    found = {}
    for pid in (it for main in service.pids for it in process_tree(main)):
        stat = read_process_stat(pid)
        counters = (it.split() for it in proc_text(pid, "io").splitlines())
        moved = sum(int(it[1]) for it in counters if it[0] in ("rchar:", "wchar:"))
        if stat:
            found[pid] = (stat.cpu_ticks + stat.children_cpu_ticks, moved)
    return found
