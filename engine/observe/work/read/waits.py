"""Finds out what the processes of a job or a worker wait for, without disturbing them."""

import zlib
from collections.abc import Iterable, Sequence

from engine.core.redaction import redact_example
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.evidence.model import ProcessState
from engine.observe.checks.evidence.read.workers import MAX_THREADS, WorkerReader
from engine.observe.host import clock, files
from engine.observe.host.processes import proc_path, proc_text, process_tree
from engine.observe.host.procfs import read_process_stat, ticks_per_second
from engine.observe.host.readings import reading
from engine.observe.walk.model import Process
from engine.observe.walk.read.holders import awaited_lock
from engine.observe.walk.waits import awaited_peer, connecting_to, workers_of
from engine.observe.work.model import Wait

LOCK_WATCH_S = 2.0
_PIPE_WAITS = {
    "pipe_write": "writes to a pipe that nothing reads",
    "wait_for_partner": "waits for the other end of a named pipe",
}


def started_ms(pid: int) -> int:
    """Return when a process started, or 0 if it has ended."""
    if (found := read_process_stat(pid)) is None or found.has_exited:
        return 0
    age_s = clock.uptime_s() - found.start_ticks / ticks_per_second()
    return round(1_000 * (clock.time_s() - age_s))


def activity_of(pids: Iterable[int]) -> int:
    """Return a number that changes while some processes or their descendants do anything."""
    stats = (read_process_stat(it) for pid in pids for it in process_tree(pid))
    counters = [(it.pid, it.cpu_ticks, proc_text(it.pid, "io")) for it in stats if it]
    return zlib.crc32(repr(counters).encode())


def read_wait(target: ServiceTarget, services: Sequence[ServiceTarget]) -> Wait | None:
    """Return what blocks the processes of ``target``, or None if that is not visible."""
    others = (it for it in services if it.name != target.name and not it.is_job)
    processes = WorkerReader([target, *others], redact_example).processes(target.name)
    if not (workers := workers_of(processes)):
        return None
    if all(it.state == "stopped" for it in workers):
        return Wait("is suspended by a stop signal", is_suspended=True)
    if lock := awaited_lock([it.pid for it in processes]):
        path, holder = lock
        return Wait(f"waits for a lock on {path}, which {holder.title} holds")
    if addresses := connecting_to(processes):
        return _socket_wait(f"cannot connect to {addresses[0]}", str(addresses[0]))
    if awaited := awaited_peer(processes):
        peer = awaited[0]
        name = f"{peer.service} ({peer.address})" if peer.service else peer.address
        return _socket_wait(f"waits for a response from {name}", peer.address)._replace(
            is_socket=True, service=peer.service
        )
    local = _local_wait(workers, is_alone=len(processes) == 1)
    return local or (_only_connection(workers) if target.is_job else None)


@reading("work.lasting_lock", key=lambda pids, _: pids, is_optional=True)
def read_lasting_lock(pids: Sequence[int], others: Sequence[int], /) -> tuple[str, Process] | None:
    """Return the file for whose lock a worker keeps waiting, and its holder, if that does nothing.

    A standby waits for the active instance by design, so the trees of ``others`` are no such holders.
    """
    own = [it for pid in pids for it in process_tree(pid)]
    if (lock := awaited_lock(own)) is None or any(lock[1].pid in process_tree(it) for it in others):
        return None
    before = activity_of([lock[1].pid])
    clock.sleep(LOCK_WATCH_S)
    return lock if awaited_lock(own) == lock and activity_of([lock[1].pid]) == before else None


def _only_connection(workers: Sequence[ProcessState]) -> Wait | None:
    """Name a job's server. A program that polls its socket, as curl does, shows no wait."""
    peers = list({peer for it in workers for peer in it.connected_to})
    if len(peers) != 1:
        return None
    clause = f"has one connection, to {peers[0].service or peers[0].address}"
    return _socket_wait(clause, peers[0].address)._replace(is_socket=True, service=peers[0].service)


def _socket_wait(clause: str, address: str) -> Wait:
    host, _, port = address.rpartition(":")
    return Wait(clause, address=host.strip("[]"), port=int(port) if port.isdecimal() else 0)


def _local_wait(workers: Sequence[ProcessState], *, is_alone: bool) -> Wait | None:
    if all(it.state == "blocked" for it in workers):
        return Wait("waits for a disk or a mount")
    for function, clause in _PIPE_WAITS.items():
        if all(function in it.waits_in for it in workers):
            return Wait(clause)
    if is_alone and _is_deadlocked(workers[0].pid):
        return Wait("is deadlocked: each thread waits for a lock, without a time limit")
    return None


def _is_deadlocked(pid: int) -> bool:
    threads = files.names(proc_path(pid, "task"), MAX_THREADS)
    # The fourth argument of futex(2) is its timeout.
    return 0 < len(threads) < MAX_THREADS and all(
        "futex" in proc_text(pid, f"task/{it}/wchan")
        and proc_text(pid, f"task/{it}/syscall").split()[4:5] == ["0x0"]
        for it in threads
    )
