"""Builds the UI rows of workers, queues and scheduled jobs. No I/O."""

from collections.abc import Container, Iterable, Iterator, Mapping

from engine.observe.checks.model import CheckReport
from engine.observe.topology.health import Availability, WorkHealth, WorkKind
from engine.stream.state import Health, WorkRow

_HEALTH = {Availability.UP: Health.OK, Availability.DOWN: Health.BROKEN}


def work_rows(reports: Mapping[str, CheckReport], current: Container[str]) -> Iterator[WorkRow]:
    """Yield the rows of all nodes. The state on a node that is not ``current`` is unknown."""
    for node, report in reports.items():
        is_current = node in current
        for it in report.work:
            yield WorkRow(
                name=it.name,
                kind=it.kind.value,
                health=_HEALTH.get(it.state, Health.UNKNOWN) if is_current else Health.UNKNOWN,
                detail=it.detail if is_current else "the check results are stale",
                succeeded_ms=_last_success_ms(it, report.work),
                backlog=it.backlog if is_current else None,
                next_ms=it.next_ms if is_current else 0,
                schedule=it.schedule,
                service=it.service,
                consumers=it.consumers,
                is_packaged=it.is_packaged,
                node=node,
            )


def _last_success_ms(work: WorkHealth, others: Iterable[WorkHealth]) -> int:
    """Return when ``work`` last succeeded.

    A job that fails leaves its queue too, so a queue whose workers all fail takes their time.
    """
    if not work.consumers:
        return work.succeeded_ms
    failing = {
        it.service: it.succeeded_ms
        for it in others
        if it.kind is WorkKind.WORKER and it.state is Availability.DOWN
    }
    if not failing.keys() >= set(work.consumers):
        return work.succeeded_ms
    return min(work.succeeded_ms, max(failing[it] for it in work.consumers))
