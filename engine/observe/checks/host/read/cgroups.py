"""Reads the limits and counters of the services' cgroups, in version 1 and version 2."""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.host.memory import ServiceMemory
from engine.observe.checks.host.read import proc
from engine.observe.host import files
from engine.observe.host.processes import proc_text

ROOT = "/sys/fs/cgroup"
_NO_LIMIT = 1 << 62
"""Version 1 reports a missing memory limit as a number above this."""


class CpuQuota(NamedTuple):
    """The CPU limit of a cgroup, and its running totals of throttling."""

    cores: float
    periods: int
    throttled_periods: int
    throttled_us: int


def are_mounted() -> bool:
    """Check whether this process can see a cgroup hierarchy."""
    return any(files.exists(f"{ROOT}/{it}") for it in ("cgroup.controllers", "memory"))


def own_cgroups(services: Sequence[ServiceTarget], controller: str) -> dict[str, str]:
    """Return the directories of ``controller`` that hold only one service, each with that service's name."""
    owners: dict[str, set[str]] = {}
    for service in services:
        for pid in service.pids:
            owners.setdefault(cgroup_of(pid, controller), set()).add(service.name)
    shared = ("", cgroup_of("self", controller))
    return {path: it.pop() for path, it in owners.items() if len(it) == 1 and path not in shared}


def with_parents(directory: str) -> list[str]:
    """Return a cgroup and those above it, whose limits also apply to its processes."""
    parents = (str(it) for it in Path(directory).parents)
    return [directory, *(it for it in parents if it.startswith(f"{ROOT}/"))] if directory else []


def read_memory(service: str, directory: str) -> ServiceMemory:
    """Return a cgroup's most used memory limit, the usage without the page cache, and the OOM kills."""
    events = proc.counters(f"{directory}/memory.events") or proc.counters(
        f"{directory}/memory.oom_control"
    )
    own = ServiceMemory(service=service, cgroup=directory, oom_kills=events.get("oom_kill", 0))
    limited = (
        replace(
            own,
            used_bytes=_used_bytes(group),
            limit_bytes=limit,
            limited_cgroup="" if group == directory else Path(group).name,
            is_throttling=name == "high",
        )
        for group in with_parents(directory)
        for name in ("max", "high", "limit_in_bytes")
        if 0 < (limit := proc.number(f"{group}/memory.{name}")) < _NO_LIMIT
    )
    return max(limited, key=lambda it: it.used_bytes / it.limit_bytes, default=own)


def _used_bytes(directory: str) -> int:
    stat = proc.counters(f"{directory}/memory.stat")
    anonymous = stat.get("anon", stat.get("total_rss", stat.get("rss", 0)))
    return anonymous + stat.get("total_shmem", stat.get("shmem", 0))


def freezing_files(pid: int) -> list[str]:
    """Return the control file of each cgroup that keeps a process frozen, the outermost first."""
    unified = cgroup_of(pid, "")
    hybrid = unified.replace(ROOT, f"{ROOT}/unified", 1)
    controls = [f"{it}/cgroup.freeze" for it in (*with_parents(unified), *with_parents(hybrid))]
    controls += (f"{it}/freezer.self_freezing" for it in with_parents(cgroup_of(pid, "freezer")))
    return [it.replace(".self_freezing", ".state") for it in reversed(controls) if proc.number(it)]


def read_cpu_quota(directory: str) -> CpuQuota | None:
    """Return the CPU limit and the throttling of a cgroup, or None if the cgroup has no limit."""
    quota_us = proc.number(f"{directory}/cpu.max") or proc.number(f"{directory}/cpu.cfs_quota_us")
    if not quota_us:
        return None
    period_us = proc.number(f"{directory}/cpu.max", 1) or proc.number(
        f"{directory}/cpu.cfs_period_us"
    )
    stat = proc.counters(f"{directory}/cpu.stat")
    return CpuQuota(
        quota_us / max(1, period_us),
        stat.get("nr_periods", 0),
        stat.get("nr_throttled", 0),
        stat.get("throttled_usec", stat.get("throttled_time", 0) // 1_000),
    )


def cgroup_of(pid: int | str, controller: str) -> str:
    """Return the directory of a process's cgroup, or "" for the root cgroup and for one that is not visible."""
    rows = [it.split(":", 2) for it in proc_text(pid, "cgroup").splitlines()]
    paths = {name: it[2] for it in rows if len(it) == 3 for name in it[1].split(",")}
    mount = f"{ROOT}/{controller}" if controller and controller in paths else ROOT
    path = paths.get(controller, paths.get("", "/"))
    return "" if path == "/" or ".." in path else mount + path
