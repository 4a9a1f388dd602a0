"""Describes check reports, snapshots of evidence and the status of a service. No I/O."""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from engine.core.lifecycle import STARTING_STATES
from engine.core.quantities import format_time_span
from engine.observe.checks.evidence.describe import full_lines, summary_lines
from engine.observe.checks.evidence.model import EvidenceSnapshot, ProcessState, StackFrame
from engine.observe.checks.evidence.stacks import SLOW_LOG
from engine.observe.checks.model import CheckFinding, CheckReport
from engine.observe.fleet.manifest import ServiceStatus
from engine.observe.telemetry.check_results import REPORT_STALE_MS
from engine.reports.incidents.diagnostics.wording import joined, number, when
from engine.stream.queries import Diagnostics, SnapshotQuery

MAX_FINDINGS = 40
MAX_RELEASES = 3
MAX_PROCESSES = 12
MAX_DETAILED = 2
"""In a result about all services, only this many processes of each show their descriptors."""
MAX_STACKS = 3
MAX_FRAMES = 14
INNER_FRAMES = 4


def describe_reports(reports: Iterable[CheckReport], service: str, now_ms: int) -> Diagnostics:
    """Return the findings that concern ``service`` or a machine, and the checks that ran or could not."""
    lines: list[str] = []
    missing: list[str] = []
    for report in reports:
        machine = f"node {report.node}" if report.node else "the engine's machine"
        if now_ms - report.at_ms > REPORT_STALE_MS:
            missing.append(f"The last results of {machine} are from {when(report.at_ms, now_ms)}.")
        found = [it for it in report.findings if _concerns(it, service)]
        lines.append(f"Findings on {machine}: {len(found) or 'none'}")
        for finding in found[:MAX_FINDINGS]:
            lines += _finding(finding, now_ms)
        for it in report.collectors:
            if service and it.service not in ("", service):
                continue
            if it.error or it.empty_reason or not it.ran_ms:
                needs = f" (needs {it.permission})" if it.permission else ""
                why = f"{it.error or it.empty_reason or 'no result yet'}{needs}"
                missing.append(f"Not checked, {it.name} ({', '.join(it.checks)}): {why}")
            else:
                age = format_time_span(now_ms - it.ran_ms)
                lines.append(f"Ran {age} ago, {it.name}: {', '.join(it.checks)}")
    if not lines:
        missing.append("No machine reports check results, so nothing is known from the checks.")
    return Diagnostics(tuple(lines), tuple(missing))


def _concerns(finding: CheckFinding, service: str) -> bool:
    return not service or finding.service in ("", service) or service in finding.affected


def _finding(it: CheckFinding, now_ms: int) -> Iterator[str]:
    since = (
        "present when monitoring began" if it.preexisting else f"since {when(it.since_ms, now_ms)}"
    )
    affected = f"affects {', '.join(it.affected)}" if it.affected else ""
    about = joined(it.service or "host", since, affected)
    yield f"  {it.severity.name} {it.check} ({about}): {it.summary}"
    yield from (f"    {line}" for line in it.details)
    if it.next_command:
        yield f"    a person can run: {it.next_command}"


def describe_snapshot(snapshot: EvidenceSnapshot, query: SnapshotQuery) -> tuple[str, ...]:
    """Return what the processes in a snapshot were doing: a summary first, then the details."""
    services = [
        replace(it, stacks=tuple(s for s in it.stacks if query.log_lines or s.tool != SLOW_LOG))
        for it in snapshot.services
        if query.service in ("", it.service)
    ]
    summary = summary_lines(replace(snapshot, services=tuple(services), top=(), gaps=()))
    shortened = [
        replace(
            it,
            processes=_shown(it.processes, MAX_PROCESSES if query.service else MAX_DETAILED),
            stacks=tuple(replace(s, frames=_main_frames(s.frames)) for s in it.stacks[:MAX_STACKS]),
            gaps=(*it.gaps, *_omitted(it.processes)),
        )
        for it in services
    ]
    findings = tuple(it for it in snapshot.findings if it.severity)
    details = full_lines(
        replace(snapshot, services=tuple(shortened), findings=findings, unavailable=())
    )
    absent = query.service and not services
    note = [f"The snapshot has no processes of {query.service}."] if absent else []
    read = (it for it in snapshot.services if query.service in ("", it.service))
    if silent := [it.service for it in read if it.processes and not (it.stacks or it.gaps)]:
        note.append(
            f"No stack of {', '.join(silent)} was read. Only Python, Java and PHP-FPM processes "
            "have a stack tool here. For a native program, an operator can run `gdb -p PID -batch "
            "-ex 'thread apply all bt'`, which pauses the process."
        )
    return (*summary, *note, *details)


def _shown(processes: Sequence[ProcessState], detailed: int) -> tuple[ProcessState, ...]:
    """Return the first processes and those with the most descriptors, of which ``detailed`` list them."""
    ranked = sorted(processes, key=lambda it: -sum(count for _, count in it.descriptors))
    kept = [*dict.fromkeys(it.pid for it in (*ranked[:MAX_DETAILED], *processes))][:MAX_PROCESSES]
    listing = [it.pid for it in ranked if it.pid in kept][:detailed]
    return tuple(
        it if it.pid in listing else replace(it, descriptors=(), sockets=())
        for it in processes
        if it.pid in kept
    )


def _main_frames(frames: Sequence[StackFrame]) -> tuple[StackFrame, ...]:
    """Return the innermost calls of a stack, and the application's own calls further out."""
    kept = (it for index, it in enumerate(frames) if index < INNER_FRAMES or not it.is_library)
    return tuple(kept)[:MAX_FRAMES]


def _omitted(processes: Sequence[object]) -> list[str]:
    more = len(processes) - MAX_PROCESSES
    return [f"{more} further processes are not shown."] if more > 0 else []


def describe_status(status: ServiceStatus, now_ms: int) -> Iterator[str]:
    """Yield what the orchestrator and the kernel report about one service."""
    instance = status.process_instance
    yield "Process: " + joined(
        "exists" if status.alive else "not running",
        instance and instance.started_ms and f"started {when(instance.started_ms, now_ms)}",
        status.exit and f"exited with {status.exit}",
        status.restarts and f"{status.restarts} automatic restarts",
        status.last_exit and f"the previous one exited with {status.last_exit}",
        status.halted and "suspended by a signal",
    )
    if (life := status.life) is not None:
        since = life.since_ms and f"since {when(life.since_ms, now_ms)}"
        # An orchestrator's state stays a starting one for as long as the process runs.
        is_up = life.state in STARTING_STATES and life.up_ms
        state = "up according to its orchestrator" if is_up else life.state
        yield f"Lifecycle: {joined(state, since, life.by and f'initiator: {life.by}')}"
    for change in reversed(status.changes[-MAX_RELEASES:]):
        if change.release:
            yield f"Release {change.release} went live {when(change.live_since_ms, now_ms)}"
    if status.coming is not None:
        yield f"Release {status.coming.release} is rolling out and serves no traffic yet"
    for usage in status.uses:
        yield f"Usage of {usage.kind}: {number(usage.used)} of {number(usage.limit)}"
    for finding in status.findings:
        yield f"Orchestrator finding: {finding.in_words}. Usual fix: {finding.meaning.remedy}"
    for parameter in status.parameters:
        full = ", limit reached" if parameter.is_full else ""
        yield (
            f"Parameter {parameter.parameter} {parameter.about}".rstrip()
            + f": {parameter.now}{full}"
        )
    for session in status.blockers:
        since = when(session.since_ms, now_ms)
        yield f"Session {session.session} blocks {session.waiting or 'all'} others since {since}"
    if status.unanswered:
        yield f"{status.unanswered} incoming connections have waited seconds for a response"
    if status.waits_for:
        yield f"Has waited seconds for responses from: {', '.join(status.waits_for)}"
