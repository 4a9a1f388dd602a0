"""Reads the log and the processes of a worker."""

from collections.abc import Sequence

from engine.observe.checks.collector import ServiceTarget
from engine.observe.host.readings import reading
from engine.observe.telemetry.levels import find_level
from engine.observe.walk.errors import MAX_LINE_CHARS, decisive_error, quoted
from engine.observe.walk.model import WalkedService
from engine.observe.walk.read.logs import ServiceLogs
from engine.observe.work.brokers import MESSAGE_BROKER_PORTS
from engine.observe.work.log_lines import error_in, is_error, is_trace, reports_work
from engine.observe.work.read.waits import activity_of, read_wait, started_ms
from engine.observe.work.rhythm import kind_of
from engine.observe.work.workers import WorkerLog, WorkerSituation

_QUOTED_ERRORS = 4
_BROKER_PORTS = MESSAGE_BROKER_PORTS | {5432, 5671, 5672, 6379, 6380}
"""An idle consumer of a hosted broker waits on one of these."""


@reading("work.log", key=lambda service, _: service.name, is_optional=True)
def read_worker_log(service: WalkedService, since_ms: int, /) -> WorkerLog:
    """Return the times and kinds of a worker's lines. Their text can have a job's arguments."""
    logs = ServiceLogs({service.name: service})
    ordinary, errors = list[tuple[int, int]](), list[tuple[int, str]]()
    working = set[int]()
    for line in sorted(logs.latest(service.name, since_ms / 1_000), key=lambda it: it.at_s):
        at_ms, text = round(line.at_s * 1_000), line.text[:MAX_LINE_CHARS]
        if is_error(text):
            errors.append((at_ms, text))
        elif not (is_trace(text) or _is_retry(text)):
            ordinary.append((at_ms, kind := kind_of(text)))
            if kind not in working and reports_work(text):
                working.add(kind)
    # A line that comes with each error, such as "Retrying", shows no progress.
    failing = {at_ms // 50 + step for at_ms, _ in errors for step in (0, 1)}
    error = error_in([text for _, text in errors[: -_QUOTED_ERRORS - 1 : -1]])
    return WorkerLog(
        tuple(it for it in ordinary if it[0] // 50 not in failing),
        tuple(at_ms for at_ms, _ in errors),
        quoted(error) if error else "",
        "".join(logs.unread(service.name)[:1]),
        tuple(sorted({kind for _, kind in ordinary} - working)),
    )


def _is_retry(line: str) -> bool:
    level = find_level(line)
    return level is not None and level.severity == "warning" and decisive_error([line]) is not None


@reading("work.situation", key=lambda worker, _: worker.name)
def read_situation(worker: ServiceTarget, services: Sequence[ServiceTarget], /) -> WorkerSituation:
    """Return what a worker waits for, and when it and the services that it calls have started."""
    wait = read_wait(worker, services)
    called = (it for it in services if it.name in worker.calls)
    return WorkerSituation(
        started_ms=max(map(started_ms, worker.pids), default=0),
        wait=wait,
        activity=activity_of(worker.pids),
        servers=tuple((it.name, started_ms(pid)) for it in called for pid in it.pids[:1]),
        waits_for_store=(wait is not None and wait.port in _BROKER_PORTS)
        or any(wait and it.name == wait.service and it.kind != "http" for it in services),
    )
