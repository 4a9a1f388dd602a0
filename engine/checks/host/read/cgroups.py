"""Reads the limits and counters of the services' cgroups, in version 1 and version 2."""

import os
from collections.abc import Sequence
from typing import NamedTuple

from engine.checks.collector import ServiceTarget
from engine.checks.host.memory import ServiceMemory
from engine.checks.host.read import proc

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
    return any(os.access(f"{ROOT}/{it}", os.F_OK) for it in ("cgroup.controllers", "memory"))


def own_cgroups(services: Sequence[ServiceTarget], controller: str) -> dict[str, str]:
    """Return the directories of ``controller`` that hold only one service, each with that service's name."""
    owners: dict[str, set[str]] = {}
    for service in services:
        for pid in service.pids:
            owners.setdefault(_directory(pid, controller), set()).add(service.name)
    shared = ("", _directory("self", controller))
    return {path: it.pop() for path, it in owners.items() if len(it) == 1 and path not in shared}


def read_memory(service: str, directory: str) -> ServiceMemory:
    """Return the memory limit of a cgroup, its usage without the page cache, and its OOM kills."""
    limit = proc.number(f"{directory}/memory.max") or proc.number(
        f"{directory}/memory.limit_in_bytes"
    )
    limit = limit if limit < _NO_LIMIT else 0
    stat = proc.counters(f"{directory}/memory.stat") if limit else {}
    events = proc.counters(f"{directory}/memory.events") or proc.counters(
        f"{directory}/memory.oom_control"
    )
    return ServiceMemory(
        service=service,
        cgroup=directory,
        used_bytes=stat.get("anon", stat.get("rss", 0)) + stat.get("shmem", 0),
        limit_bytes=limit,
        oom_kills=events.get("oom_kill", 0),
    )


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


def _directory(pid: int | str, controller: str) -> str:
    """Return the directory of a process's cgroup, or "" for the root cgroup and for one that is not visible."""
    rows = [it.split(":", 2) for it in proc.read(f"/proc/{pid}/cgroup").splitlines()]
    paths = {name: it[2] for it in rows if len(it) == 3 for name in it[1].split(",")}
    mount = f"{ROOT}/{controller}" if controller in paths else ROOT
    path = paths.get(controller, paths.get("", "/"))
    return "" if path == "/" or ".." in path else mount + path
