"""Tells from the state of a service's processes what keeps it from answering. No I/O."""

import shlex
from collections import Counter
from collections.abc import Sequence

from engine.observe.checks.evidence.model import Peer, ProcessState
from engine.observe.checks.model import CheckedObject
from engine.observe.checks.sites import walk_causes
from engine.observe.checks.sites.catalogue import FILE_LOCK
from engine.observe.topology.proxy.model import Address
from engine.observe.walk.addresses import parsed
from engine.observe.walk.model import Cause, Process


def workers_of(processes: Sequence[ProcessState]) -> list[ProcessState]:
    """Return the live processes that do not merely supervise others."""
    return [it for it in processes if it.is_worker and it.state != "zombie"]


def suspension(name: str, processes: Sequence[ProcessState]) -> Cause | None:
    """Return a stop signal as the cause, if it has reached all workers."""
    workers = workers_of(processes)
    if not workers or any(it.state != "stopped" for it in workers):
        return None
    pids = " ".join(str(it.pid) for it in processes if it.state == "stopped")
    summary = f"The processes of {name} are suspended by a stop signal."
    return Cause(
        True,
        CheckedObject("service", name),
        summary,
        f"kill -CONT {pids}",
        (name,),
        True,
        walk_causes.SUSPENDED.id,
        is_repair=True,
    )


def awaited_peer(processes: Sequence[ProcessState]) -> tuple[Peer, int] | None:
    """Return the server for which most workers wait, and the number of those workers."""
    waits = Counter(peer for it in workers_of(processes) for peer in dict.fromkeys(it.waits_for))
    return next(iter(waits.most_common(1)), None)


def connecting_to(processes: Sequence[ProcessState]) -> list[Address]:
    """Return the addresses that have not answered an attempt to connect."""
    groups = (at.server for it in processes for at in it.sockets if at.state == "SYN_SENT")
    return list(dict.fromkeys(filter(None, (parsed(it.address) for it in groups if it))))


def lock_cause(name: str, path: str, holder: Process) -> Cause:
    """Describe a wait for the lock of a file."""
    summary = f"{name} waits for a lock on {path}, which {holder.title} holds."
    subject, command = CheckedObject("path", path), f"ps -fp {holder.pid}"
    return Cause(True, subject, summary, command, (name,), check=FILE_LOCK.id)


def own_wait(name: str, processes: Sequence[ProcessState]) -> Cause | None:
    """Return the disk, the CPU or a full pool as a suspect. One look at the workers proves nothing."""
    workers = workers_of(processes)
    states, count = Counter(it.state for it in workers), len(workers)
    pids = ",".join(str(it.pid) for it in workers)
    if not workers:
        return None
    if 2 * states["blocked"] > count:
        summary = f"{states['blocked']} of {count} workers of {name} wait for a disk or a mount."
    elif 2 * states["running"] > count:
        summary = f"{states['running']} of {count} workers of {name} use or wait for the CPU."
    elif all(it.threads == 1 and it.clients for it in workers) and count > 1:
        summary = f"Each of the {count} workers of {name} has a client, so its pool may be full."
    else:
        return None
    command = shlex.join(("ps", "-o", "pid,stat,pcpu,etime,wchan:24", "-p", pids))
    subject = CheckedObject("service", name)
    return Cause(False, subject, summary, command, (name,), check=walk_causes.WAITING.id)
