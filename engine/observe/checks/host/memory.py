"""The checks of memory: the host, each service's limit, and out-of-memory kills. No I/O."""

from collections import deque
from collections.abc import Iterator

import msgspec

from engine.core.quantities import format_size, pluralize
from engine.core.types import FaultKind
from engine.observe.checks.host.load import Pressure
from engine.observe.checks.host.processes import ProgramUsage, top_memory
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity

LOW_SHARE = 0.05
THRASHING_PERCENT = 20
THRASHING_FAULTS_PER_S = 200
"""At 1 ms for each read from disk, this many page faults take 20 % of the time."""
KILL_MEMORY_MS = 600_000
"""How long an out-of-memory kill is reported."""
RECENT_KILL_MS = 60_000
REPEATED_KILLS = 3

HOST = Check(
    id="memory.host",
    title="The host is running out of memory",
    why="The kernel drops caches, swaps memory to disk and finally kills processes.",
    condition="The finding is a warning if less than 5 % of the host's memory has been available "
    "for 5 minutes. The finding is critical if, for 15 s, less than 5 % of the memory is "
    "available and all processes are stalled on memory 20 % of the time. If the kernel does "
    "not report pressure, 200 major page faults a second count as stalled.",
    unit="bytes in use",
    fault=FaultKind.USED_UP,
    cause="memory-used-up",
)
LIMIT = Check(
    id="memory.limit",
    title="A service is close to its memory limit",
    why="The kernel slows down or kills the processes of a service that reaches its limit.",
    condition="The finding is a warning if a service has used 90 % of its cgroup's memory limit for "
    "5 minutes. `memory.high` and the limits of parent slices count too. The page cache does not "
    "count as used memory.",
    unit="bytes in use",
    fault=FaultKind.USED_UP,
)
OOM_KILL = Check(
    id="memory.oom_kill",
    title="The kernel has killed a process for lack of memory",
    why="The requests or jobs that the process was working on have failed.",
    condition="The finding is a warning for 10 minutes after the kernel kills a process for lack of "
    "memory. If the kernel kills three processes of one service within 10 minutes, the "
    "finding is critical for a minute after the latest kill.",
    unit="kills",
    fault=FaultKind.USED_UP,
    cause="memory-used-up",
    restart_helps=True,
    opens_incident=False,
)
CHECKS = (HOST, LIMIT, OOM_KILL)


class ServiceMemory(msgspec.Struct, frozen=True, kw_only=True):
    """The memory of a cgroup that belongs to only one service."""

    service: str
    cgroup: str
    used_bytes: int = 0
    limit_bytes: int = 0
    oom_kills: int = 0
    limited_cgroup: str = ""
    """The name of the parent, such as a slice, if the limit and the usage are that parent's."""
    is_throttling: bool = False
    """Whether the limit is ``memory.high``, above which the kernel slows processes down."""

    @property
    def summary(self) -> str:
        """The usage and the limit as a sentence."""
        group = f" is in {self.limited_cgroup}, which" if self.limited_cgroup else ""
        effect = " (memory.high), above which the kernel slows it down" * self.is_throttling
        return (
            f"{self.service}{group} uses {format_size(self.used_bytes)} of its memory limit of "
            f"{format_size(self.limit_bytes)}{effect}."
        )


class MemoryReading(msgspec.Struct, frozen=True, kw_only=True):
    """One reading of the host's memory."""

    total_bytes: int
    available_bytes: int
    pressure: Pressure = Pressure()
    oom_kills: int = 0
    """Kills on the whole host since it booted."""
    services: tuple[ServiceMemory, ...] = ()
    programs: tuple[ProgramUsage, ...] = ()
    major_faults_per_s: float = 0.0
    """Measured only if the kernel does not report pressure."""

    @property
    def is_low(self) -> bool:
        """Whether less than ``LOW_SHARE`` of the memory is available."""
        return self.available_bytes < LOW_SHARE * self.total_bytes


def reclaimable_zfs_cache(arcstats: str) -> int:
    """Return the bytes that the ZFS cache gives up on demand, which ``MemAvailable`` leaves out."""
    rows = (it.split() for it in arcstats.splitlines())
    values = {it[0]: int(it[2]) for it in rows if len(it) == 3 and it[2].isdecimal()}
    return max(0, values.get("size", 0) - values.get("c_min", 0))


def memory_findings(reading: MemoryReading) -> Iterator[CheckFinding]:
    """Yield the findings about memory usage. The caller reports only those that persist."""
    if reading.is_low:
        is_thrashing = (
            reading.pressure.last_10_s >= THRASHING_PERCENT
            or reading.major_faults_per_s >= THRASHING_FAULTS_PER_S
        )
        yield CheckFinding(
            check=HOST.id,
            severity=FindingSeverity.CRITICAL if is_thrashing else FindingSeverity.WARNING,
            object=CheckedObject("host", "memory"),
            summary=f"The host has only {format_size(reading.available_bytes)} of "
            f"{format_size(reading.total_bytes)} memory available. {top_memory(reading.programs)}",
            next_command="ps -eo pid,rss,comm --sort=-rss | head",
            value=reading.total_bytes - reading.available_bytes,
            limit=reading.total_bytes,
        )
    for it in reading.services:
        if it.used_bytes >= 0.9 * it.limit_bytes > 0:
            yield CheckFinding(
                check=LIMIT.id,
                severity=FindingSeverity.WARNING,
                object=CheckedObject("limit", "memory"),
                service=it.service,
                summary=it.summary,
                next_command="systemd-cgtop -b -n 1 -m",
                value=it.used_bytes,
                limit=it.limit_bytes,
            )


class OomKillTracker:
    """Finds out-of-memory kills from the kernel's counters, and reports each for a while."""

    def __init__(self) -> None:
        self._counts: dict[str, int] = {}
        self._host_count: int | None = None
        self._kills: deque[tuple[int, str]] = deque(maxlen=256)

    def evaluate(self, reading: MemoryReading, now_ms: int) -> Iterator[CheckFinding]:
        """Yield a finding for each service with recent kills, and one for all other kills."""
        victims = [
            it.service
            for it in reading.services
            for _ in range(min(16, it.oom_kills - self._counts.get(it.cgroup, it.oom_kills)))
        ]
        before = reading.oom_kills if self._host_count is None else self._host_count
        victims += [""] * min(16, reading.oom_kills - before - len(victims))
        self._kills += ((now_ms, it) for it in victims)
        self._counts = {it.cgroup: it.oom_kills for it in reading.services}
        self._host_count = reading.oom_kills
        recent = [it for it in self._kills if 0 <= now_ms - it[0] < KILL_MEMORY_MS]
        for service in dict.fromkeys(name for _, name in recent):
            times = [at_ms for at_ms, name in recent if name == service]
            repeats = len(times) >= REPEATED_KILLS and now_ms - times[-1] < RECENT_KILL_MS
            killed = pluralize(len(times), "process", "processes")
            owner = f"of {service}" if service else "on this host"
            yield CheckFinding(
                check=OOM_KILL.id,
                severity=FindingSeverity.CRITICAL
                if repeats and service
                else FindingSeverity.WARNING,
                object=CheckedObject("limit" if service else "host", "memory"),
                service=service,
                summary=f"In the last 10 minutes, the kernel killed {killed} {owner} for lack of "
                "memory.",
                next_command="dmesg -T | grep -i 'killed process'",
                value=len(times),
            )
