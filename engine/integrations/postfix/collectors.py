"""The collector of Postfix's mail queue."""

from collections.abc import Iterator, Sequence

from engine.integrations.postfix.checks import QUEUE
from engine.integrations.postfix.queue import Spool, queue_finding, queue_health
from engine.integrations.postfix.read import find_masters, read_spool
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    Collector,
    CollectorResult,
    ServiceTarget,
)


class QueueCollector(Collector):
    """Reads the queue of each instance of Postfix in one service."""

    checks = (QUEUE.id,)
    interval_s, deep_interval_s = 30.0, 20.0
    is_expensive = True

    def __init__(self, service: str) -> None:
        self.name, self.service = f"mail queue of {service}", service

    def collect(self, context: CheckContext) -> CollectorResult:
        """Return a finding for each queue in which mail waits."""
        target = context.service(self.service)
        if target is None or not (masters := find_masters(target, context.services)):
            raise CheckUnavailableError(f"Postfix does not run in {self.service}.")
        findings, work = [], []
        for pid, container in masters:
            spool = self._read(pid)
            findings.append(queue_finding(spool, self.service, container, context.now_ms))
            work.append(queue_health(spool, self.service, findings[-1]))
        return CollectorResult(tuple(filter(None, findings)), work=tuple(work))

    def _read(self, pid: int) -> Spool:
        try:
            return read_spool(pid)
        except OSError as error:
            raise CheckUnavailableError(
                f"The mail queue of {self.service} cannot be read: {error}.",
                QUEUE.permission if isinstance(error, PermissionError) else "",
            ) from None


def queue_collectors(services: Sequence[ServiceTarget]) -> Iterator[Collector]:
    """Yield a collector for each service that runs Postfix now."""
    for it in services:
        if not it.is_job and find_masters(it, services):
            yield QueueCollector(it.name)


COLLECTORS = queue_collectors
