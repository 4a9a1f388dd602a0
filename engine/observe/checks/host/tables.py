"""The checks of kernel tables: open files, processes, tracked connections and local ports. No I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator
from ipaddress import ip_address

import msgspec

from engine.core.procfs.tcp import TcpState, decode_socket_address, parse_tcp_rows
from engine.core.types import FaultKind
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity

WARNING_SHARE = 0.8
CRITICAL_SHARE = 0.98

KERNEL_TABLE = Check(
    id="kernel.table",
    title="A kernel table is nearly full",
    why="New connections, files or processes fail when the table of tracked connections "
    "(conntrack), open files, threads or local ports is full.",
    condition="The finding is a warning if the size of a kernel table has been at 80 % of its limit "
    "for a minute. The finding is critical if the size of a kernel table has been at 98 % "
    "of its limit for 5 s.",
    unit="entries",
    fault=FaultKind.USED_UP,
    cause="kernel-limit",
)
PROCESS_FILES = Check(
    id="process.files",
    title="A process is close to its limit of open files",
    why="A process that has reached its limit of open files cannot accept connections or open "
    "more files.",
    condition="The finding is a warning if a process's number of open files has been at 80 % of its "
    "limit for a minute. The finding is critical if a process's number of open files has "
    "been at 98 % of its limit for 5 s.",
    unit="files",
    permission="root access, or the same OS user as the service",
    fault=FaultKind.USED_UP,
    cause="files-used-up",
    restart_helps=True,
    follows=("database.blocked",),
)
SERVICE_TASKS = Check(
    id="process.tasks",
    title="A service is close to its limit of processes and threads",
    why="A service that has reached its task limit cannot start another process or thread.",
    condition="The finding is a warning if a service's number of processes and threads has been at "
    "80 % of its limit for a minute. The finding is critical if a service's number of "
    "processes and threads has been at 98 % of its limit for 5 s.",
    unit="tasks",
    fault=FaultKind.USED_UP,
    cause="threads-used-up",
    restart_helps=True,
    follows=("database.blocked",),
)
CHECKS = (KERNEL_TABLE, PROCESS_FILES, SERVICE_TASKS)


class TableUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The number of entries in one table with a fixed size."""

    check: str
    name: str
    """A name that stays the same between readings, such as ``conntrack``."""
    entries: str
    """What the table holds, in the plural, such as ``tracked connections``."""
    used: int
    limit: int
    command: str
    service: str = ""


def table_findings(tables: Iterable[TableUsage]) -> Iterator[CheckFinding]:
    """Yield a finding for each table that is nearly full, the fullest last."""
    full = (it for it in tables if it.used >= WARNING_SHARE * it.limit > 0)
    for it in sorted(full, key=lambda it: it.used / it.limit):
        is_full = it.used >= CRITICAL_SHARE * it.limit
        yield CheckFinding(
            check=it.check,
            severity=FindingSeverity.CRITICAL if is_full else FindingSeverity.WARNING,
            object=CheckedObject("limit", it.name),
            service=it.service,
            summary=f"{it.service or 'The host'} has {it.used:,} {it.entries}; the limit is "
            f"{it.limit:,}.",
            next_command=it.command,
            value=it.used,
            limit=it.limit,
        )


def busiest_destination(rows: Iterable[str], ports: range) -> tuple[str, int]:
    """Return the destination that takes the most local ``ports``, and their number.

    ``rows`` are the lines of ``/proc/net/tcp`` and ``tcp6``. Linux reuses a local port for different
    destinations, so the ports run out for one destination at a time. Closed connections to the
    loopback address are not counted, because Linux reuses their ports at once.
    """
    active: Counter[str] = Counter()
    closed: Counter[str] = Counter()
    time_wait = TcpState.TIME_WAIT
    for row in parse_tcp_rows(rows):
        if row.local_port in ports:
            (closed if row.state is time_wait else active)[row.remote_hex] += 1
    destinations: Counter[str] = Counter()
    for counts in (active, closed):
        for remote_hex, count in counts.most_common(8):
            host, port = decode_socket_address(remote_hex)
            if counts is active or not ip_address(host).is_loopback:
                destinations[f"{host} port {port}"] += count
    return next(iter(destinations.most_common(1)), ("", 0))
