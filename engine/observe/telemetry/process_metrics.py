"""Resource metrics of local processes, read from ``/proc`` and cgroups.

They provide CPU time, memory, open files and threads for services without instrumentation. Memory
and files are compared with their limits, to warn of a leak before it has an impact. Sources:
proc(5) and the kernel's "Control Group v2".
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from engine.core.types import SignalKind
from engine.observe.host.files import names, read_text
from engine.observe.host.identity import system_constant
from engine.observe.host.procfs import PROC, read_process_stat, ticks_per_second
from engine.observe.telemetry.records import MetricKind, MetricPoint
from engine.observe.telemetry.samples import UsageObservation

EVERY_MS = 5_000
MAX_FILES = 1 << 20
"""The kernel's default for the highest limit of open files."""
PAGE_BYTES = system_constant("SC_PAGE_SIZE")
TICKS_PER_S = ticks_per_second()


class ProcessUsage(msgspec.Struct, frozen=True):
    """The current resource usage of one process."""

    cpu_s: float
    """CPU time since the process started."""
    threads: int
    memory_bytes: int
    memory_limit_bytes: int
    """The memory limit, or 0 if there is none."""
    files: int
    """Number of open files, or 0 if there is no permission to count them."""
    files_limit: int


class ProcessSampler:
    """Samples the resource usage of services' processes, by default every ``EVERY_MS``."""

    def __init__(self, proc: Path = PROC, groups: Path = Path("/sys/fs/cgroup")) -> None:
        self._proc = proc
        self._groups = groups
        self._sampled_ms = 0

    def poll(
        self, processes: Mapping[str, int], now_ms: int, every_ms: int = EVERY_MS
    ) -> tuple[list[MetricPoint], list[UsageObservation]]:
        """Return the metrics and limit usage of the services' PIDs, or nothing if no sample is due."""
        if now_ms - self._sampled_ms < every_ms:
            return [], []
        self._sampled_ms = now_ms
        groups = {service: self._group(pid) for service, pid in processes.items()}
        shared = Counter(groups.values())
        points: list[MetricPoint] = []
        levels: list[UsageObservation] = []
        for service, pid in processes.items():
            # A cgroup shared by several services does not describe any one of them.
            group = groups[service] if shared[groups[service]] == 1 else None
            usage = self._usage(pid, group)
            if usage is not None:
                points += _points(service, usage, now_ms / 1_000)
                levels += _levels(service, usage, now_ms)
        return points, levels

    def _group(self, pid: int) -> Path | None:
        """Return the cgroup directory of a process, or None."""
        found = read_text(self._proc / str(pid) / "cgroup").rpartition("::")[2].strip()
        if found in ("", "/") or ".." in found:
            return None
        return self._groups / found.lstrip("/")

    def _usage(self, pid: int, group: Path | None) -> ProcessUsage | None:
        directory = self._proc / str(pid)
        stat = read_process_stat(pid, self._proc)
        if stat is None:
            return None  # The process has exited.
        memory_bytes = stat.resident_pages * PAGE_BYTES
        cpu_s = stat.cpu_ticks / TICKS_PER_S
        limit = read_text(group / "memory.max").strip() if group is not None else ""
        limit_bytes = int(limit) if limit.isdigit() else 0
        if group is not None and (limit_bytes or _is_cgroup_root_process(stat.parent_pid, group)):
            # Use the cgroup's totals: a container's first process often only starts the others.
            memory_bytes = _working_set(group) or memory_bytes
            cpu_s = _cpu_time(group) or cpu_s
        files = len(names(directory / "fd", MAX_FILES))
        return ProcessUsage(
            cpu_s=cpu_s,
            threads=stat.threads,
            memory_bytes=memory_bytes,
            memory_limit_bytes=limit_bytes,
            files=files,
            files_limit=_open_files_limit(read_text(directory / "limits")),
        )


def _working_set(group: Path) -> int:
    """Return a cgroup's working set (memory that is not easily reclaimed), as in ``kubectl top``."""
    current = read_text(group / "memory.current").strip()
    idle = [
        int(line.split()[1])
        for line in read_text(group / "memory.stat").splitlines()
        if line.startswith("inactive_file ")
    ]
    return max(0, int(current) - sum(idle)) if current.isdigit() else 0


def _is_cgroup_root_process(parent: int, group: Path) -> bool:
    """Check whether a process is the first of its cgroup, meaning that ``parent`` is not a member."""
    members = read_text(group / "cgroup.procs").split()
    return bool(members) and str(parent) not in members


def _cpu_time(group: Path) -> float:
    """Return the CPU seconds used by a cgroup, or 0 if they are not tracked."""
    for line in read_text(group / "cpu.stat").splitlines():
        if line.startswith("usage_usec "):
            return int(line.split()[1]) / 1e6
    return 0.0


def _open_files_limit(limits: str) -> int:
    """Return the soft limit on open files from ``/proc/PID/limits``, or 0 if there is none."""
    for line in limits.splitlines():
        if line.startswith("Max open files"):
            soft = line.split()[3]
            return int(soft) if soft.isdigit() else 0
    return 0


def _points(service: str, usage: ProcessUsage, at_s: float) -> Iterable[MetricPoint]:
    return (
        MetricPoint(at_s, service, "process_cpu_seconds_total", usage.cpu_s, MetricKind.COUNTER),
        MetricPoint(at_s, service, "process_resident_memory_bytes", float(usage.memory_bytes)),
        MetricPoint(at_s, service, "process_threads", float(usage.threads)),
        MetricPoint(at_s, service, "process_open_fds", float(usage.files)),
    )


def _levels(service: str, usage: ProcessUsage, at_ms: int) -> Iterable[UsageObservation]:
    if usage.memory_limit_bytes:
        share = usage.memory_bytes / usage.memory_limit_bytes
        yield UsageObservation(at_ms, service, SignalKind.MEMORY, share)
    if usage.files and usage.files_limit:
        yield UsageObservation(at_ms, service, SignalKind.FILES, usage.files / usage.files_limit)
