"""Rates of CPU use, CPU waiting and I/O, from the differences between two readings of ``/proc``."""

import sys
from collections.abc import Mapping, Sequence

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.host.load import ServiceLoad
from engine.observe.checks.host.processes import ProgramUsage, by_program
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.cgroups import read_cpu_quota, with_parents
from engine.observe.host import clock, identity
from engine.observe.host.processes import all_pids, proc_link, proc_path, proc_text
from engine.observe.host.procfs import read_process_stat, read_process_state, ticks_per_second
from engine.observe.host.readings import reading

MAX_THREADS = 64
"""Maximum number of threads whose waiting time is read in one process."""
MIN_AGE_S = 60
"""A younger process is still starting, and would use any amount of CPU."""
MAX_GAP_S = 30.0
"""An older reading says nothing about the present."""


class Rates:
    """The increase per second of named counters between two rounds of readings."""

    def __init__(self) -> None:
        self._before: dict[str, int] = {}
        self._now: dict[str, int] = {}
        self._began_s = self._elapsed_s = 0.0

    def begin(self) -> None:
        """Start a new round of counter readings, and drop the counters that the previous round did not read."""
        now_s = clock.monotonic_s()
        self._elapsed_s, self._began_s = now_s - self._began_s, now_s
        self._before, self._now = self._now if self._elapsed_s <= MAX_GAP_S else {}, {}

    def of(self, name: str, value: int) -> float:
        """Record a counter's value and return its rate, which is 0 at its first reading."""
        self._now[name] = value
        return max(0, value - self._before.get(name, value)) / max(self._elapsed_s, 1e-3)


@reading("own.interpreter")
def _own_interpreter() -> str:
    return sys.executable


def _program_name(pid: int, name: str, *, is_service: bool) -> str:
    """Return a process's name. If that is the start of a path, which a title set, name the program."""
    if not name.startswith("/"):
        return name
    if not is_service and name == _own_interpreter()[:15]:
        return "Incident Commander"  # The fork server's children have this title.
    return proc_link(pid, "exe").rpartition("/")[2] or name


def read_programs(services: Sequence[ServiceTarget], rates: Rates) -> tuple[ProgramUsage, ...]:
    """Return the usage of every program on the host."""
    owners = {pid: it.name for it in services for pid in proc.processes_of(it)}
    found: list[ProgramUsage] = []
    ticks, page_bytes = ticks_per_second(), identity.system_constant("SC_PAGE_SIZE")
    for pid in all_pids():
        stat = read_process_stat(pid)
        if stat is None:
            continue
        io, pages = proc.counters(proc_path(pid, "io")), proc_text(pid, "statm").split()
        key = f"{pid} {stat.start_ticks}"
        moved = io.get("read_bytes", 0) + io.get("write_bytes", 0)
        found.append(
            ProgramUsage(
                name=_program_name(pid, stat.name, is_service=pid in owners),
                pid=pid,
                service=owners.get(pid, ""),
                cpu_cores=rates.of(f"cpu {key}", stat.cpu_ticks) / ticks,
                memory_bytes=(int(pages[1]) - int(pages[2])) * page_bytes if pages else 0,
                io_bytes_per_s=round(rates.of(f"io {key}", moved)),
            )
        )
    return by_program(found)


def read_service_load(
    service: ServiceTarget, cgroups: Mapping[str, str], rates: Rates, *, threads: bool
) -> ServiceLoad:
    """Return the CPU throttling of ``service`` and, with ``threads``, how long its threads waited."""
    running = waiting = periods = throttled = quota = 0.0
    waits_for_disk = False
    uptime_s = clock.uptime_s()
    is_settled = threads and not service.is_job
    for main in service.pids if is_settled else ():
        stat = read_process_stat(main)
        is_settled &= (
            stat is not None and uptime_s - stat.start_ticks / ticks_per_second() >= MIN_AGE_S
        )
    for pid in proc.processes_of(service) if is_settled else ():
        waits_for_disk |= read_process_state(pid) == "D"
        for thread in proc.entries(proc_path(pid, "task"), MAX_THREADS):
            if len(times := proc_text(pid, f"task/{thread}/schedstat").split()) > 1:
                running += rates.of(f"run {thread}", int(times[0])) / 1e9
                waiting += rates.of(f"wait {thread}", int(times[1])) / 1e9
    own = (path for path, name in cgroups.items() if name == service.name)
    for cgroup in dict.fromkeys(it for path in own for it in with_parents(path)):
        if not service.is_job and (limit := read_cpu_quota(cgroup)):
            total = rates.of(f"periods {service.name} {cgroup}", limit.periods)
            held = rates.of(f"throttled {service.name} {cgroup}", limit.throttled_periods)
            held_us = rates.of(f"throttled time {service.name} {cgroup}", limit.throttled_us)
            if total and held / total > periods:
                periods, throttled, quota = held / total, held_us / 1e6, limit.cores
    return ServiceLoad(
        service=service.name,
        running=running,
        waiting=waiting,
        waits_for_disk=waits_for_disk,
        throttled_periods=periods,
        throttled=throttled,
        quota_cores=quota,
    )
