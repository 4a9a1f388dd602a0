"""Counting of the connections that are waiting for a response from each service.

Without request metrics, this shows which service is blocking the others. Only services in this
machine's own network namespace are visible.
"""

import asyncio
import os
import socket
import time
from collections.abc import Callable, Container, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path

import structlog
from msgspec.structs import replace

from engine.core.process.scheduler import next_tick
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import ReportedFleetStatus, ServiceStatus
from engine.observe.host.halted import is_stopped, tree_of
from engine.observe.host.netlink import diagnostic_socket, response_parts
from engine.observe.host.processes import descriptors_of
from engine.observe.host.procfs import PROC
from engine.remediation.actuator.kernel_sockets import (
    TcpSocketInfo,
    UnixSocketInfo,
    build_tcp_request,
    build_unix_request,
    count_unanswered,
    find_waiting_services,
    is_last,
    parse_tcp_sockets,
    parse_unix_sockets,
)

POLL_INTERVAL_S = 2.0
PAUSE_FACTOR = 50
"""The pause after a poll is this multiple of the poll's CPU time. That limits polling to 2 % of a CPU, however many connections the machine has."""
SLOW_POLL_INTERVAL_S = 10.0
"""A longer poll interval is reported in the status, because a hang may be detected late."""
SOCKET_RESCAN_INTERVAL_S = 10.0
"""How often to rescan which sockets belong to which service."""
MAX_PROCESSES, MAX_FILES = 32, 1_024
"""Limits per service. Listening sockets are opened early, by a service's first processes."""
PART_BYTES = 1 << 17
MAX_PARTS = 1_024
"""Limit on the parts of a kernel response, which is about 80,000 connections."""
KERNEL_TIMEOUT_S = 1.0

log = structlog.get_logger()


class ConnectionMonitor:
    """Polls the kernel to count the connections that wait for a response from each local service."""

    def __init__(self, status: Callable[[], ReportedFleetStatus], proc: Path = PROC) -> None:
        self._status = status
        self._proc = proc
        self._count: dict[str, int] = {}
        self._untaken: frozenset[int] = frozenset()
        """Listening sockets that had unaccepted connections at the last poll."""
        self._halted: frozenset[str] = frozenset()
        self._workers: dict[str, tuple[int, ...]] = {}
        """Each service's processes that have no children."""
        self._waits_for: dict[str, set[str]] = {}
        self._held: dict[int, str] = {}
        """The service that owns each socket, by inode."""
        self._scanned_s = float("-inf")
        self._processes: dict[str, int] = {}
        self.rest_s = POLL_INTERVAL_S
        """The pause after the latest poll."""
        self.on_change: Callable[[], object] = lambda: None
        """Called when the waiting connections or the suspended services change."""
        self._is_cut = False
        """Whether the kernel's response was truncated."""

    @property
    def status(self) -> ReportedFleetStatus:
        """The status of all monitored services, including each one's count of waiting connections."""
        fleet_status = self._status()
        services = tuple(map(self._with_waiting, fleet_status.services))
        return replace(
            fleet_status, services=services, partly=self._partly() or fleet_status.partly
        )

    def _partly(self) -> str:
        """Return a note if the connection data is delayed or incomplete, else an empty string."""
        late = (
            f"checked only every {self.rest_s:.0f} s" if self.rest_s > SLOW_POLL_INTERVAL_S else ""
        )
        left_out = "only partly read" if self._is_cut else ""
        why = " and ".join(filter(None, (late, left_out)))
        return f"this machine has so many connections that they are {why}" if why else ""

    def _with_waiting(self, status: ServiceStatus) -> ServiceStatus:
        found = (
            self._count.get(status.name, 0),
            # Check again, because the service may have resumed and agents restart suspended
            # services.
            status.name in self._halted and self._is_halted(status.name),
            tuple(map(ServiceName, sorted(self._waits_for.get(status.name, ())))),
        )
        if not any(found):
            return status
        return replace(status, unanswered=found[0], halted=found[1], waits_for=found[2])

    async def run(self) -> None:
        """Poll until cancelled. Errors are only logged, because remediation does not depend on this."""
        known = ""
        while True:
            why, before = "", (self._count, self._halted)
            try:
                await asyncio.to_thread(self.poll)
            except Exception as error:
                self._forget()
                why = repr(error)
                if why != known:
                    log.warning("connections_unknown", why=why)
            known = why
            if before != (self._count, self._halted):
                self.on_change()
            await asyncio.sleep(self.rest_s - POLL_INTERVAL_S)
            await next_tick(POLL_INTERVAL_S)

    def _forget(self) -> None:
        """Discard the connection counts and other results of earlier polls."""
        self._count, self._untaken = {}, frozenset()
        self._halted, self._waits_for = frozenset(), {}

    def poll(self) -> None:
        """Poll the kernel once, and count the connections that wait for a response from each service.

        Raises:
            OSError: The kernel request failed or timed out.
        """
        began_s = time.thread_time()
        try:
            self._scan()
        finally:
            self.rest_s = max(POLL_INTERVAL_S, PAUSE_FACTOR * (time.thread_time() - began_s))

    def _scan(self) -> None:
        processes = {str(it.name): it.process for it in self._status().services if it.process > 1}
        now_s = time.monotonic()
        # Connections are short-lived, so rescan their owners whenever some are waiting.
        if (
            processes != self._processes
            or self._count
            or now_s - self._scanned_s >= SOCKET_RESCAN_INTERVAL_S
        ):
            self._processes, self._scanned_s = processes, now_s
            trees = {
                it: list(tree_of(pid, self._proc, MAX_PROCESSES)) for it, pid in processes.items()
            }
            self._workers = {
                it: tuple(pid for pid, has_started in tree if not has_started)
                for it, tree in trees.items()
            }
            self._held = {
                inode: service
                for service, tree in trees.items()
                for pid, _ in tree
                for inode in _sockets_of(pid, self._proc)
            }
        tcp, self._is_cut = _read_tcp_sockets(self._held)
        count = count_unanswered(tcp, self._held)
        untaken = {it.inode: it.waiting for it in _read_unix_sockets() if it.waiting}
        untaken |= {it.inode: it.untaken for it in tcp if it.untaken}
        stuck = untaken.keys() & self._untaken & self._held.keys()
        for inode in stuck:
            service = self._held[inode]
            count[service] = count.get(service, 0) + untaken[inode]
        self._waits_for = find_waiting_services(tcp, self._held, {self._held[it] for it in stuck})
        self._count, self._untaken = count, frozenset(untaken)
        self._halted = frozenset(filter(self._is_halted, processes))

    def _is_halted(self, service: str) -> bool:
        """Check whether a signal has suspended all worker processes of a service.

        Parent processes are ignored because they only wait for their children.
        """
        workers = self._workers.get(service, ())
        return bool(workers) and all(is_stopped(it, self._proc) for it in workers)


def _read_tcp_sockets(held: Container[int] | None = None) -> tuple[list[TcpSocketInfo], bool]:
    """Return the kernel's TCP sockets, and whether the list is truncated.

    If the inodes of the monitored services' sockets are given, unrelated connections are skipped.
    """
    found: list[TcpSocketInfo] = []
    is_cut = False
    for family in (socket.AF_INET, socket.AF_INET6):
        part = b""
        for part in _query_kernel(build_tcp_request(family)):
            found += parse_tcp_sockets(part, socket.AF_INET, held)
        is_cut |= not is_last(part)
    return found, is_cut


def _read_unix_sockets() -> Iterator[UnixSocketInfo]:
    for part in _query_kernel(build_unix_request(socket.AF_UNIX)):
        yield from parse_unix_sockets(part)


def _query_kernel(request: bytes) -> Iterator[bytes]:
    """Send ``request`` to the kernel and yield the parts of the response."""
    with diagnostic_socket(0) as kernel:
        kernel.settimeout(KERNEL_TIMEOUT_S)
        for part in islice(response_parts(kernel, request, PART_BYTES), MAX_PARTS):
            yield part
            if is_last(part):
                return


def _sockets_of(pid: int, proc: Path) -> Iterator[int]:
    """Yield the inodes of the sockets that a process has open."""
    with suppress(OSError):  # The process has exited or belongs to another user.
        for target in descriptors_of(os.path.relpath(proc / str(pid), PROC), MAX_FILES).values():
            if target.startswith("socket:["):
                yield int(target[8:-1])
