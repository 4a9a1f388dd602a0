"""Judges a worker's progress by its log and by what it waits for. No I/O.

Silence alone never pages, because a worker with nothing to do is silent too.
"""

from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.core.quantities import format_duration
from engine.observe.checks.model import Check, CheckedObject, CheckFinding, FindingSeverity
from engine.observe.checks.work import WORKER_BLOCKED, WORKER_DISCONNECTED, WORKER_STALLED
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.observe.work.jobs import HEARTBEAT_OFFER
from engine.observe.work.model import Wait
from engine.observe.work.rhythm import MIN_SILENCE_MS, Rhythm, with_lines

MIN_ERRORS, MAX_ERRORS, MAX_PAUSES = 3, 16, 16
BLOCKED_MS = 15_000
"""How long the same wait must be seen, without any activity, before it explains a silence."""
RESTART_MS = 15_000
"""A server whose restart has ended a worker's progress is back within this time."""
DAY_MS, SAME_TIME_MS, FORGET_MS = 86_400_000, 3_600_000, 8 * 86_400_000


class WorkerLog(NamedTuple):
    """The new lines of a worker's log."""

    lines: tuple[tuple[int, int], ...] = ()
    """The time and the kind of each ordinary line."""
    errors_ms: tuple[int, ...] = ()
    error: str = ""
    """The newest decisive error, redacted and in quotation marks."""
    unread: str = ""
    """Why lines may be missing."""
    idle_kinds: tuple[int, ...] = ()
    """The kinds of which no line reports finished work, such as ``still alive``."""


class Partner(NamedTuple):
    """Another client of a worker's broker, whose lines came with the overdue ones and go on."""

    name: str
    broker: str
    kind: int
    silent_ms: int
    """The time of the worker's last line."""
    is_cut_off: bool = False
    """Whether the worker's connection has since been seen without traffic."""


class WorkerSituation(NamedTuple):
    """What the machine shows about a worker whose lines are overdue."""

    started_ms: int = 0
    wait: Wait | None = None
    activity: int = 0
    servers: tuple[tuple[str, int], ...] = ()
    """The services that it calls, each with the time of its start."""
    excuse: str = ""
    """A problem elsewhere that explains the silence, as a clause."""
    has_queue: bool = False
    """Whether the checks of its queues show if work is waiting."""
    waits_for_store: bool = False
    partner: Partner | None = None
    is_queue_unknown: bool = False
    """Whether the state of one of its queues is unknown, so that its silence may not be idleness."""


class WorkerMemory(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """What has been learned about one worker."""

    rhythms: dict[int, Rhythm] = {}
    working_kinds: frozenset[int] = frozenset()
    """The kinds among ``rhythms`` that have reported finished work."""
    errors_ms: tuple[int, ...] = ()
    erring_ms: int = 0
    """When the present series of errors began."""
    error: str = ""
    pauses: tuple[tuple[int, int], ...] = ()
    """The start and the length of each silence that ended without any sign of a problem."""
    silent_since_ms: int = msgspec.field(name="pause_ms", default=0)
    """The start of the present silence, unless it has shown a sign of a problem."""
    stalled_ms: int = 0
    """The start of the last silence that has shown one."""
    blocked_ms: int = -MIN_SILENCE_MS
    """When that sign was last seen."""
    activity: tuple[int, int] = (0, 0)
    pids: tuple[int, ...] = ()

    @property
    def progress_ms(self) -> int:
        """The time of the last regular line."""
        return max((it.last_ms for it in self.rhythms.values() if it.is_regular), default=0)

    def overdue(self, now_ms: int, share: float = 1.0) -> Rhythm | None:
        """Return the most frequent regular line that has been missing for ``share`` of its limit."""
        regular = (it for it in self.rhythms.values() if it.is_regular)
        late = (it for it in regular if now_ms - it.last_ms >= share * it.limit_ms)
        return min(late, key=lambda it: it.gap_ms, default=None)


class _Reason(NamedTuple):
    """The evidence that a silence is a stall."""

    clause: str
    check: Check = WORKER_STALLED


class WorkerVerdict(NamedTuple):
    """The result of judging one worker."""

    memory: WorkerMemory
    health: WorkHealth
    finding: CheckFinding | None = None


def with_log(
    memory: WorkerMemory, log: WorkerLog, now_ms: int, pids: tuple[int, ...] = ()
) -> WorkerMemory:
    """Return the memory after new lines. ``pids`` are the worker's main processes."""
    if pids != memory.pids:  # A silence that a restart has ended may have been a stall.
        memory = replace(memory, pids=pids, silent_since_ms=0)
    recent = {key: it for key, it in memory.rhythms.items() if now_ms - it.last_ms < FORGET_MS}
    errors, erring_ms = list(memory.errors_ms), memory.erring_ms
    for at_ms in log.errors_ms:
        if not errors or at_ms - errors[-1] > 2 * MIN_SILENCE_MS:
            errors, erring_ms = [at_ms], at_ms
        elif at_ms - errors[-1] >= 1_000:  # One failure often logs several errors.
            errors.append(at_ms)
    rhythms = with_lines(recent, log.lines)
    working = {kind for _, kind in log.lines}.difference(log.idle_kinds) | memory.working_kinds
    memory = replace(
        memory,
        rhythms=rhythms,
        working_kinds=frozenset(working.intersection(rhythms)),
        errors_ms=tuple(errors[-MAX_ERRORS:]),
        erring_ms=erring_ms,
        error=log.error or memory.error,
    )
    if memory.silent_since_ms and memory.overdue(now_ms) is None:
        pause = (memory.silent_since_ms, now_ms - memory.silent_since_ms)
        return replace(memory, pauses=(*memory.pauses, pause)[-MAX_PAUSES:], silent_since_ms=0)
    return memory


def judge_worker(
    name: str, memory: WorkerMemory, situation: WorkerSituation, now_ms: int, *, once: bool = False
) -> WorkerVerdict:
    """Return a worker's state. With ``once``, there are no earlier readings of its processes."""
    if situation.activity != memory.activity[0]:
        memory = replace(memory, activity=(situation.activity, now_ms))
    if (late := memory.overdue(now_ms)) is None:
        return _on_time(name, memory, now_ms, once=once)
    going = {
        key: it
        for key, it in memory.rhythms.items()
        if not it.is_regular or now_ms - it.last_ms < min(it.limit_ms, late.limit_ms)
    }
    goes_on = any(it.is_regular for it in going.values())
    silence = f"has made no progress for {format_duration(now_ms - late.last_ms)}"
    health = WorkHealth(name, WorkKind.WORKER, service=name, succeeded_ms=late.last_ms)
    reason = _reason(memory, late, situation, now_ms, once=once)
    if reason or situation.excuse:
        memory = replace(memory, silent_since_ms=0, stalled_ms=late.last_ms, blocked_ms=now_ms)
        if situation.excuse or reason is None:
            return WorkerVerdict(memory, replace(health, detail=f"{silence}; {situation.excuse}"))
        finding = _finding(name, FindingSeverity.CRITICAL, late, f"It {reason.clause}.", now_ms)
        address = situation.wait.address if situation.wait else ""
        finding = replace(finding, check=reason.check.id, address=address)
        if situation.wait and situation.wait.service and not situation.waits_for_store:
            # The map may lack this call, and the server's incident should cover the worker.
            finding = replace(finding, affected=(situation.wait.service,))
        return WorkerVerdict(
            memory, replace(health, state=Availability.DOWN, detail=reason.clause), finding
        )
    if goes_on:  # One kind of work has ended, or a release has changed the line.
        return _on_time(name, replace(memory, rhythms=going), now_ms, once=once)
    is_harmless = memory.stalled_ms != late.last_ms and situation.started_ms <= late.last_ms
    memory = replace(memory, silent_since_ms=late.last_ms * is_harmless)
    quiet = format_duration(now_ms - late.last_ms)
    if situation.has_queue or _is_usual(memory, late, now_ms):
        state = Availability.UNKNOWN if situation.is_queue_unknown else Availability.UP
        return WorkerVerdict(memory, replace(health, state=state, detail=f"quiet for {quiet}"))
    health = replace(health, detail=f"quiet for {quiet}; it may have nothing to do")
    is_resuming = now_ms - memory.blocked_ms < MIN_SILENCE_MS
    if is_resuming or not late.is_steady:
        return WorkerVerdict(memory, health)
    hint = f"It {situation.wait.clause}. " if situation.wait else ""
    hint += "It may have nothing to do."
    return WorkerVerdict(
        memory, health, _finding(name, FindingSeverity.WARNING, late, hint, now_ms)
    )


def _is_erring(memory: WorkerMemory, since_ms: int, now_ms: int) -> bool:
    errors = [it for it in memory.errors_ms if it >= since_ms]
    return len(errors) >= MIN_ERRORS and now_ms - errors[-1] < MIN_SILENCE_MS


def _on_time(name: str, memory: WorkerMemory, now_ms: int, *, once: bool) -> WorkerVerdict:
    health = WorkHealth(name, WorkKind.WORKER, service=name, succeeded_ms=memory.progress_ms)
    if _is_erring(memory, now_ms - MIN_SILENCE_MS, now_ms):
        detail = f"keeps logging {memory.error}"
        # A running instance compares the errors with their usual rate.
        finding = CheckFinding(
            check=WORKER_STALLED.id,
            severity=FindingSeverity.WARNING if once else FindingSeverity.INFO,
            object=CheckedObject("service", name),
            service=name,
            summary=f"The worker {name} {detail}.",
        )
        regular = (it.last_ms for it in memory.rhythms.values() if it.is_regular)
        health = replace(health, detail=detail, succeeded_ms=min(regular, default=0))
        return WorkerVerdict(memory, health, finding)
    gaps = {kind: rhythm.gap_ms for kind, rhythm in memory.rhythms.items() if rhythm.is_regular}
    if working := [gaps[kind] for kind in memory.working_kinds if kind in gaps]:
        detail = f"logs about every {_period(min(working))}"
        return WorkerVerdict(memory, replace(health, state=Availability.UP, detail=detail))
    reason = "no regular line reports finished work" if gaps else "its log has no regular line"
    detail = f"progress not checked: {reason}; {HEARTBEAT_OFFER}"
    return WorkerVerdict(memory, replace(health, detail=detail))


def _reason(
    memory: WorkerMemory, late: Rhythm, situation: WorkerSituation, now_ms: int, *, once: bool
) -> _Reason | None:
    starts = (situation.started_ms, *(at_ms for _, at_ms in situation.servers))
    if now_ms - max(starts) < MIN_SILENCE_MS and memory.stalled_ms != late.last_ms:
        return None
    # Errors that began long before or after the silence are another matter.
    is_instead = abs(memory.erring_ms - late.last_ms) < late.limit_ms
    if is_instead and _is_erring(memory, late.last_ms, now_ms):
        return _Reason(f"keeps logging {memory.error}")
    if situation.has_queue:
        return None
    wait, is_still = situation.wait, once or now_ms - memory.activity[1] >= BLOCKED_MS
    # An idle consumer waits for its broker, or for a long poll.
    if (
        wait
        and (is_still or wait.is_suspended or memory.stalled_ms == late.last_ms)
        and not (
            wait.is_socket
            and (situation.waits_for_store or not late.is_steady or _is_usual(memory, late, now_ms))
        )
    ):
        # A walk reports a suspended process itself.
        is_own = not (wait.service or wait.is_suspended)
        return _Reason(wait.clause, WORKER_BLOCKED if is_own else WORKER_STALLED)
    for server, at_ms in situation.servers:
        if situation.started_ms < late.last_ms <= at_ms < late.last_ms + late.gap_ms + RESTART_MS:
            clause = f"has been silent since {server} restarted, and may not have subscribed again"
            return _Reason(clause, WORKER_DISCONNECTED)
    if (partner := situation.partner) and not _is_usual(memory, late, now_ms):
        return _Reason(
            f"gets no messages from {partner.broker}, although {partner.name}, whose lines came "
            "with its own, goes on. It may have lost its subscription or its access"
        )
    return None


def _is_usual(memory: WorkerMemory, late: Rhythm, now_ms: int) -> bool:
    """Check whether the worker has paused for about as long at this time on another day, or twice at any."""
    like = [
        at_ms for at_ms, length_ms in memory.pauses if 2 * (now_ms - late.last_ms) < 3 * length_ms
    ]
    ages = (late.last_ms - it + SAME_TIME_MS for it in like)
    offsets = (it % DAY_MS for it in ages if it >= DAY_MS)
    is_short = now_ms - late.last_ms < SAME_TIME_MS
    brief = [it for it in memory.pauses if it[0] in like and it[1] < SAME_TIME_MS]
    return (is_short and len(brief) > 1) or any(it <= 2 * SAME_TIME_MS for it in offsets)


def _period(gap_ms: int) -> str:
    return format_duration(gap_ms + 500) if gap_ms >= 1_500 else "second"


def _finding(
    name: str, severity: FindingSeverity, late: Rhythm, reason: str, now_ms: int
) -> CheckFinding:
    silent_ms = now_ms - late.last_ms
    return CheckFinding(
        check=WORKER_STALLED.id,
        severity=severity,
        object=CheckedObject("service", name),
        service=name,
        summary=f"The worker {name} has logged no progress for {format_duration(silent_ms)}. {reason}",
        details=(f"It used to log the same line about every {_period(late.gap_ms)}.",),
        value=silent_ms // 1_000,
        limit=late.limit_ms // 1_000,
    )
