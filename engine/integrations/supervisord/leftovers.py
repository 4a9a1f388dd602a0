"""Leftover child processes of a dead program, which hold its port and block its restart.

Killing a program does not kill its children. A process belongs to the program if it is in the
program's process group and existed while the program was alive. The kernel does not reuse a group's
ID while the group has members.
"""

import asyncio
import os
import signal
from collections.abc import Container, Iterable, Sequence

import msgspec

from engine.core.procfs.tcp import TcpState
from engine.observe.host.processes import socket_inodes
from engine.observe.host.procfs import read_all_process_stats, read_tcp_sockets
from engine.observe.platforms.action_context import LeftoverSearch, PastInstance
from engine.observe.platforms.user_commands import process_start_time

LISTENS = TcpState.LISTEN
KILL_GRACE_S = 3.0
POLL_INTERVAL_S = 0.05


class LocalProcess(msgspec.Struct, frozen=True):
    """A process on this machine."""

    pid: int
    group: int
    started_ms: int


def find_leftovers(
    runs: Iterable[PastInstance], processes: Sequence[LocalProcess]
) -> dict[int, list[int]]:
    """Return the PIDs of the children that outlived a program's given processes, by process group."""
    alive = {it.pid for it in processes}
    found = {}
    for instance in runs:
        members = [it for it in processes if it.group == instance.pid]
        if instance.pid not in alive and any(it.started_ms <= instance.seen_ms for it in members):
            found[instance.pid] = sorted(it.pid for it in members)
    return found


def prune_instances(runs: Sequence[PastInstance], limit: int) -> list[PastInstance]:
    """Trim the history of a program's processes to the given maximum number of entries.

    Keep the newest entries, and older ones whose child processes are still running.
    """
    return _prune_instances(
        runs, limit, find_leftovers(runs, _processes({instance.pid for instance in runs}))
    )


def _prune_instances(
    runs: Sequence[PastInstance], limit: int, left: Container[int]
) -> list[PastInstance]:
    newest = runs[-limit // 2 :]
    return [it for it in runs if it in newest or it.pid in left][-limit:]


def has_leftovers(runs: Sequence[PastInstance]) -> bool:
    """Check whether any of a program's exited processes left child processes running."""
    return bool(find_leftovers(runs, _processes({instance.pid for instance in runs})))


async def end_leftovers(runs: Sequence[PastInstance]) -> str:
    """Kill the child processes that outlived a program's earlier processes.

    If that is not permitted, return a message with the command that kills them. Otherwise return an
    empty string.
    """
    for group, members in find_leftovers(
        runs, _processes({instance.pid for instance in runs})
    ).items():
        for number in (signal.SIGTERM, signal.SIGKILL):
            try:
                os.killpg(group, number)
            except ProcessLookupError:
                break
            except PermissionError:
                return _describe_leftovers(members)
            if await _is_gone(group):
                break
    return ""


async def _is_gone(group: int) -> bool:
    for _ in range(round(KILL_GRACE_S / POLL_INTERVAL_S)):
        if not any(it.group == group for it in _processes({group})):
            return True
        await asyncio.sleep(POLL_INTERVAL_S)
    return False


def _describe_leftovers(members: Sequence[int]) -> str:
    ports = sorted({port for pid in members for port in _ports_of(pid)})
    held = (
        f"port {ports[0]} is held by pid {members[0]}"
        if ports
        else f"pid {members[0]} is still running"
    )
    return (
        f"{held}, left over from the process that exited; run: sudo kill "
        f"{' '.join(map(str, members))}"
    )


def _processes(groups: Container[int]) -> list[LocalProcess]:
    """Return the live leaders and members of the process ``groups``, without zombies."""
    return [
        LocalProcess(it.pid, it.process_group, process_start_time(it.pid)[1])
        for it in read_all_process_stats()
        if not it.has_exited and (it.process_group in groups or it.pid in groups)
    ]


def _ports_of(pid: int) -> list[int]:
    """Return the TCP ports on which a process listens, as far as they are visible."""
    held = socket_inodes(pid)
    return [it.local_port for it in read_tcp_sockets(pid, states={LISTENS}) if it.inode in held]


LEFTOVERS = LeftoverSearch(has_leftovers, prune_instances)
