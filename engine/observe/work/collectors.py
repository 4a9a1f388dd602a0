"""The collectors of scheduled jobs and of the progress of workers."""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.model import (
    CheckFinding,
    CheckReport,
    CheckRole,
    CollectorStatus,
    FindingSeverity,
)
from engine.observe.checks.registry import CHECKS
from engine.observe.checks.stored_value import StoredValue
from engine.observe.checks.work import JOB_CHECKS, WORKER_CHECKS
from engine.observe.host.readings import NotRecordedError
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.observe.walk.model import WalkedService
from engine.observe.work.brokers import LOSSY_BROKER_PORTS, brokers_of
from engine.observe.work.jobs import JobMemory, judge_job
from engine.observe.work.model import JOB_SOURCES, JobReading
from engine.observe.work.pairing import paired_kind
from engine.observe.work.read.broker_links import read_broker_link
from engine.observe.work.read.jobs import JobReader
from engine.observe.work.read.workers import read_situation, read_worker_log
from engine.observe.work.workers import (
    DAY_MS,
    Partner,
    WorkerMemory,
    WorkerSituation,
    WorkerVerdict,
    judge_worker,
    with_log,
)

LASTING_LOCK_MS = 30_000
MAX_LOGS_PER_RUN = 16
"""Each log may cost a program's start. The workers of a larger machine take turns."""
MAX_KEPT_LINES = 512
"""The times of this many lines of each worker are compared with those of other workers."""
QUIET_READ_MS = 60_000
"""How often a log without a regular line is read."""
_NOT_RECORDED = CollectorResult(empty_reason="the recording is of an earlier release")
Services = Callable[[], Sequence[WalkedService]]


def work_collectors(
    services: Services, report: Callable[[], CheckReport], state_dir: Path | None
) -> Iterator[Collector]:
    """Yield both collectors. The two functions are called only in the event loop."""
    yield JobCollector(services, report, state_dir)
    yield WorkerCollector(services, report, state_dir)


class JobCollector(Collector):
    """Checks the jobs of all schedulers. It never runs one."""

    name = "scheduled jobs"
    checks = tuple(it.id for it in JOB_CHECKS)
    interval_s, deep_interval_s, idle_interval_s, timeout_s = 10.0, 5.0, 20.0, 30.0
    is_expensive = runs_last = True

    def __init__(
        self, services: Services, report: Callable[[], CheckReport], state_dir: Path | None
    ) -> None:
        self._services, self._read_report, self._reader = services, report, JobReader()
        self._locks: list[CheckFinding] = []
        self._stored = StoredValue(state_dir, "jobs.json", dict[str, JobMemory])
        self._memory: dict[str, JobMemory] | None = None
        self._units: dict[str, str] = {}
        self._failing = frozenset[str]()

    def prepare(self) -> None:
        """Take the names under which jobs are monitored as services, and the stores' locks."""
        locks = (it for it in self._read_report().findings if it.check == BLOCKED.id)
        self._locks = list(locks)
        self._units = {it.unit: it.name for it in self._services() if it.unit}

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return the state of each job, and a finding for each that fails."""
        try:
            readings, gaps = self._reader.read(context.services, context.now_ms, self._failing)
        except NotRecordedError:
            return _NOT_RECORDED
        known = self._stored.load() if self._memory is None else self._memory
        verdicts = {
            it.job.name: judge_job(
                replace(it, blocker=self._blocker(it, context)) if it.wait else it,
                known.get(it.job.name, JobMemory()),
                context.now_ms,
                self._units.get(it.job.unit, ""),
            )
            for it in readings
        }
        self._memory = (known if gaps else {}) | {name: it.memory for name, it in verdicts.items()}
        self._failing = frozenset(name for name, it in verdicts.items() if it.finding)
        if not context.once:
            working = {name for name, it in self._memory.items() if it.has_worked}
            self._stored.save(self._memory, (working, self._failing), context.now_ms)
        return CollectorResult(
            tuple(it.finding for it in verdicts.values() if it.finding),
            unavailable=tuple(
                CollectorStatus(name=f"jobs of {name}", checks=self.checks, error=it)
                for name, it in gaps.items()
            ),
            work=tuple(it.health for it in verdicts.values()),
            empty_reason="" if verdicts else "none found",
        )

    def _blocker(self, job: JobReading, context: CheckContext) -> str:
        """Describe a lasting lock in the job's data store, unless only other services wait for it."""
        own = {self._units.get(job.job.unit, "")}
        found = (
            it.summary
            for it in self._locks
            if job.wait and it.service == job.wait.service and own.issuperset(it.affected)
            if context.once or context.now_ms - it.since_ms >= LASTING_LOCK_MS
        )
        return next(found, "")


class WorkerCollector(Collector):
    """Checks the progress of the long-running services that serve no requests."""

    name = "progress of workers"
    checks = tuple(it.id for it in WORKER_CHECKS)
    interval_s, deep_interval_s, idle_interval_s, timeout_s = 10.0, 5.0, 20.0, 30.0
    is_expensive = runs_last = True

    def __init__(
        self, services: Services, report: Callable[[], CheckReport], state_dir: Path | None
    ) -> None:
        self._read_services, self._read_report = services, report
        self._services: Sequence[WalkedService] = ()
        self._report = CheckReport(at_ms=0)
        self._stored = StoredValue(state_dir, "workers.json", dict[str, WorkerMemory])
        self._memory: dict[str, WorkerMemory] | None = None
        self._verdicts: dict[str, WorkerVerdict] = {}
        self._read_ms: dict[str, int] = {}
        self._lines: dict[str, deque[tuple[int, int]]] = {}
        self._partners: dict[str, Partner] = {}
        self._subscribers: dict[str, tuple[int, bool]] = {}
        self._schedulers = {it for create in JOB_SOURCES.all.values() for it in create().units}

    def prepare(self) -> None:
        """Take the services, and the results of the other checks."""
        self._services, self._report = self._read_services(), self._read_report()

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return the state of each worker, and a finding for each that has stalled."""
        workers = {it.name: it for it in self._services if self._is_worker(it, context)}
        known = self._stored.load() if self._memory is None and not context.once else self._memory
        memory = self._memory = {
            key: it for key, it in (known or {}).items() if context.service(key)
        }
        self._verdicts = {key: it for key, it in self._verdicts.items() if key in workers}
        self._read_ms = {key: self._read_ms.get(key, 0) for key in workers}
        self._subscribers = {
            key: it for key, it in self._subscribers.items() if context.service(key)
        }
        self._lines = {key: it for key, it in self._lines.items() if key in workers}
        self._partners = {key: it for key, it in self._partners.items() if key in workers}
        try:
            due = self._due(context)[:MAX_LOGS_PER_RUN]
            # A verdict can rest on the log of another worker.
            unread = {it: self._read_log(workers[it], memory, context.now_ms) for it in due}
            for name in due:
                verdict = self._judge(name, memory, unread[name], context)
                self._verdicts[name], memory[name] = verdict, verdict.memory
        except NotRecordedError:
            return _NOT_RECORDED
        if not context.once:
            pauses = {key: it.pauses for key, it in memory.items()}
            self._stored.save(memory, pauses, context.now_ms)
        verdicts = self._verdicts.values()
        found = [it.finding for it in verdicts if it.finding]
        worst = max((it.severity for it in found), default=FindingSeverity.INFO)
        is_seen = any(it.memory.progress_ms or it.finding for it in verdicts)
        return CollectorResult(
            # The consumers behind a stalled producer fall silent too.
            tuple(
                replace(it, next_command=workers[it.service].log_command)
                for it in found
                if it.severity is worst
            ),
            work=tuple(map(self._health, verdicts)),
            empty_reason="" if is_seen else "no regular log lines" if workers else "none found",
        )

    def _is_worker(self, service: WalkedService, context: CheckContext) -> bool:
        system_map, name = context.system_map, service.name
        mapped = next((it for it in system_map.services if it.name == name), None)
        is_other = service.is_job or service.is_store or service.is_remote
        if not service.pids or mapped is None or is_other or service.unit in self._schedulers:
            return False
        if not (mapped.listeners or any(it.callee == name for it in system_map.connections)):
            return True
        # A subscriber may have a port for metrics.
        is_routed = any(name in (it.proxy, *it.callees) for it in system_map.sites)
        has_broker = bool(brokers_of(name, system_map, LOSSY_BROKER_PORTS))
        return has_broker and not is_routed and self._subscribes(service, context.now_ms)

    def _subscribes(self, service: WalkedService, now_ms: int) -> bool:
        """Check whether a service has ever received more from its broker than it has sent."""
        read_ms, receives = self._subscribers.get(service.name, (0, False))
        if not receives and abs(now_ms - read_ms) >= QUIET_READ_MS:
            with suppress(NotRecordedError):
                link = read_broker_link(service.name, service.pids)
                receives = link is not None and link.mostly_receives
            self._subscribers[service.name] = (now_ms, receives)
        return receives

    def _health(self, verdict: WorkerVerdict) -> WorkHealth:
        """Return a worker's state. Its queues show more than a log without a problem does."""
        own = verdict.health
        queues = [it for it in self._report.work if it.consumers == (own.service,)]
        if verdict.finding or not queues:
            return own
        if failing := next((it for it in queues if it.state is Availability.DOWN), None):
            return replace(own, state=Availability.UNKNOWN, detail=f"see the queue {failing.name}")
        if not verdict.memory.progress_ms and all(it.state is Availability.UP for it in queues):
            return replace(own, state=Availability.UP, detail="its queues are not stalled")
        return own

    def _due(self, context: CheckContext) -> list[str]:
        def is_due(name: str) -> bool:
            known = self._verdicts.get(name)
            is_regular = known is None or known.memory.progress_ms or context.deep
            return bool(is_regular) or abs(context.now_ms - self._read_ms[name]) >= QUIET_READ_MS

        return sorted(filter(is_due, self._read_ms), key=self._read_ms.__getitem__)

    def _read_log(
        self, service: WalkedService, memories: dict[str, WorkerMemory], now_ms: int
    ) -> str:
        """Add a worker's new lines to its memory. Return why there are none, if that is a problem."""
        name = service.name
        log = read_worker_log(service, min(max(self._read_ms[name], now_ms - DAY_MS), now_ms))
        self._read_ms[name] = now_ms
        kept = self._lines.setdefault(name, deque(maxlen=MAX_KEPT_LINES))
        last_ms = kept[-1][0] if kept else 0
        kept.extend(it for it in log.lines if it[0] > last_ms)
        known, unread = memories.get(name, WorkerMemory()), "" if log.lines else log.unread
        memories[name] = known if unread else with_log(known, log, now_ms, service.pids)
        return unread

    def _judge(
        self, name: str, memories: Mapping[str, WorkerMemory], unread: str, context: CheckContext
    ) -> WorkerVerdict:
        memory, situation, now_ms = memories[name], WorkerSituation(), context.now_ms
        if unread:
            detail = f"progress not checked: {unread}"
            return WorkerVerdict(
                memory, WorkHealth(name, WorkKind.WORKER, detail=detail, service=name)
            )
        if memory.overdue(now_ms, 0.5) and (target := context.service(name)):
            mapped = (it.callee for it in context.system_map.connections if it.caller == name)
            target = replace(target, calls=(*target.calls, *mapped))
            queues = [it.state for it in self._report.work if name in it.consumers]
            situation = read_situation(target, context.services)._replace(
                partner=self._partner(target, memories, context),
                excuse=self._excuse(target),
                has_queue=bool(queues),
                is_queue_unknown=Availability.UNKNOWN in queues,
            )
        return judge_worker(name, memory, situation, now_ms, once=context.once)

    def _partner(
        self, worker: ServiceTarget, memories: Mapping[str, WorkerMemory], context: CheckContext
    ) -> Partner | None:
        """Return the worker that shows that messages for a silent one still reach its broker."""
        name, now_ms, own = worker.name, context.now_ms, self._lines[worker.name]
        late, known = memories[name].overdue(now_ms, 0.5), self._partners.pop(name, None)
        # With other lines, one topic may have ended, or a release may have changed the line.
        if late is None or sum(at_ms > late.last_ms + late.gap_ms for at_ms, _ in own) > 2:
            return None
        if known is None or known.silent_ms != late.last_ms:
            kinds = {kind for kind, it in memories[name].rhythms.items() if it is late}
            times = [at_ms for at_ms, kind in own if kind in kinds]
            brokers = brokers_of(name, context.system_map)
            found = (
                Partner(other, broker, kind, late.last_ms)
                for other, lines in self._lines.items()
                for broker in sorted(brokers and brokers & brokers_of(other, context.system_map))
                if (kind := paired_kind(times, lines)) is not None
            )
            known = next(found, None)
        if known is None or known.name not in memories:
            return None
        if not known.is_cut_off and (link := read_broker_link(name, worker.pids)):
            # A subscriber that only filters the messages still receives them.
            is_quiet = link.quiet_ms is None or link.quiet_ms >= 2 * late.gap_ms
            known = known._replace(is_cut_off=is_quiet)
        self._partners[name] = known
        rhythm = memories[known.name].rhythms.get(known.kind)
        goes_on = rhythm is not None and now_ms - rhythm.last_ms < rhythm.limit_ms
        return known if goes_on and known.is_cut_off else None

    def _excuse(self, worker: ServiceTarget) -> str:
        for it in self._services:
            if it.name in worker.calls and not (it.is_running or it.is_job):
                return f"{it.name} is not running"
        for found in self._report.findings:
            check = CHECKS.get(found.check)
            is_own = worker.name in (found.service, *found.affected) and check not in WORKER_CHECKS
            is_cause = check and check.role is CheckRole.CAUSE and found.service in worker.calls
            if check and found.severity is FindingSeverity.CRITICAL and (is_own or is_cause):
                return found.summary.rstrip(".")
        return ""
