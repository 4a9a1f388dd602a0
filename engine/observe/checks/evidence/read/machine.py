"""Reads the top processes of a machine, and the workers and stacks of its suspect services."""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import zip_longest

from msgspec.structs import replace

from engine.observe.checks.collector import CheckUnavailableError, ServiceTarget
from engine.observe.checks.evidence.describe import MAX_TOP
from engine.observe.checks.evidence.model import EvidenceSnapshot, ServiceEvidence
from engine.observe.checks.evidence.read.dumps import dump_for, why_no_dump
from engine.observe.checks.evidence.read.workers import WorkerReader
from engine.observe.checks.evidence.stacks import ThreadStack, group_stacks
from engine.observe.checks.host.processes import ProgramUsage
from engine.observe.checks.host.read.scheduling import Rates, read_programs
from engine.observe.host import clock, files
from engine.observe.host.processes import proc_path

MAX_PARALLEL_DUMPS = 4
MAX_DUMPS_PER_SERVICE = 16
MIN_SAMPLE_S = 0.25
"""The shortest time over which the CPU use of processes is measured."""


def read_machine(
    snapshot: EvidenceSnapshot,
    suspects: Sequence[ServiceTarget],
    services: Sequence[ServiceTarget],
    redact: Callable[[str], str],
    deadline_s: float,
    on_progress: Callable[[EvidenceSnapshot], None],
) -> None:
    """Add to ``snapshot`` step by step, and pass each result to ``on_progress``.

    Tools are ended at ``deadline_s`` on the monotonic clock. A read of ``/proc`` can block for
    longer, so the caller needs a time limit of its own.
    """
    reader, rates = WorkerReader(services, redact), Rates()
    found = [
        ServiceEvidence(service=it.name, processes=reader.processes(it.name)) for it in suspects
    ]
    on_progress(snapshot := replace(snapshot, services=tuple(found)))
    rates.begin()
    read_programs(services, rates)
    sampled_s = time.monotonic() + MIN_SAMPLE_S
    with ThreadPoolExecutor(MAX_PARALLEL_DUMPS) as pool:
        # The first suspect's workers go first. The other services take turns in the remaining time.
        jobs = [[(it.service, pid) for pid in _dumped(it)] for it in found]
        turns = (job for batch in zip_longest(*jobs[1:]) for job in batch if job)
        dumps = [
            (name, pool.submit(_dump, pid, reader.pids[name][pid], deadline_s))
            for name, pid in (*(jobs[0] if jobs else ()), *turns)
        ]
        clock.sleep(max(0.0, sampled_s - time.monotonic()))
        rates.begin()
        top = _top(read_programs(services, rates), redact)
        on_progress(snapshot := replace(snapshot, top=top))
        for at, service in enumerate(found):
            own = [dump for name, dump in dumps if name == service.service]
            found[at] = _with_stacks(service, own, redact)
            on_progress(replace(snapshot, services=tuple(found)))


def _dumped(service: ServiceEvidence) -> list[int]:
    return [it.pid for it in service.processes][:MAX_DUMPS_PER_SERVICE]


def _dump(pid: int, container: str, deadline_s: float) -> list[ThreadStack]:
    try:
        files.read_link(proc_path(pid, "exe"))
    except PermissionError:
        raise CheckUnavailableError("reading another user's processes needs root") from None
    except OSError:
        return []
    dump = dump_for(pid, container)
    if dump is None and (reason := why_no_dump(pid)):
        raise CheckUnavailableError(reason)
    return dump(deadline_s) if dump else []


def _with_stacks(
    service: ServiceEvidence,
    dumps: Sequence[Future[list[ThreadStack]]],
    redact: Callable[[str], str],
) -> ServiceEvidence:
    stacks: list[ThreadStack] = []
    gaps: list[str] = []
    for dump in dumps:
        try:
            stacks += dump.result()
        except (CheckUnavailableError, OSError, ValueError) as error:
            gaps.append(f"Stacks are missing: {redact(str(error))}")
    if stacks and len(dumps) < len(service.processes):
        gaps.append(f"Only the stacks of the first {len(dumps)} processes were read.")
    return replace(service, stacks=group_stacks(stacks, redact), gaps=tuple(dict.fromkeys(gaps)))


def _top(
    programs: Sequence[ProgramUsage], redact: Callable[[str], str]
) -> tuple[ProgramUsage, ...]:
    amounts: tuple[Callable[[ProgramUsage], float], ...] = (
        lambda it: it.cpu_cores,
        lambda it: it.memory_bytes,
        lambda it: it.io_bytes_per_s,
    )
    ranked = (it for by in amounts for it in sorted(filter(by, programs), key=by)[-MAX_TOP:])
    return tuple(replace(it, name=redact(it.name)) for it in dict.fromkeys(ranked))
