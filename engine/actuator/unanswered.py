"""How many connections to each service wait for its answer: what its callers would say of it (a shell).

It shows who of several keeps all of them waiting, where nobody counts requests. Only services that live in this
machine's own network are seen, as the kernel is asked about no other.
"""

import asyncio
import os
import socket
import time
from collections.abc import Callable, Container, Iterator
from pathlib import Path

import structlog
from msgspec.structs import replace

from engine.actuator.kernel_sockets import (
    Tcp,
    Unix,
    ask_tcp,
    ask_unix,
    is_last,
    tcp_in,
    unanswered,
    unix_in,
    who_waits,
)
from engine.cluster.fleet_manifest import ServiceStatus, ToldStatus
from engine.process.halted import is_stopped, tree_of
from engine.vocabulary import ServiceName

__all__ = ["Unanswered"]

LOOK_EVERY_S = 2.0
REST_TIMES = 50
"""So much longer than the processor time of a look is the rest after it: however many connections a machine has, that
is 2 % of a processor."""
SELDOM_S = 10.0
"""Whoever looks less often than that says so: a service that hangs may be noticed later."""
HELD_S = 10.0
"""After so long it is looked anew where a service listens."""
MAX_PROCESSES, MAX_FILES = 32, 1_024
"""Of one service: who listens does so in its first processes, soon after they began."""
PART_BYTES = 1 << 17
MAX_PARTS = 1_024
"""Of the kernel's answer: some 80,000 connections."""
WITHIN_S = 1.0
_SOCK_DIAG = 4
"""``NETLINK_SOCK_DIAG``."""

log = structlog.get_logger()


class Unanswered:
    """Looks at the connections of all services that ``status`` tells of."""

    def __init__(self, status: Callable[[], ToldStatus], proc: Path = Path("/proc")) -> None:
        self._status = status
        self._proc = proc
        self._count: dict[str, int] = {}
        self._untaken: frozenset[int] = frozenset()
        """Listening sockets at which somebody waited at the last look."""
        self._halted: frozenset[str] = frozenset()
        self._workers: dict[str, tuple[int, ...]] = {}
        """Of each service, the processes that have started no others."""
        self._waits_for: dict[str, set[str]] = {}
        self._held: dict[int, str] = {}
        """By its inode, whose a socket is."""
        self._looked_s = float("-inf")
        self._processes: dict[str, int] = {}
        self.rest_s = LOOK_EVERY_S
        """After the newest look."""
        self._is_cut = False
        """Whether the kernel had more to tell."""

    @property
    def status(self) -> ToldStatus:
        """What was told, with this beside it."""
        told = self._status()
        services = tuple(map(self._with_waiting, told.services))
        return replace(told, services=services, partly=self._partly())

    def _partly(self) -> str:
        """What of the connections is seen late or not at all; empty where nothing is."""
        late = f"looked at every {self.rest_s:.0f} s only" if self.rest_s > SELDOM_S else ""
        left_out = "not all of them read" if self._is_cut else ""
        why = " and ".join(filter(None, (late, left_out)))
        return f"this machine has so many connections that they are {why}" if why else ""

    def _with_waiting(self, told: ServiceStatus) -> ServiceStatus:
        found = (
            self._count.get(told.name, 0),
            # It may have gone on since: agents restart whoever is halted.
            told.name in self._halted and self._is_halted(told.name),
            tuple(map(ServiceName, sorted(self._waits_for.get(told.name, ())))),
        )
        if not any(found):
            return told
        return replace(told, unanswered=found[0], halted=found[1], waits_for=found[2])

    async def run(self) -> None:
        """Look until cancelled. Repairs do not depend on it: whatever goes wrong here ends nothing else."""
        known = ""
        while True:
            why = ""
            try:
                await asyncio.to_thread(self.look)
            except Exception as error:
                self._forget()
                why = repr(error)
                if why != known:
                    log.warning("connections_unknown", why=why)
            known = why
            await asyncio.sleep(self.rest_s)

    def _forget(self) -> None:
        """Say nothing of what was so at an earlier look."""
        self._count, self._untaken = {}, frozenset()
        self._halted, self._waits_for = frozenset(), {}

    def look(self) -> None:
        """Count once.

        Raises:
            OSError: the kernel does not tell, or not in time.
        """
        began_s = time.thread_time()
        try:
            self._look()
        finally:
            self.rest_s = max(LOOK_EVERY_S, REST_TIMES * (time.thread_time() - began_s))

    def _look(self) -> None:
        processes = {str(it.name): it.process for it in self._status().services if it.process > 1}
        now_s = time.monotonic()
        # Whose connection it is that waits is worth a closer look: they come and go.
        if processes != self._processes or self._count or now_s - self._looked_s >= HELD_S:
            self._processes, self._looked_s = processes, now_s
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
        tcp, self._is_cut = _tcp(self._held)
        count = unanswered(tcp, self._held)
        untaken = {it.inode: it.waiting for it in _unix() if it.waiting}
        untaken |= {it.inode: it.untaken for it in tcp if it.untaken}
        stuck = untaken.keys() & self._untaken & self._held.keys()
        for inode in stuck:
            service = self._held[inode]
            count[service] = count.get(service, 0) + untaken[inode]
        self._waits_for = who_waits(tcp, self._held, {self._held[it] for it in stuck})
        self._count, self._untaken = count, frozenset(untaken)
        self._halted = frozenset(filter(self._is_halted, processes))

    def _is_halted(self, service: str) -> bool:
        """Whether a signal has stopped all who do a service's work: whoever has started others only waits for them."""
        workers = self._workers.get(service, ())
        return bool(workers) and all(is_stopped(it, self._proc) for it in workers)


def _tcp(held: Container[int] | None = None) -> tuple[list[Tcp], bool]:
    """The sockets that say something of whoever holds the ``held`` ones, and whether there were more to read."""
    found: list[Tcp] = []
    is_cut = False
    for family in (socket.AF_INET, socket.AF_INET6):
        part = b""
        for part in _told(ask_tcp(family)):
            found += tcp_in(part, socket.AF_INET, held)
        is_cut |= not is_last(part)
    return found, is_cut


def _unix() -> Iterator[Unix]:
    for part in _told(ask_unix(socket.AF_UNIX)):
        yield from unix_in(part)


def _told(request: bytes) -> Iterator[bytes]:
    """The parts of the kernel's answer."""
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG) as kernel:
        kernel.settimeout(WITHIN_S)
        kernel.send(request)
        for _ in range(MAX_PARTS):
            part = kernel.recv(PART_BYTES)
            yield part
            if is_last(part):
                return


def _sockets_of(pid: int, proc: Path) -> Iterator[int]:
    """The sockets that a process holds, by inode."""
    folder = proc / str(pid) / "fd"
    try:
        names = os.listdir(folder)[:MAX_FILES]  # noqa: PTH208 -- names alone, and many
    except OSError:
        return  # It has gone, or belongs to somebody else.
    for name in names:
        try:
            kind, _, inode = os.readlink(folder / name).partition(":[")  # noqa: PTH115
        except OSError:
            continue
        if kind == "socket":
            yield int(inode.rstrip("]"))
