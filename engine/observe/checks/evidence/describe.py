"""Describes a snapshot of evidence for people, as a summary or in full. No I/O."""

from collections import Counter
from collections.abc import Collection, Iterator

from msgspec.structs import replace

from engine.core.quantities import pluralize
from engine.observe.checks.evidence.model import (
    EvidenceSnapshot,
    Peer,
    ProcessState,
    ServiceEvidence,
    SnapshotTrigger,
    SocketGroup,
    StackFrame,
    StackGroup,
)
from engine.observe.checks.evidence.stacks import JCMD, SLOW_LOG, application_frame
from engine.observe.checks.host.processes import top_cpu, top_io, top_memory

MAX_SUMMARY_LINES = 6
MAX_TOP = 5
MAX_LINE_CHARS = 600


def occasion(snapshot: EvidenceSnapshot) -> str:
    """Describe where and why a snapshot was taken, such as ``on north before restart-service web``."""
    is_opening = snapshot.trigger is SnapshotTrigger.INCIDENT_OPENED
    when = "when the incident opened" if is_opening else f"before {snapshot.action}"
    return _line(f"on {snapshot.node} {when}" if snapshot.node else when)


def summary_lines(snapshot: EvidenceSnapshot) -> tuple[str, ...]:
    """Return the few sentences that a responder needs first: what the workers do, and the top CPU user."""
    lines = [line for it in snapshot.services for line in _service_summary(it)]
    return tuple(
        map(
            _line, filter(None, (*lines[:MAX_SUMMARY_LINES], top_cpu(snapshot.top), *snapshot.gaps))
        )
    )


def blocked_workers(snapshot: EvidenceSnapshot, brokers: Collection[str]) -> str:
    """Return a sentence about a service whose workers all wait for one peer, or "" if there is none.

    Waiting for one of the services in ``brokers`` does not count, because a queue's idle consumers do so.
    """
    for service in snapshot.services:
        workers = [it for it in service.processes if it.is_worker]
        if not any(peer.service in brokers for it in workers for peer in it.waits_for):
            for sentence in _waiting_sentence(service, min_workers=len(workers)):
                return _line(f"{sentence.removesuffix('.')}; recorded {occasion(snapshot)}")
    return ""


def full_lines(snapshot: EvidenceSnapshot) -> tuple[str, ...]:
    """Return everything in ``snapshot`` as indented lines."""
    return tuple(map(_line, _everything(snapshot)))


def _line(text: str) -> str:
    """Truncate a text that may come from another machine, and remove its control characters."""
    return "".join(filter(str.isprintable, text[:MAX_LINE_CHARS]))


def _service_summary(service: ServiceEvidence) -> Iterator[str]:
    workers = [it for it in service.processes if it.is_worker]
    if stopped := sum(it.state == "stopped" for it in service.processes):
        total = pluralize(len(service.processes), "process", "processes")
        yield f"{stopped} of {total} of {service.service} {_verb(stopped, 'is', 'are')} stopped."
    for group in service.stacks[:1]:
        if (at := application_frame(group)) is not None:
            # Workers that hang at one place may have got there through different outer calls.
            alike = [it for it in service.stacks if it.frames[: at + 1] == group.frames[: at + 1]]
            pids = tuple({pid for it in alike for pid in it.pids})
            merged = replace(group, threads=sum(it.threads for it in alike), pids=pids)
            yield _stack_sentence(service.service, {it.pid for it in workers}, merged, at)
    yield from _waiting_sentence(service, min_workers=1)


def _waiting_sentence(service: ServiceEvidence, min_workers: int) -> Iterator[str]:
    workers = [it for it in service.processes if it.is_worker]
    waiting = Counter(peer for it in workers for peer in dict.fromkeys(it.waits_for))
    for peer, count in waiting.most_common(1):
        if count >= min_workers:
            share = f"{count} of {pluralize(len(workers), 'worker')} of {service.service}"
            yield f"{share} {_verb(count, 'waits', 'wait')} for {_peer(peer)}."


def _stack_sentence(service: str, workers: set[int], group: StackGroup, at: int) -> str:
    count, own = group.threads, group.frames[at]
    if group.tool == SLOW_LOG:
        who = (
            f"{pluralize(count, 'worker')} of {service} recently {_verb(count, 'was', 'were')} slow"
        )
        # A line of the slow log names a function and the place from which it was called.
        return f"{who} in {own.function}, called from {_frame_location(own)}."
    if group.tool != JCMD and count == len(group.pids) and workers.issuperset(group.pids):
        who = f"{count} of {pluralize(len(workers), 'worker')}"
    else:
        who = pluralize(count, "thread")
    who = f"{who} of {service} {_verb(count, 'is', 'are')}"
    if not at:
        return f"{who} in {own.function} at {_frame_location(own)}."
    called = group.frames[at - 1]
    name = called.function if group.tool == JCMD else f"{called.file} {called.function}"
    return f"{who} in {name}, called from {_frame_location(own)}."


def _verb(count: int, singular: str, plural: str) -> str:
    return singular if count == 1 else plural


def _frame_location(frame: StackFrame) -> str:
    return f"{frame.file}:{frame.line}" if frame.line else frame.file


def _peer(peer: Peer) -> str:
    return f"{peer.service} ({peer.address})" if peer.service else peer.address


def _process(process: ProcessState) -> str:
    state = f"{process.state} in {process.waits_in}" if process.waits_in else process.state
    parts = [state, pluralize(process.threads, "thread")]
    parts += [pluralize(process.clients, "client")] if process.clients else []
    parts += [f"waits for {_peer(it)}" for it in dict.fromkeys(process.waits_for)]
    others = [_peer(it) for it in process.connected_to if it not in process.waits_for]
    parts += [f"connected to {', '.join(others)}"] if others else []
    return f"{process.pid} {process.name}: {'; '.join(parts)}"


def _descriptors(process: ProcessState) -> Iterator[str]:
    if process.descriptors:
        total = sum(count for _, count in process.descriptors)
        shown = f"more than {total}, of which" if process.has_more_descriptors else f"{total}:"
        types = ", ".join(f"{kind} {count}" for kind, count in process.descriptors)
        yield f"open descriptors {shown} {types}"
    if process.sockets:
        yield f"sockets: {'; '.join(map(_sockets, process.sockets))}"


def _sockets(group: SocketGroup) -> str:
    if group.server is not None:
        return f"{group.count} {group.state} to {_peer(group.server)}"
    clients = "" if group.state == "LISTEN" else " from clients"
    return f"{group.count} {group.state}" + (
        f"{clients} on port {group.port}" if group.port else ""
    )


def _everything(snapshot: EvidenceSnapshot) -> Iterator[str]:
    yield "Findings:" if snapshot.findings else "Findings: none"
    for finding in snapshot.findings:
        yield f"  {finding.severity.name} {finding.check}: {finding.summary}"
        yield from (f"    {it}" for it in finding.details)
    if snapshot.unavailable:
        yield "Checks that could not run:"
    for status in snapshot.unavailable:
        needs = f" (needs {status.permission})" if status.permission else ""
        yield f"  {status.name}: {status.error or 'no result yet'}{needs}"
    yield from filter(None, (it(snapshot.top, MAX_TOP) for it in (top_cpu, top_memory, top_io)))
    for service in snapshot.services:
        yield f"Processes of {service.service}:{'' if service.processes else ' none found'}"
        for process in service.processes:
            yield f"  {_process(process)}"
            yield from (f"    {it}" for it in _descriptors(process))
        for group in service.stacks:
            pids = ", ".join(map(str, group.pids))
            yield f"  Stack of {pluralize(group.threads, 'thread')} (pid {pids}; {group.tool}):"
            yield from (f"    {it.function} ({_frame_location(it)})" for it in group.frames)
        yield from (f"  {it}" for it in service.gaps)
    yield from snapshot.gaps
