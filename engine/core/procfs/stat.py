"""Parsers of ``/proc/PID/stat``, ``/proc/PID/task/TID/stat`` and ``/proc/stat``. No I/O.

Each parser returns None for content that is truncated or malformed.
"""

import re

import msgspec

_BOOT_TIME = re.compile(rb"^btime (\d{1,20})\n", re.MULTILINE)
_CPU_TIMES = re.compile(rb"cpu" + rb" +(\d{1,20})" * 8 + rb"\s")


class ProcessStat(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The status of a process or thread. Times are in clock ticks."""

    pid: int
    name: str
    """The command name. Bytes that are not valid UTF-8 are replaced with U+FFFD."""
    state: str
    """One letter, such as ``R`` (running), ``D`` (blocked) or ``T`` (stopped by a signal)."""
    parent_pid: int
    process_group: int
    cpu_ticks: int
    """User and system time."""
    children_cpu_ticks: int
    """User and system time of the children that have exited and were waited for."""
    threads: int
    start_ticks: int
    """The start time, counted from boot."""
    resident_pages: int
    is_foreground: bool = False
    """Whether the process is in the foreground of a terminal."""

    @property
    def has_exited(self) -> bool:
        """Whether the process is a zombie or is being removed."""
        return self.state in ("Z", "X")


class CpuTimes(msgspec.Struct, frozen=True, kw_only=True):
    """The time of all CPUs since boot, in clock ticks."""

    total_ticks: int = 0
    idle_ticks: int = 0
    """Idle time, including the time spent waiting for I/O."""
    steal_ticks: int = 0
    """Time that the hypervisor gave to other virtual machines."""


def parse_process_stat(content: bytes) -> ProcessStat | None:
    """Parse the ``stat`` file of a process or thread."""
    # The name may contain any byte, but no later field contains a parenthesis.
    head, _, tail = content.rpartition(b")")
    pid, _, name = head.partition(b" (")
    # ``fields[0]`` is field 3 in proc(5). The unsplit rest shows that the last number is complete.
    fields = tail.split(None, 22)
    if len(fields) < 23:
        return None
    try:
        return ProcessStat(
            pid=int(pid),
            name=name.decode(errors="replace"),
            state=fields[0].decode("ascii"),
            parent_pid=int(fields[1]),
            process_group=int(fields[2]),
            cpu_ticks=int(fields[11]) + int(fields[12]),
            children_cpu_ticks=int(fields[13]) + int(fields[14]),
            threads=int(fields[17]),
            start_ticks=int(fields[19]),
            is_foreground=fields[2] == fields[5],
            resident_pages=int(fields[21]),
        )
    except ValueError:
        return None


def parse_process_state(content: bytes) -> str | None:
    """Parse only the state letter in the ``stat`` file of a process or thread."""
    _, parenthesis, tail = content.rpartition(b")")
    letter = tail[1:2]
    return letter.decode() if parenthesis and letter.isalpha() and tail[2:3] == b" " else None


def parse_cpu_times(content: bytes) -> CpuTimes | None:
    """Parse the first line of ``/proc/stat``."""
    found = _CPU_TIMES.match(content)
    if found is None:
        return None
    # The guest times after these eight columns are already included in the user times.
    ticks = [int(it) for it in found.groups()]
    return CpuTimes(total_ticks=sum(ticks), idle_ticks=ticks[3] + ticks[4], steal_ticks=ticks[7])


def parse_boot_time_s(content: bytes) -> int | None:
    """Return the boot time in ``/proc/stat``, in Unix seconds."""
    found = _BOOT_TIME.search(content)
    return int(found[1]) if found else None
