"""The processes that use the most CPU, memory and disk I/O. No I/O."""

from collections.abc import Callable, Iterable

import msgspec

from engine.core.quantities import format_size, pluralize
from engine.observe.checks.model import (
    Check,
    CheckedObject,
    CheckFinding,
    CheckRole,
    FindingSeverity,
)

MAX_LISTED = 3

TOP = Check(
    id="host.top",
    title="These programs use the most CPU, memory and disk I/O",
    why="A program that nobody monitors, such as a backup, can slow down every service.",
    condition="The list of the busiest programs is only informational. The list is collected during "
    "incidents and while the host is under pressure.",
    unit="programs",
    permission="root access, to read the disk I/O of other users' processes",
    role=CheckRole.SYMPTOM,
)
CHECKS = (TOP,)


class ProgramUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The resource usage of one process, or of all processes of one program in one service."""

    name: str
    """The program's name. Its arguments are never read, because they may contain secrets."""
    pid: int
    service: str = ""
    count: int = 1
    cpu_cores: float = 0.0
    memory_bytes: int = 0
    """Resident memory that is not shared with files or other processes."""
    io_bytes_per_s: int = 0

    @property
    def label(self) -> str:
        """The program's display name, such as ``puma of web (3 processes)``."""
        owner = f" of {self.service}" if self.service and self.service != self.name else ""
        which = (
            f"pid {self.pid}" if self.count == 1 else pluralize(self.count, "process", "processes")
        )
        return f"{self.name}{owner} ({which})"


def by_program(processes: Iterable[ProgramUsage]) -> tuple[ProgramUsage, ...]:
    """Sum the usage of the processes that have the same name and belong to the same service."""
    groups: dict[tuple[str, str], list[ProgramUsage]] = {}
    for process in processes:
        groups.setdefault((process.service, process.name), []).append(process)
    return tuple(
        ProgramUsage(
            name=name,
            service=service,
            pid=members[0].pid,
            count=len(members),
            cpu_cores=sum(it.cpu_cores for it in members),
            memory_bytes=sum(it.memory_bytes for it in members),
            io_bytes_per_s=sum(it.io_bytes_per_s for it in members),
        )
        for (service, name), members in groups.items()
    )


def top_cpu(programs: Iterable[ProgramUsage], limit: int = 1) -> str:
    """Describe the programs that use the most CPU, or return "" if none uses 5 % of a core."""
    busy = (it for it in programs if it.cpu_cores >= 0.05)
    return _top("CPU", busy, lambda it: it.cpu_cores, lambda it: f"{it:.0%} of a core", limit)


def top_memory(programs: Iterable[ProgramUsage], limit: int = 1) -> str:
    """Describe the programs that use the most memory."""
    return _top(
        "memory", programs, lambda it: it.memory_bytes, lambda it: format_size(int(it)), limit
    )


def top_io(programs: Iterable[ProgramUsage], limit: int = 1) -> str:
    """Describe the programs that read and write the most, or return "" if none does."""
    return _top(
        "disk I/O",
        programs,
        lambda it: it.io_bytes_per_s,
        lambda it: f"{format_size(int(it))}/s",
        limit,
    )


def top_findings(programs: tuple[ProgramUsage, ...]) -> list[CheckFinding]:
    """Return one informational finding with the top consumers, if any process was read."""
    if not programs:
        return []
    lines = (it(programs, MAX_LISTED) for it in (top_cpu, top_memory, top_io))
    return [
        CheckFinding(
            check=TOP.id,
            severity=FindingSeverity.INFO,
            object=CheckedObject("host", "processes"),
            summary=f"{top_cpu(programs)} {top_memory(programs)}".strip(),
            next_command="top -b -n 1 | head -n 20",
            value=len(programs),
            details=tuple(filter(None, lines)),
        )
    ]


def _top(
    resource: str,
    programs: Iterable[ProgramUsage],
    amount: Callable[[ProgramUsage], float],
    show: Callable[[float], str],
    limit: int,
) -> str:
    ranked = sorted(filter(amount, programs), key=amount, reverse=True)[:limit]
    listed = "; ".join(f"{it.label} uses {show(amount(it))}" for it in ranked)
    return f"Most {resource}: {listed}." if ranked else ""
