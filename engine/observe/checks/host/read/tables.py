"""The collector of the kernel's tables and of the services' limits on files and tasks."""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.host import tables
from engine.observe.checks.host.lasting import LastingFindings
from engine.observe.checks.host.leaks import LimitUsage
from engine.observe.checks.host.postponed import POSTPONED, PostponedLeaks
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.cgroups import own_cgroups, with_parents
from engine.observe.checks.host.tables import TableUsage, busiest_destination, table_findings
from engine.observe.checks.model import CollectorStatus
from engine.observe.host import files, kernel
from engine.observe.host.processes import proc_link, proc_path, proc_text
from engine.observe.host.procfs import read_tcp_lines
from engine.observe.host.readings import reading

MAX_COUNTED_FILES = 70_000
MAX_SOCKET_ROWS = 100_000
_FILE_LIMIT = re.compile(r"Max open files +(\d+)")
_TCP_SOCKETS = re.compile(r"TCP: inuse \d+ orphan \d+ tw (\d+) alloc (\d+)")


class TableCollector(Collector):
    """Reads how full the tables of files, tasks, tracked connections and local ports are."""

    name = "kernel tables"
    checks = tuple(it.id for it in (*tables.CHECKS, POSTPONED))
    interval_s = 15.0
    deep_interval_s = 5.0

    def __init__(self) -> None:
        self._lasting = LastingFindings(critical_ms=5_000, warning_ms=60_000)
        self._postponed = PostponedLeaks()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return findings if the host or a service is near its limit of open files, threads, connections or ports."""
        usage = [*_host_tables(), *_ports("self", ""), *_tasks(context)]
        denied: list[str] = []
        for service in context.services:
            usage += (
                it
                for pid in service.pids[: len(service.containers)]
                for it in _ports(str(pid), service.name)
            )
            try:
                usage += _open_files(service)
            except PermissionError:
                denied.append(service.name)
        threads = [
            LimitUsage(it.service, target.pids[0], "threads", "pids.max", it.used, it.limit)
            for it in usage
            if it.check == tables.SERVICE_TASKS.id
            if (target := context.service(it.service)) and target.pids and not target.is_job
        ]
        return CollectorResult(
            (
                *self._lasting.apply(table_findings(usage), context.now_ms, once=context.once),
                *self._postponed.evaluate(threads, (), context.now_ms),
            ),
            unavailable=tuple(
                CollectorStatus(
                    name=f"open files of {it}",
                    checks=(tables.PROCESS_FILES.id,),
                    service=it,
                    error="its processes belong to another user",
                    permission="root",
                )
                for it in denied
            ),
        )


def _host_tables() -> Iterator[TableUsage]:
    conntrack = "sys/net/netfilter/nf_conntrack"
    threads = "".join(kernel.text("loadavg").split()[3:4]).partition("/")[2]
    yield TableUsage(
        check=tables.KERNEL_TABLE.id,
        name="conntrack",
        entries="tracked connections (conntrack)",
        used=kernel.number(f"{conntrack}_count"),
        limit=kernel.number(f"{conntrack}_max"),
        command="ss -s",
    )
    yield TableUsage(
        check=tables.KERNEL_TABLE.id,
        name="files",
        entries="open files",
        used=kernel.number("sys/fs/file-nr"),
        limit=kernel.number("sys/fs/file-nr", 2),
        command="sysctl fs.file-nr",
    )
    yield TableUsage(
        check=tables.KERNEL_TABLE.id,
        name="threads",
        entries="processes and threads",
        used=int(threads or 0),
        limit=min(kernel.number("sys/kernel/threads-max"), kernel.number("sys/kernel/pid_max")),
        command="ps -eo nlwp,pid,comm --sort=-nlwp | head",
    )


def _ports(pid: str, service: str) -> Iterator[TableUsage]:
    """Yield how many local ports a process's network namespace uses, unless it has too few sockets to run out."""
    port_range = "sys/net/ipv4/ip_local_port_range"
    ports = range(kernel.number(port_range), kernel.number(port_range, 1) + 1)
    counts = _TCP_SOCKETS.search(proc_text(pid, "net/sockstat"))
    is_shared = service and proc_link(pid, "ns/net") == proc_link("self", "ns/net")
    if (
        is_shared
        or not counts
        or sum(map(int, counts.groups())) < tables.WARNING_SHARE * len(ports)
    ):
        return
    rows = islice(read_tcp_lines(pid), MAX_SOCKET_ROWS)
    destination, used = busiest_destination(rows, ports)
    inside = f"nsenter -t {pid} -n " if service else ""
    yield TableUsage(
        check=tables.KERNEL_TABLE.id,
        name="ports",
        entries=f"local ports in use for connections to {destination}",
        used=used,
        limit=len(ports),
        command=f"{inside}ss -s",
        service=service,
    )


def _used_share_of_tasks(cgroup: str) -> float:
    limit = proc.number(f"{cgroup}/pids.max")
    return proc.number(f"{cgroup}/pids.current") / limit if limit else 0


def _tasks(context: CheckContext) -> Iterator[TableUsage]:
    """Yield each service's fullest limit. That of a slice is the host's, unless one service uses most of it."""
    shared, attributed = set[str](), set[str]()
    for own, service in own_cgroups(context.services, "pids").items():
        used, parents = proc.number(f"{own}/pids.current"), with_parents(own)[1:]
        dominated = [it for it in parents if 2 * used > proc.number(f"{it}/pids.current")]
        shared.update(parents)
        attributed.update(dominated)
        cgroup = max((own, *dominated), key=_used_share_of_tasks)
        yield _task_usage(cgroup, service, is_parent=cgroup != own)
    yield from (_task_usage(it, "", is_parent=True) for it in sorted(shared - attributed))


def _task_usage(cgroup: str, service: str, *, is_parent: bool) -> TableUsage:
    where = f" in {cgroup.rpartition('/')[2]}" * is_parent
    return TableUsage(
        check=(tables.SERVICE_TASKS if service else tables.KERNEL_TABLE).id,
        name="tasks" if service else f"tasks{where}",
        entries=f"processes and threads{where}",
        used=proc.number(f"{cgroup}/pids.current"),
        limit=proc.number(f"{cgroup}/pids.max"),
        command="ps -eo nlwp,pid,comm --sort=-nlwp | head",
        service=service,
    )


def _open_files(service: ServiceTarget) -> Iterator[TableUsage]:
    """Yield the open files of each process of ``service``.

    Raises:
        PermissionError: The processes belong to another user.
    """
    for pid in proc.processes_of(service):
        with suppress(FileNotFoundError, ProcessLookupError):
            used = count_open_files(pid)
            if limit := _FILE_LIMIT.search(proc_text(pid, "limits")):
                yield TableUsage(
                    check=tables.PROCESS_FILES.id,
                    name="files",
                    entries=f"open files in process {pid}",
                    used=used,
                    limit=int(limit[1]),
                    command=f"ls -l {proc_path(pid, 'fd')} | tail",
                    service=service.name,
                )


@reading("process.descriptor_count")
def count_open_files(pid: int) -> int:
    """Return the number of file descriptors of a process."""
    with os.scandir(directory := proc_path(pid, "fd")) as found:
        # Since Linux 6.2, the directory's size is the number of open files.
        return files.status(directory).st_size or sum(1 for _ in islice(found, MAX_COUNTED_FILES))
