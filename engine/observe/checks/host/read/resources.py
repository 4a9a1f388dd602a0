"""The collector of the host's CPU, memory and I/O, and of each service's share of them."""

from collections.abc import Iterator

from msgspec.structs import replace

from engine.core.limitation import Limitation
from engine.core.procfs.stat import CpuTimes
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
)
from engine.observe.checks.host import leaks, load, memory, postponed, processes
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.load import LoadReading, load_findings, parse_pressure
from engine.observe.checks.host.memory import MemoryReading, OomKillTracker, memory_findings
from engine.observe.checks.host.read import cgroups, proc
from engine.observe.checks.host.read.limits import LimitReader
from engine.observe.checks.host.read.scheduling import Rates, read_programs, read_service_load
from engine.observe.checks.model import CollectorStatus, HostUsage
from engine.observe.host import clock, identity, kernel
from engine.observe.host.procfs import read_cpu_times

ONCE_SAMPLE_S = 1.0
"""The time between the two readings from which a single run computes rates."""
PROGRAMS_INTERVAL_MS = 10_000
"""Minimum time between two scans of all processes."""


class ResourceCollector(Collector):
    """Reads the host's totals on every run, and all processes only when something is wrong."""

    name = "CPU and memory"
    checks = tuple(
        it.id
        for it in (
            *load.CHECKS,
            *memory.CHECKS,
            *leaks.CHECKS,
            *postponed.CHECKS,
            *processes.CHECKS,
        )
    )
    interval_s = 5.0
    idle_interval_s = 8.0
    deep_interval_s = 3.0
    timeout_s = 30.0

    def __init__(self) -> None:
        self._rates, self._program_rates = Rates(), Rates()
        self._lasting = LastingFindings(critical_ms=15_000, warning_ms=300_000)
        self._limits, self._leaks = LimitReader(), leaks.LeakTracker()
        self._postponed = postponed.PostponedLeaks()
        self._kills = OomKillTracker()
        self._programs: tuple[processes.ProgramUsage, ...] = ()
        self._programs_due_ms = 0
        self._cpu_percent: int | None = None
        self._unsupported = tuple(_unsupported())

    def collect(self, context: CheckContext) -> CollectorResult:
        """Read the host's load and memory usage, and return the problems that have persisted long enough to report."""
        if context.once:
            self._read(context)
            clock.sleep(ONCE_SAMPLE_S)
        busy, used = self._read(context)
        found = (*load_findings(busy), *memory_findings(used))
        limits = () if context.once else self._limits.read(context, used, self._postponed.services)
        forecasts = self._leaks.evaluate(limits, context.now_ms)
        return CollectorResult(
            (
                *self._lasting.apply(found, context.now_ms, once=context.once),
                *self._kills.evaluate(used, context.now_ms),
                *forecasts,
                *self._postponed.evaluate(limits, forecasts, context.now_ms),
                *processes.top_findings(self._programs),
            ),
            unavailable=self._unsupported,
            usage=HostUsage(
                cpu=self._cpu_percent,
                memory=round(100 - 100 * used.available_bytes / max(1, used.total_bytes)),
            ),
        )

    def _read(self, context: CheckContext) -> tuple[LoadReading, MemoryReading]:
        self._rates.begin()
        cpu_groups = cgroups.own_cgroups(context.services, "cpu")
        busy, used = (
            self._read_load(),
            _read_memory(cgroups.own_cgroups(context.services, "memory")),
        )
        if not busy.has_pressure:
            faults = self._rates.of("faults", kernel.counters("vmstat").get("pgmajfault", 0))
            used = replace(used, major_faults_per_s=faults)
        is_strained = (
            max(busy.cpu.last_10_s, 4 * busy.io.last_10_s) >= load.BUSY_PERCENT
            or busy.load_1_min >= 4 * busy.cores
        )
        if not (context.deep or is_strained or used.is_low):
            self._programs, self._programs_due_ms = (), 0
        elif context.once or not 0 < self._programs_due_ms - context.now_ms <= PROGRAMS_INTERVAL_MS:
            # The first scan has no rates yet, so the second follows at the next run.
            self._programs_due_ms = context.now_ms + (PROGRAMS_INTERVAL_MS if self._programs else 0)
            self._program_rates.begin()
            self._programs = read_programs(context.services, self._program_rates)
        services = tuple(
            read_service_load(it, cpu_groups, self._rates, threads=is_strained)
            for it in context.services
        )
        busy = replace(busy, services=services, programs=self._programs)
        return busy, replace(used, programs=self._programs)

    def _read_load(self) -> LoadReading:
        times = read_cpu_times() or CpuTimes()
        total = self._rates.of("ticks", times.total_ticks)
        stolen = self._rates.of("steal", times.steal_ticks)
        idle = self._rates.of("idle", times.idle_ticks)
        self._cpu_percent = round(100 - 100 * idle / total) if total else None
        averages = identity.load_average()
        cpu_pressure = kernel.text("pressure/cpu")
        return LoadReading(
            cores=identity.cpu_count(),
            load_1_min=averages[0],
            load_15_min=averages[2],
            cpu=parse_pressure(cpu_pressure, "some"),
            has_pressure=bool(cpu_pressure),
            io=parse_pressure(kernel.text("pressure/io"), "full"),
            steal_share=stolen / total if total else 0.0,
        )


def _read_memory(owners: dict[str, str]) -> MemoryReading:
    info = kernel.counters("meminfo")
    if "MemAvailable" not in info:
        raise CheckUnavailableError(f"{kernel.path('meminfo')} cannot be read")
    # This file exists only inside a container, where /proc/vmstat also counts the neighbours' kills.
    events = proc.counters(f"{cgroups.ROOT}/memory.events") or kernel.counters("vmstat")
    zfs_cache = memory.reclaimable_zfs_cache(kernel.text("spl/kstat/zfs/arcstats"))
    total = info["MemTotal"] << 10
    return MemoryReading(
        total_bytes=total,
        available_bytes=min(total, (info["MemAvailable"] << 10) + zfs_cache),
        pressure=parse_pressure(kernel.text("pressure/memory"), "full"),
        oom_kills=events.get("oom_kill", 0),
        services=tuple(cgroups.read_memory(name, path) for path, name in owners.items()),
    )


def _unsupported() -> Iterator[CollectorStatus]:
    """Yield the checks for which this kernel provides no data."""
    if not kernel.text("pressure/io"):
        yield CollectorStatus(
            name="I/O pressure",
            checks=(load.IO_PRESSURE.id,),
            is_unsupported=True,
        ).because(Limitation("the kernel does not report pressure (PSI)", "Boot it with psi=1"))
    if not cgroups.are_mounted():
        yield CollectorStatus(
            name="service limits",
            checks=(load.THROTTLED.id, memory.LIMIT.id),
            error=f"no cgroups are mounted at {cgroups.ROOT}",
            is_unsupported=True,
        )
