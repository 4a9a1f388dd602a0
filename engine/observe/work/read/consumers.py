"""Reads the processes and the logs of the services that take jobs from one broker."""

import re
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.datastores.consumers import (
    CELERY,
    HUEY,
    MAX_JOBS,
    RQ,
    UNNAMED,
    Consumer,
    TaskLog,
    WorkerCommand,
    parse_task_log,
    worker_command,
)
from engine.observe.checks.datastores.queue_history import QueueHistory
from engine.observe.checks.datastores.queue_reading import QueueReading
from engine.observe.checks.datastores.read.worker_activity import WorkerActivity
from engine.observe.checks.datastores.store import Store
from engine.observe.host import clock
from engine.observe.host.processes import (
    arguments_of,
    proc_link,
    proc_text,
    process_tree,
    status_numbers,
)
from engine.observe.host.procfs import read_process_stat
from engine.observe.host.readings import NotRecordedError
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.logs import ServiceLogs
from engine.observe.walk.read.platforms import Platforms
from engine.observe.work.read.scheduled_consumers import ScheduledConsumers
from engine.observe.work.read.waits import activity_of, read_wait, started_ms

RECOGNISE_MS = 60_000
"""How long a service's command is reused while its main processes stay the same."""
MAX_WRAPPERS = 4
"""The processes of a service among which its worker is searched, as behind a shell."""
LOG_READ_INTERVAL_MS, LOG_SPAN_MS = 10_000, 3_600_000
"""Each reading of a log may cost a program's start."""
_WORKER_WORDS = ("worker", "consumer")


class QueueWatch:
    """Turns the readings of one broker's queues into a collector's result."""

    def __init__(self, interval_s: float) -> None:
        """Prepare to compare readings. A single run takes two, ``interval_s`` apart."""
        self._interval_s = interval_s
        self._history, self._activity = QueueHistory(), WorkerActivity()

    def result(
        self,
        store: Store,
        context: CheckContext,
        measure: Callable[[], list[QueueReading]],
        survey: Callable[[list[QueueReading]], list[QueueReading]],
    ) -> CollectorResult:
        """Read the queues with ``measure``, and add their workers with the optional reading ``survey``."""
        queues, now_ms, once = measure(), context.now_ms, False
        try:
            queues = survey(queues)
        except NotRecordedError:
            return CollectorResult(tuple(self._history.findings(store, queues, now_ms)))
        if context.once and any(it.length for it in queues):
            self._history.findings(store, queues, now_ms)
            clock.sleep(self._interval_s)
            queues, now_ms, once = survey(measure()), now_ms + round(1_000 * self._interval_s), True
        findings = self._history.findings(store, queues, now_ms, once=once)
        if not context.once:
            # A worker that is known to hold no job is not busy with one, whatever else it does.
            idle = {it.name for it in queues if it.held == () and it.system == CELERY}
            certain = [it for it in findings if it.object.name in idle]
            others = [it for it in findings if it not in certain]
            findings = [*certain, *self._activity.classify(others, context)]
        return CollectorResult(tuple(findings), work=self._history.health(store, findings))


class _Seen(NamedTuple):
    """One service at its last reading."""

    pids: frozenset[int] = frozenset()
    was_busy: bool = False
    is_log_due: bool = True
    log: TaskLog = TaskLog()
    log_ms: int = 0


class ConsumerReader:
    """Finds the workers of one broker's queues, and reads their state. Use it only inside a reading."""

    def __init__(self, broker: str, generic: Container[str] = ()) -> None:
        """``generic`` lists the systems whose workers this broker shows like any other client."""
        self.described: Sequence[WalkedService] = ()
        """The states and the logs of this machine's services."""
        self._broker, self._generic = broker, generic
        self._context = CheckContext(now_ms=0)
        self._commands: dict[str, WorkerCommand] = {}
        self._recognised: dict[str, tuple[tuple[int, ...], int]] = {}
        self._seen: dict[str, _Seen] = {}
        self._earlier: dict[tuple[str, str], QueueReading] = {}
        self._scheduled = ScheduledConsumers()

    def recognise(self, context: CheckContext) -> dict[str, WorkerCommand]:
        """Begin a run, and return the commands of the known workers, including those that are down."""
        self._context = context
        services = {it.name: it for it in context.services if not it.is_job and it.kind == "http"}
        self._commands = {key: it for key, it in self._commands.items() if key in services}
        earlier, mains = self._recognised, {pid for it in context.services for pid in it.pids}
        self._recognised = {
            name: (it.pids, context.now_ms // RECOGNISE_MS) for name, it in services.items()
        }
        for name, service in services.items():
            if self._recognised[name] == earlier.get(name):
                continue
            pids = (
                it
                for main in service.pids
                for it in process_tree(main, skip=mains, limit=MAX_WRAPPERS)
            )
            found = list(filter(None, map(worker_command, map(arguments_of, pids))))
            # A process title can have replaced the names of the queues.
            if (found or not service.pids) and not any(it.queues for it in found):
                described = self._described(service)
                found += filter(
                    None, [worker_command(Platforms().of(described).command(described))]
                )
            if found and found[0].system not in self._generic:
                self._commands[name] = min(found, key=lambda it: (it.is_scheduler, not it.queues))
        return self._commands

    def expected(self, queue: QueueReading, system: str) -> QueueReading:
        """Name the services that should consume a queue which has no consumer."""
        name = queue.plain_name
        own = {
            key: it
            for key, it in self._commands.items()
            if it.system == system and not it.is_scheduler and key not in queue.other_workers
        }
        if earlier := self._earlier.get((queue.system, queue.name)):
            possible = self._recognised.keys() - set(queue.other_workers)
            known = tuple(it for it in earlier.consumers if it in possible)
            if known and not earlier.is_guess:
                return replace(queue, consumers=known)
        if named := sorted(key for key, it in own.items() if it.takes(name)):
            # Another application's worker may have a default queue of the same name.
            is_guess = not any(own[it].queues or self._calls_broker(it) for it in named)
            return replace(queue, consumers=tuple(named), is_guess=is_guess)
        down = {it.name for it in self.described if not it.is_running} & self._recognised.keys()
        running = {key for key, (pids, _) in self._recognised.items() if pids}
        others = (down | running) - self._commands.keys()
        consuming = {
            key for it in self._earlier.values() if not it.is_guess for key in it.consumers
        }
        unoccupied = (it for it in others - consuming if any(word in it for word in _WORKER_WORDS))
        likely = (
            [it for it in others if _is_named_after(it, name, is_running=it not in down)]
            or [it for it in down if it in own and not own[it].queues]
            or list(filter(self._calls_broker, others & down))
            or [it for it in unoccupied if queue.consumer_count == 0 and self._calls_broker(it)]
        )
        is_clear = len(likely) == 1 and queue.length > 0
        return replace(queue, consumers=tuple(likely), is_guess=True) if is_clear else queue

    def with_workers(self, queues: Sequence[QueueReading]) -> list[QueueReading]:
        """Return the queues with the state of their consumers."""
        queues = self._with_scheduled_jobs(queues)
        names = {name for it in queues for name in it.consumers}
        delayed = {name for it in queues if self._is_stalled(it) for name in it.consumers}
        self._seen = {key: it for key, it in self._seen.items() if key in names}
        self._earlier = {(it.system, it.name): it for it in queues}
        workers = {
            it.name: self._read(it, is_delayed=it.name in delayed)
            for it in filter(None, map(self._context.service, names))
        }
        schedulers = tuple(sorted(key for key, it in self._commands.items() if it.is_scheduler))
        return [
            replace(
                it,
                workers=tuple(workers[name] for name in it.consumers if name in workers),
                schedulers=schedulers,
            )
            for it in queues
        ]

    def _with_scheduled_jobs(self, queues: Sequence[QueueReading]) -> list[QueueReading]:
        """Name the scheduled job of each queue that no long-running service is known to consume."""
        schedulers = {it.name for it in self.described if it.unit in self._scheduled.units}
        lasting = self._recognised.keys() - schedulers
        found = {(queue.system, queue.name): queue for queue in queues}
        unowned = [
            queue for queue in queues if queue.is_guess or lasting.isdisjoint(queue.consumers)
        ]
        for queue in self._scheduled.attach(unowned, self._context.now_ms):
            if queue.scheduled:
                # Its connections belong to the scheduler's service, which must not be restarted.
                is_connected = bool(queue.consumers and queue.consumer_count and not queue.is_guess)
                found[queue.system, queue.name] = replace(
                    queue, consumers=("",) * is_connected, is_guess=False
                )
        return list(found.values())

    def _calls_broker(self, name: str) -> bool:
        service = self._context.service(name)
        mapped = (it.callee for it in self._context.system_map.connections if it.caller == name)
        return service is not None and self._broker in (*service.calls, *mapped)

    def _is_stalled(self, queue: QueueReading) -> bool:
        earlier = self._earlier.get((queue.system, queue.name), queue)
        return queue.length > 0 and earlier.position == queue.position

    def _described(self, service: ServiceTarget) -> WalkedService:
        known = (it for it in self.described if it.name == service.name)
        return next(known, WalkedService(name=service.name, pids=service.pids))

    def _read(self, service: ServiceTarget, *, is_delayed: bool) -> Consumer:
        described, command = self._described(service), self._commands.get(service.name)
        pids = [it for main in service.pids for it in process_tree(main)]
        since_ms = max(map(started_ms, service.pids), default=0)
        worker = Consumer(
            name=service.name,
            system=command.system if command else "",
            started_ms=since_ms,
            log_command=described.log_command,
        )
        busy = _busy_in_pool(pids, command) if command and command.system == CELERY else None
        log = self._log(worker, described, pids, is_busy=bool(busy) or is_delayed)
        worker = replace(worker, poison=log.poison)
        if not (since_ms and described.is_running):
            why = f" ({described.exit})" if described.exit else ""
            absence = "was stopped" if described.was_stopped else f"is not running{why}"
            return replace(worker, absence=absence, jobs=())
        if busy is not None:
            worker = replace(worker, jobs=(*log.unfinished, *[UNNAMED] * busy)[:busy][:MAX_JOBS])
            worker = replace(worker, activity=_switches(filter(_awaits_job, pids)))
        elif worker.system in (CELERY, HUEY) and is_delayed and log.unfinished:
            worker = replace(worker, jobs=log.unfinished[:MAX_JOBS])
        return self._with_wait(worker, service, pids) if is_delayed else worker

    def _log(
        self, worker: Consumer, service: WalkedService, pids: Iterable[int], *, is_busy: bool
    ) -> TaskLog:
        """Read the log, but only while a job lasts or after a process was replaced."""
        seen, now_ms = self._seen.get(worker.name, _Seen()), self._context.now_ms
        current = frozenset(pids)
        is_due = seen.is_log_due or bool(seen.pids - current or seen.log.poison)
        is_due |= is_busy and seen.was_busy
        log, log_ms = seen.log if is_busy else seen.log._replace(unfinished=()), seen.log_ms
        if (
            is_due
            and worker.system in (CELERY, RQ, HUEY)
            and abs(now_ms - log_ms) >= LOG_READ_INTERVAL_MS
        ):
            read_ms = round(1_000 * clock.time_s())
            logs = ServiceLogs({service.name: service})
            lines = logs.latest(service.name, (read_ms - LOG_SPAN_MS) / 1_000)
            dated = ((round(1_000 * it.at_s), it.text) for it in lines)
            log, log_ms, is_due = parse_task_log(dated, worker.started_ms, read_ms), now_ms, False
        self._seen[worker.name] = _Seen(current, is_busy, is_due, log, log_ms)
        return log

    def _with_wait(self, worker: Consumer, service: ServiceTarget, pids: Sequence[int]) -> Consumer:
        stats = list(filter(None, map(read_process_stat, pids)))
        parents = {it.parent_pid for it in stats}
        # A parent sends heartbeats, and RQ's scheduler has a process of its own.
        leaves = [it.pid for it in stats if it.pid not in parents]
        if worker.system == RQ:
            leaves = [it for it in leaves if _leads_group(it)] or leaves
        wait = read_wait(replace(service, pids=tuple(leaves)), self._context.services)
        awaited = self._context.service(wait.service) if wait else None
        is_alone = [it.threads for it in stats] == [1]
        return replace(
            worker,
            wait=wait.clause if wait and wait.service != self._broker else "",
            address=wait.address if wait else "",
            is_suspended=any(it.state == "T" for it in stats),
            waits_for_store=awaited is not None and awaited.kind != "http",
            is_polling=is_alone and "poll" in proc_text(stats[0].pid, "wchan"),
            activity=activity_of(leaves) + _switches(leaves),
        )


class DescribingCollector(Collector):
    """A collector that needs the units and the logs of services. It gets them from ``with_services``."""

    services: Callable[[], Sequence[WalkedService]] | None = None


class BrokerCollector(DescribingCollector):
    """A collector that follows a broker's queues to their workers."""

    workers: ConsumerReader

    def prepare(self) -> None:
        """Take the states and the logs of the services."""
        self.workers.described = self.services() if self.services else ()


def with_services(
    collectors: Iterable[Collector], services: Callable[[], Sequence[WalkedService]] | None
) -> Iterator[Collector]:
    """Yield ``collectors``, and give those that need it access to the services' units and logs."""
    for it in collectors:
        if isinstance(it, DescribingCollector):
            it.services = services
        yield it


def _switches(pids: Iterable[int]) -> int:
    return sum(sum(status_numbers(it, "voluntary_ctxt_switches")) for it in pids)


def _leads_group(pid: int) -> bool:
    return status_numbers(pid, "NSpgid")[:1] == [pid]


def _is_named_after(service: str, queue: str, *, is_running: bool) -> bool:
    words = {it.rstrip("s") for it in re.split(r"[\W_]", service)}
    return queue.rstrip("s") in words and not (is_running and words.isdisjoint(_WORKER_WORDS))


def _busy_in_pool(pids: Sequence[int], command: WorkerCommand) -> int | None:
    """Count the busy processes of Celery's prefork pool, or return None for any other pool.

    Celery acknowledges a job before it runs it, so the broker does not know the running jobs.
    """
    stats = {it.pid: it for it in map(read_process_stat, pids) if it and not it.has_exited}
    own = {it for it in stats if worker_command(arguments_of(it))}
    # A shell that has started the worker has the same words, but another executable.
    forked = [
        it
        for it in own
        if (parent := stats[it].parent_pid) in own
        and proc_link(it, "exe") == proc_link(parent, "exe")
    ]
    if len(forked) <= command.helpers:
        return None
    return max(0, sum(not _awaits_job(it) for it in forked) - command.helpers)


def _awaits_job(pid: int) -> bool:
    """Check whether a process of a pool reads the 4 bytes of its next job's length from a pipe."""
    call = proc_text(pid, "syscall").split()
    if not call:  # Only a process that may trace it can read that file.
        return "pipe_read" in proc_text(pid, "wchan") and len(list(process_tree(pid))) == 1
    return call[3:4] == ["0x4"] and proc_link(pid, f"fd/{int(call[1], 16)}").startswith("pipe:")
