"""Reads how much of their limits on memory and open files the services use."""

import re
from collections.abc import Collection, Iterator
from contextlib import suppress

from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.checks.host.leaks import HEAP_LIMIT, LimitUsage
from engine.observe.checks.host.memory import MemoryReading
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.tables import count_open_files
from engine.observe.host.processes import arguments_of, environment_of, proc_text
from engine.observe.host.readings import NotRecordedError, reading

SCAN_MS = 30_000
"""How often the services that are far from all their limits are read."""
_SOFT_LIMIT = re.compile(r"^Max (data size|address space|open files) +(\d+)", re.MULTILINE)
_KILOBYTES = re.compile(r"^(VmData|VmSize|RssAnon):\s+(\d+) kB", re.MULTILINE)


class LimitReader:
    """Reads a service on every run only while it uses a notable share of a limit."""

    def __init__(self) -> None:
        self._scanned_ms = 0
        self._notable: set[str] = set()

    def read(
        self, context: CheckContext, memory: MemoryReading, followed: Collection[str] = ()
    ) -> list[LimitUsage]:
        """Return the notable usage of the long-running services, and all usage of the ``followed`` ones.

        A job frees its resources when it ends.
        """
        if is_due := not 0 <= context.now_ms - self._scanned_ms < SCAN_MS:
            self._scanned_ms = context.now_ms
        services = {it.name: it for it in context.services if it.pids and not it.is_job}
        found: list[LimitUsage] = []
        for it in services.values():
            if is_due or it.name in self._notable or it.name in followed:
                with suppress(NotRecordedError):
                    usages = _process_limits(it, memory.total_bytes, memory.available_bytes)
                    found += (each for each in usages if each.is_notable or it.name in followed)
        # The helper processes of a data store close their files after each task, such as a checkpoint.
        found = [
            it
            for it in found
            if it.resource != "files"
            or services[it.service].kind == "http"
            or it.pid in services[it.service].pids
        ]
        self._notable = {it.service for it in found}
        fullest = {
            it.service: it
            for it in sorted(memory.services, key=lambda it: it.used_bytes)
            # The growth of a slice does not show which of its services is at fault.
            if it.service in services and not it.limited_cgroup
        }
        return found + [
            LimitUsage(
                name,
                services[name].pids[0],
                "memory",
                "cgroup limit",
                it.used_bytes,
                it.limit_bytes,
            )
            for name, it in fullest.items()
        ]


@reading("process.limit_usage", key=lambda service, *_: service.name, is_optional=True)
def _process_limits(
    service: ServiceTarget, total_bytes: int, available_bytes: int, /
) -> list[LimitUsage]:
    """Return the usage of each limit. This is one reading, because arguments and variables have secrets."""
    found, resident = list[LimitUsage](), 0
    for pid in proc.processes_of(service):
        sizes = {name: int(it) << 10 for name, it in _KILOBYTES.findall(proc_text(pid, "status"))}
        resident += sizes.get("RssAnon", 0)
        found += _own_limits(service.name, pid, sizes)
    # Forked processes share pages, so their sum can exceed what the whole host uses.
    resident = min(resident, total_bytes - available_bytes)
    amounts = (resident, total_bytes, total_bytes - available_bytes - resident)
    found.append(LimitUsage(service.name, service.pids[0], "memory", "host memory", *amounts))
    return [it for it in found if it.limit]


def _own_limits(service: str, pid: int, sizes: dict[str, int]) -> Iterator[LimitUsage]:
    limits = {name: int(it) for name, it in _SOFT_LIMIT.findall(proc_text(pid, "limits"))}
    arguments, variables = arguments_of(pid), environment_of(pid)
    limits["heap"] = max((it(arguments, variables) for it in HEAP_LIMIT.all.values()), default=0)
    for name, field in (("data size", "VmData"), ("address space", "VmSize"), ("heap", "RssAnon")):
        # A process that lives above its heap limit keeps its memory outside the heap.
        if (used := sizes.get(field, 0)) <= (limit := limits.get(name, 0)):
            yield LimitUsage(service, pid, "memory", f"{name} limit", used, limit)
    with suppress(OSError):  # The check of open files reports a missing permission.
        used = count_open_files(pid)
        yield LimitUsage(service, pid, "files", "ulimit -n", used, limits.get("open files", 0))
